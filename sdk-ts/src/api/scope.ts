/** Tracks the scopes that `using`, `within` and `run` open (HF-11.5, ADR 37). */
import type { AsyncContext } from "../platform/platform.js";
import type { ProcessRef } from "../platform/timers.js";
import type { Claim } from "../types.js";
import { hasMethod } from "../validate.js";
import type { RunAttempt } from "./attempt.js";
import type { AcquireForm } from "./identity.js";
import type { AcquireOptions, Handle } from "./interfaces.js";

/** One call of a function passed to `using`, `within` or `run`. In Node it follows the async context. */
export interface Scope {
  /** Undefined for `run`. */
  readonly handle: Handle | undefined;
  /** The innermost enclosing `run`. */
  readonly attempt: RunAttempt<Handle> | undefined;
  readonly outer: Scope | undefined;
  /** Whether the function has finished. Timers and promises that it left behind still carry the scope. */
  ended: boolean;
}

/** The part of `Core` that locks, owners and scopes use. `Core` documents the members. */
export interface LockCore {
  readonly scope: AsyncContext<Scope>;
  readonly processRef: ProcessRef;
  acquire(claims: readonly Claim[], options: AcquireOptions, form?: AcquireForm): Promise<Handle>;
  releaseQuietly(handle: Handle): Promise<void>;
}

/** Returns the innermost scope that has not ended. */
export function activeScope(core: LockCore): Scope | undefined {
  let scope = core.scope.get();
  while (scope?.ended) scope = scope.outer;
  return scope;
}

/** Returns the unreleased handles of a scope and of the active scopes around it, innermost first. */
export function enclosingHandles(innermost: Scope | undefined): Handle[] {
  const handles = new Set<Handle>();
  for (let scope = innermost; scope !== undefined; scope = scope.outer) {
    if (scope.ended || scope.handle === undefined || handles.has(scope.handle)) continue;
    handles.add(scope.handle);
    for (const parent of scope.handle.owner.parents) handles.add(parent);
  }
  return [...handles].filter((handle) => !handle.released);
}

/** Creates the scope of a handle inside `outer`. */
export function scopeOf(handle: Handle, outer: Scope | undefined): Scope {
  const attempt = outer?.attempt ?? (handle.released ? undefined : handle.owner.attempt);
  return { handle, attempt, outer, ended: false };
}

/** Runs a function in a scope, which ends when the function returns or the promise that it returns settles. */
export function enter<T>(core: LockCore, scope: Scope, fn: () => T | PromiseLike<T>): T | Promise<T> {
  return core.scope.run(scope, () => {
    let pending = false;
    try {
      const span = scope.handle?.span;
      const result = span === undefined ? fn() : span.run(fn);
      pending = hasMethod(result, "then");
      if (!pending) return result as T;
      return core.processRef.until(Promise.resolve(result).finally(() => (scope.ended = true)));
    } finally {
      scope.ended = !pending;
    }
  });
}

/** Runs a function in the scope of a handle. */
export function within<T>(core: LockCore, handle: Handle, fn: () => T | PromiseLike<T>): T | Promise<T> {
  return enter(core, scopeOf(handle, activeScope(core)), fn);
}

/** Holds a lock while a function runs in its scope. */
export async function withLock<T>(
  core: LockCore,
  claims: readonly Claim[],
  options: AcquireOptions,
  fn: (handle: Handle) => T | Promise<T>,
): Promise<T> {
  const handle = await core.acquire(claims, options, "block");
  // If the enclosing `run` ends first, it aborts the signal but leaves the lock held until `fn`
  // ends.
  const unlink = handle.abortWith(handle.owner.attempt?.signal);
  const scope = scopeOf(handle, options.reentrant === false ? undefined : activeScope(core));
  let result: T;
  try {
    handle.check();
    result = await enter(core, scope, () => fn(handle));
  } catch (e) {
    await core.releaseQuietly(handle);
    throw e;
  } finally {
    unlink();
  }
  const lost = handle.released ? undefined : handle.validityError();
  await handle.release();
  if (lost !== undefined) throw lost;
  return result;
}
