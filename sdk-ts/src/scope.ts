/** Tracks the scopes that `using`, `within` and `run` open (HF-11.5, ADR 37). */
import type { Core } from "./core.js";
import { invalidArgument } from "./errors.js";
import type { Handle } from "./handle.js";
import type { Hold } from "./hold.js";
import { NameSet } from "./names.js";
import type { AcquireOptions } from "./options.js";
import { type Identity, Owner } from "./owner.js";
import type { RunAttempt } from "./run.js";
import type { Claim } from "./types.js";
import { hasMethod } from "./validate.js";

/** The server's limit on parent grants per request (HF-5.4). */
const MAX_PARENTS = 256;

/** One call of a function passed to `using`, `within` or `run`. In Node it follows the async context. */
export interface Scope {
  /** Undefined for `run`. */
  readonly handle: Handle | undefined;
  /** The innermost enclosing `run`. */
  readonly attempt: RunAttempt | undefined;
  readonly outer: Scope | undefined;
  /** Whether the function has finished. Timers and promises that it left behind still carry the scope. */
  ended: boolean;
}

/** How a lock is taken: `block` by `using`, which releases it, and `plain` by every other call. */
export type AcquireForm = "plain" | "block";

/** Returns the innermost scope that has not ended. */
export function activeScope(core: Core): Scope | undefined {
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

function scopeOf(handle: Handle, outer: Scope | undefined): Scope {
  const attempt = outer?.attempt ?? (handle.released ? undefined : handle.owner.attempt);
  return { handle, attempt, outer, ended: false };
}

/** Returns the handle whose grant a plain acquire may re-enter. Code that has outlived its scope has none. */
function innermostHandle(innermost: Scope | undefined): Handle | undefined {
  for (let scope = innermost; scope !== undefined && !scope.ended; scope = scope.outer) {
    if (scope.handle !== undefined) return scope.handle.released ? undefined : scope.handle;
  }
  return undefined;
}

/** Chooses the owner of an acquire. The loss of an `enclosing` handle fails the acquire and aborts its handle's signal. */
export function resolveOwner(
  core: Core,
  claims: readonly Claim[],
  options: AcquireOptions,
  form: AcquireForm,
): { owner: Owner; enclosing: readonly Handle[] } {
  if (options.owner?.belongsTo(core) === false) throw invalidArgument("owner", "belongs to another client");
  checkParent(core, options.parent);
  const active = activeScope(core);
  if (options.reentrant === false) {
    // `run` still releases a plain handle. Otherwise its next attempt would wait for that handle forever.
    const attempt = form === "plain" ? (options.owner?.attempt ?? active?.attempt) : undefined;
    return { owner: new Owner(core, {}, [], attempt), enclosing: [] };
  }
  if (options.owner !== undefined) {
    if (options.parent !== undefined) throw invalidArgument("parent", "cannot be combined with owner");
    const { identity, parents, attempt } = options.owner;
    const handles = enclosingHandles(active);
    const own = handles.filter((handle) => handle.owner.identity === identity);
    // The owner of a `run` is also nested in the enclosing blocks of that run, which may have owners of their own.
    const blocks = handles.filter(({ owner }) => owner.identity !== identity && owner.attempt?.identity === identity);
    const owner = blocks.length === 0 ? options.owner : new Owner(core, identity, [...blocks, ...parents], attempt);
    return { owner, enclosing: [...own, ...blocks, ...parents.filter((handle) => handle.held)] };
  }
  // A plain acquire stays in a `run` that has ended, which cancels it: nothing would release its lock.
  const current = form === "plain" ? core.scope.get() : active;
  const scope = options.parent === undefined ? current : { ...scopeOf(options.parent, current), outer: undefined };
  const enclosing = enclosingHandles(scope);
  const innermost = form === "plain" && options.parent === undefined ? innermostHandle(scope) : undefined;
  const identity = innermost?.hold.covers(claims) ? innermost.owner.identity : scope?.attempt?.identityFor(claims, form);
  return { owner: new Owner(core, identity, enclosing, scope?.attempt), enclosing };
}

/** Returns the grants that an acquire sends as its parents. */
export function parentGrants(owner: { identity: Identity; parents: readonly Handle[] }, claims: readonly Claim[]): Hold[] {
  const held = owner.parents.filter((handle) => handle.owner.identity !== owner.identity && handle.held);
  const grants = [...new Set(held.map((handle) => handle.hold))];
  if (grants.length <= MAX_PARENTS) return grants;
  const requested = new NameSet();
  requested.add(claims);
  const overlapping = grants.filter((grant) => requested.overlaps(grant.claims));
  // Overlapping grants are never omitted: the request would wait for them forever instead of being rejected.
  return [...new Set([...overlapping, ...grants])].slice(0, Math.max(MAX_PARENTS, overlapping.length));
}

/** Returns the grants that a conversion sends as its parents: those of the scopes from which it is requested (HF-5.4). */
export function conversionParents(core: Core, handle: Handle, parent: Handle | undefined): Hold[] {
  checkParent(core, parent);
  const scope = parent === undefined ? core.scope.get() : scopeOf(parent, undefined);
  return parentGrants({ identity: handle.owner.identity, parents: enclosingHandles(scope) }, handle.claims);
}

function checkParent(core: Core, parent: Handle | undefined): void {
  if (parent?.owner.belongsTo(core) === false) throw invalidArgument("parent", "belongs to another client");
}

/** Runs a function in a scope, which ends when the function returns or the promise that it returns settles. */
export function enter<T>(core: Core, scope: Scope, fn: () => T | PromiseLike<T>): T | Promise<T> {
  return core.scope.run(scope, () => {
    let pending = false;
    try {
      const result = fn();
      pending = hasMethod(result, "then");
      if (!pending) return result as T;
      return core.processRef.until(Promise.resolve(result).finally(() => (scope.ended = true)));
    } finally {
      scope.ended = !pending;
    }
  });
}

/** Runs a function in the scope of a handle. */
export function within<T>(core: Core, handle: Handle, fn: () => T | PromiseLike<T>): T | Promise<T> {
  return enter(core, scopeOf(handle, activeScope(core)), fn);
}

/** Holds a lock while a function runs in its scope. */
export async function withLock<T>(
  core: Core,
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
