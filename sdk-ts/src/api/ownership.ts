/** Chooses the owner, parent grants and declaration of each request from its options and scope (HF-11.5). */
import { invalidArgument } from "../errors.js";
import { NameSet } from "../names.js";
import type { AsyncContext } from "../platform/platform.js";
import type { Hold } from "../session/state.js";
import type { Claim } from "../types.js";
import type { Declaration, DeclarationScope } from "./declaration.js";
import type { AcquireForm, Identity } from "./identity.js";
import type { AcquireOptions, Handle, Owner } from "./interfaces.js";
import { OwnerImpl } from "./owner.js";
import { activeScope, enclosingHandles, type LockCore, type Scope, scopeOf } from "./scope.js";

/** The server's limit on parent grants per request (HF-5.4). */
const MAX_PARENTS = 256;

/** Returns the handle whose grant a plain acquire may re-enter. Code that has outlived its scope has none. */
function innermostHandle(innermost: Scope | undefined): Handle | undefined {
  for (let scope = innermost; scope !== undefined && !scope.ended; scope = scope.outer) {
    if (scope.handle !== undefined) return scope.handle.released ? undefined : scope.handle;
  }
  return undefined;
}

/** Chooses the owner of an acquire. The loss of an `enclosing` handle fails the acquire and aborts its handle's signal. */
export function resolveOwner(
  core: LockCore,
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
    return { owner: new OwnerImpl(core, {}, [], attempt), enclosing: [] };
  }
  if (options.owner !== undefined) {
    if (options.parent !== undefined) throw invalidArgument("parent", "cannot be combined with owner");
    const { identity, parents, attempt } = options.owner;
    const handles = enclosingHandles(active);
    const own = handles.filter((handle) => handle.owner.identity === identity);
    // The owner of a `run` is also nested in the enclosing blocks of that run, which may have owners of their own.
    const blocks = handles.filter(({ owner }) => owner.identity !== identity && owner.attempt?.identity === identity);
    const owner =
      blocks.length === 0 ? options.owner : new OwnerImpl(core, identity, [...blocks, ...parents], attempt);
    return { owner, enclosing: [...own, ...blocks, ...parents.filter((handle) => handle.held)] };
  }
  // A plain acquire stays in a `run` that has ended, which cancels it: nothing would release its lock.
  const current = form === "plain" ? core.scope.get() : active;
  const scope = options.parent === undefined ? current : { ...scopeOf(options.parent, current), outer: undefined };
  const enclosing = enclosingHandles(scope);
  const innermost = form === "plain" && options.parent === undefined ? innermostHandle(scope) : undefined;
  const identity = innermost?.hold.covers(claims)
    ? innermost.owner.identity
    : scope?.attempt?.identityFor(claims, form);
  return { owner: new OwnerImpl(core, identity, enclosing, scope?.attempt), enclosing };
}

/** Returns the declaration of an acquire that names none: that of its parents, or else of the enclosing `run`. */
export function implicitDeclaration(declared: AsyncContext<DeclarationScope>, owner: Owner): Declaration | undefined {
  const parent = owner.parents.find((handle) => handle.declaration !== undefined && !handle.released);
  return parent?.declaration ?? declared.get()?.declaration;
}

/** Returns the grants that an acquire sends as its parents. */
export function parentGrants(
  owner: { identity: Identity; parents: readonly Handle[] },
  claims: readonly Claim[],
): Hold[] {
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
export function conversionParents(core: LockCore, handle: Handle, parent: Handle | undefined): Hold[] {
  checkParent(core, parent);
  const scope = parent === undefined ? core.scope.get() : scopeOf(parent, undefined);
  return parentGrants({ identity: handle.owner.identity, parents: enclosingHandles(scope) }, handle.claims);
}

function checkParent(core: LockCore, parent: Handle | undefined): void {
  if (parent?.owner.belongsTo(core) === false) throw invalidArgument("parent", "belongs to another client");
}
