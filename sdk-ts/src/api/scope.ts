/** Tracks the scopes that `using`, `within` and `run` open (HF-11.5). */
import { invalidArgument } from "../errors.js";
import type { AsyncContext } from "../platform/platform.js";
import type { ProcessRef } from "../platform/timers.js";
import type { Claim } from "../types.js";
import { checkValue, FUNCTION, hasMethod } from "../validate.js";
import type { AcquireOptions, Handle, Scope } from "./interfaces.js";
import { checkEagerFunction, checkEagerResult } from "./lazy.js";

/** What to acquire, and how. */
export interface AcquireSpec {
  readonly claims: readonly Claim[];
  /** Whether it enters the enclosing locks that overlap it. */
  readonly reentrant?: boolean | undefined;
  /** Whether `using` releases the handle. Otherwise the acquire is plain, and the caller releases it. */
  readonly block?: boolean;
}

/** The part of `Core` that locks, owners and scopes use. `Core` documents the members. */
export interface LockCore {
  readonly scope: AsyncContext<Scope>;
  readonly processRef: ProcessRef;
  acquire(spec: AcquireSpec, options: AcquireOptions): Promise<Handle>;
  releaseQuietly(handle: Handle): Promise<void>;
}

/** Returns the innermost scope that has not ended. */
export function activeScope(core: LockCore): Scope | undefined {
  let scope = core.scope.get();
  while (scope?.ended) scope = scope.outer;
  return scope;
}

/**
 * Returns the blocks that are still running among `innermost` and the scopes around it, `more`, and the blocks in
 * which their handles were acquired. The innermost comes first.
 */
export function runningBlocks(innermost: Scope | undefined, more: readonly Scope[] = []): Scope[] {
  const blocks = new Set<Scope>();
  for (let scope = innermost; scope !== undefined; scope = scope.outer) {
    if (scope.ended || scope.handle === undefined || blocks.has(scope)) continue;
    blocks.add(scope);
    for (const outer of scope.handle.owner.blocks) blocks.add(outer);
  }
  return [...new Set([...blocks, ...more])].filter((scope) => !scope.ended);
}

/** Returns the unreleased handles of some blocks, with their parents. */
export function handlesOf(blocks: readonly Scope[]): Handle[] {
  return withParents(blocks.flatMap((scope) => scope.handle ?? []));
}

/** Returns the unreleased ones among `handles` and their parents. */
export function withParents(handles: readonly Handle[]): Handle[] {
  const all = new Set<Handle>();
  for (const handle of handles) {
    if (all.has(handle)) continue; // it is a parent of an earlier one, which also has its parents
    all.add(handle);
    for (const parent of handle.owner.parents) all.add(parent);
  }
  return [...all].filter((handle) => !handle.released);
}

/** Creates the scope of a handle inside `outer`. */
export function scopeOf(handle: Handle, outer: Scope | undefined): Scope {
  const attempt = outer?.attempt ?? (handle.released ? undefined : handle.owner.attempt);
  return { handle, attempt, outer, ended: false };
}

/** Runs a function in a scope, which ends when the function returns or the promise that it returns settles. */
export function enter<T>(core: LockCore, scope: Scope, fn: () => T | PromiseLike<T>): T | Promise<T> {
  const end = (): void => {
    scope.ended = true;
    for (const handle of scope.leftovers ?? []) void core.releaseQuietly(handle);
  };
  return core.scope.run(scope, () => {
    let pending = false;
    try {
      const span = scope.handle?.span;
      const result = span === undefined ? fn() : span.run(fn);
      pending = hasMethod(result, "then");
      if (!pending) return result as T;
      return core.processRef.until(Promise.resolve(result).finally(end));
    } finally {
      if (!pending) end();
    }
  });
}

/** Runs a function in the scope of a handle. */
export function within<T>(core: LockCore, handle: Handle, fn: () => T | PromiseLike<T>): T | Promise<T> {
  checkEagerFunction(fn);
  return enter(core, scopeOf(handle, activeScope(core)), fn);
}

/** The arguments of a block helper: its function, which may follow options. */
export type BlockArguments<Options, Fn> = [fn: Fn] | [options: Options, fn: Fn];

/** Returns the options and the function of a block helper. `usage` shows their order in an error. */
export function blockArguments<Options extends object, Fn>(usage: string, args: BlockArguments<Options, Fn>): [Options, Fn] {
  const [first, second] = args;
  if (typeof first === "function" && second !== undefined) {
    throw invalidArgument("options", `must precede the function: ${usage}`);
  }
  const [options, fn] = typeof first === "function" ? [{}, first] : [first, second];
  checkValue("fn", fn, FUNCTION);
  checkEagerFunction(fn);
  return [options as Options, fn as Fn];
}

/** Holds a lock while a function runs in its scope. */
export async function withLock<T>(
  core: LockCore,
  spec: AcquireSpec,
  options: AcquireOptions,
  fn: (handle: Handle) => T | Promise<T>,
): Promise<T> {
  const handle = await core.acquire({ claims: spec.claims, reentrant: spec.reentrant, block: true }, options);
  // If the enclosing `run` ends first, it aborts the signal but leaves the lock held until `fn`
  // ends.
  const unlink = handle.abortWith(handle.owner.attempt?.signal);
  const scope = scopeOf(handle, options.background ? undefined : activeScope(core));
  let result: T;
  try {
    handle.check();
    result = await checkEagerResult(await enter(core, scope, () => fn(handle)));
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
