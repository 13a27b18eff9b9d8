/** Chooses the owner of each request, the grants that it enters and the grants that enclose it (HF-11.5). */
import { HoldfastError, invalidArgument, LostError } from "../errors.js";
import { NameSet } from "../names.js";
import { lostReasonFromName } from "../protoconv.js";
import { BorrowedSession } from "../session/borrowed.js";
import type { Hold } from "../session/state.js";
import { type Claim, formatClaims } from "../types.js";
import type { AcquireGroup } from "./attempt.js";
import type { AcquireOptions, Handle, Owner } from "./interfaces.js";
import { OwnerImpl } from "./owner.js";
import { type AcquireSpec, activeScope, handlesOf, type LockCore, runningBlocks, withParents } from "./scope.js";

/** The server's limit on the parents and enclosing grants of one request (HF-5.5). */
const MAX_LISTED = 256;

/** The place of an acquire among the locks that the client holds. */
export interface Placement {
  readonly owner: Owner;
  /** The concurrent acquires of its `run` with which it shares the owner. */
  readonly group?: AcquireGroup | undefined;
  /** The handles of its blocks and parents. The loss of one fails the acquire and aborts its handle's signal. */
  readonly outer: readonly Handle[];
  /** The handles that its `run` has acquired outside a block. */
  readonly earlier: readonly Handle[];
}

/** Places an acquire. The async context never grants entry: only `owner`, `parent` and a reentrant lock do. */
export function place(core: LockCore, { claims, reentrant, block }: AcquireSpec, options: AcquireOptions): Placement {
  const { background } = options;
  const parent = options.parent as Handle | undefined; // a BorrowedGrant is a handle with a narrower type
  const owner = options.owner?.explicit;
  if (owner?.belongsTo(core) === false) throw invalidArgument("owner", "belongs to another client");
  checkParent(core, parent);
  if (background) {
    if (owner ?? parent) throw invalidArgument("background", "cannot be combined with owner or parent");
    return unrelated(core);
  }
  if (owner && parent) throw invalidArgument("parent", "cannot be combined with owner");
  if (parent?.lost !== undefined) throw parent.lost; // also after its block has released it (HF-11.48)
  const scope = activeScope(core);
  if ((scope ?? owner ?? parent) === undefined) return unrelated(core);
  const blocks = runningBlocks(scope, (owner ?? parent?.owner)?.blocks);
  const enclosing = handlesOf(blocks);
  const named = parent === undefined ? (owner?.parents.filter((handle) => handle.held) ?? []) : [parent];
  const parents = withParents(reentrant ? [...named, ...enclosing.filter(overlapping(claims))] : named);
  const inherited = scope?.attempt?.running ?? (parent?.released === false ? parent.owner.attempt : undefined);
  const attempt = owner === undefined ? inherited : owner.attempt;
  const group = owner === undefined ? attempt?.groupFor(claims, block === true) : undefined;
  return {
    owner: new OwnerImpl(core, (owner ?? group)?.identity, parents, blocks, attempt),
    group,
    outer: [...new Set([...parents, ...enclosing])],
    earlier: (inherited ?? attempt)?.newest(MAX_LISTED) ?? [],
  };
}

function unrelated(core: LockCore): Placement {
  return { owner: new OwnerImpl(core), outer: [], earlier: [] };
}

/** Reports whether an acquire belongs to work that already holds a lock, which may finish during a close (HF-11.9). */
export function continuesWork({ owner, outer, earlier }: Placement): boolean {
  return (owner.state?.holds.size ?? 0) > 0 || outer.some(isHeld) || earlier.some(isHeld);
}

/** The grants that an acquire lists (HF-5.4, HF-5.5). */
export interface Listing {
  readonly parents: readonly Hold[];
  readonly enclosing: readonly Hold[];
}

/** Returns the handles whose grants an acquire lists, unless they belong to its own owner. */
export function listedHandles({ outer, earlier }: Placement, claims: readonly Claim[]): readonly Handle[] {
  if (earlier.length === 0) return outer;
  // An earlier handle may have been handed to another task, so the request must be able to wait for it.
  const mayWaitFor = conflicting(claims);
  return [...outer, ...earlier.filter((handle) => !mayWaitFor(handle))];
}

export function listGrants(placement: Placement, claims: readonly Claim[]): Listing {
  const { owner } = placement;
  const handles = listedHandles(placement, claims);
  if (handles.length === 0) return { parents: [], enclosing: [] };
  const listed = grantsOf(handles, owner, claims);
  const entered = new Set(owner.parents.flatMap(holdsOf));
  return { parents: listed.filter((g) => entered.has(g)), enclosing: listed.filter((g) => !entered.has(g)) };
}

/** Retires the cached grants that `handles` are using, and returns them (HF-32.10). */
export function retireCached(handles: readonly Handle[]): Hold[] {
  const using = handles.filter((handle) => handle.use !== undefined && !handle.released);
  for (const { use } of using) use?.grant.retire();
  return using.map((handle) => handle.hold);
}

/** Returns the grants that represent a handle at the server (HF-32.14). */
function holdsOf({ hold, use }: Handle): Hold[] {
  return use?.registration === undefined ? [hold] : [hold, use.registration];
}

/**
 * Returns the grants that a conversion sends as its parents (HF-5.4): `parent`, and those of the caller's blocks and
 * `run`. It passes a block that overlaps the converted lock only if that block has entered the lock.
 */
export function conversionParents(
  core: LockCore,
  handle: Handle,
  claim: Claim,
  parent: Handle | undefined,
): Hold[] {
  checkParent(core, parent);
  const scope = core.scope.get();
  const enclosing = handlesOf(runningBlocks(scope, parent?.owner.blocks));
  const nested = enclosing.filter((block) => block.owner.parents.some((outer) => outer.hold === handle.hold));
  const entered = new Set([...withParents(parent ? [parent, ...nested] : nested), ...handle.owner.parents]);
  const overlaps = overlapping([claim]);
  const blockers = grantsOf(enclosing.filter((h) => overlaps(h) && !entered.has(h)), handle.owner, [claim]);
  const upgrade = claim.mode === "exclusive" && handle.hold.mode(claim.name) !== "exclusive";
  if (upgrade && blockers.length > 0) throw selfDeadlock([claim], blockers);
  const others = [...enclosing, ...(scope?.attempt?.newest(MAX_LISTED) ?? [])].filter((h) => !overlaps(h));
  return grantsOf([...entered, ...others], handle.owner, handle.claims);
}

/** Returns the error for a request that would wait for one of the `enclosing` locks. */
export function selfDeadlock(claims: readonly Claim[], enclosing: readonly (Handle | Hold)[]): HoldfastError {
  const blocker = enclosing.find(conflicting(claims));
  const hint =
    "to enter it, use client.reentrantLock(name) or { parent: handle }; " +
    "to wait for it in a task that the block does not await, use { background: true }";
  const lock = blocker === undefined ? "an enclosing lock" : `the enclosing lock on ${formatClaims(blocker.claims)}`;
  const message = `the request for ${formatClaims(claims)} would wait for ${lock}: ${hint}`;
  return new HoldfastError("SELF_DEADLOCK", message, { hint });
}

/** Converts `PARENT_LOST`, which refers to one of the borrowed `parents` (HF-5.6). */
export function parentLost(e: HoldfastError, parents: readonly Hold[]): HoldfastError {
  const [first, ...others] = parents.filter((parent) => parent.session instanceof BorrowedSession);
  if (first === undefined) return e;
  if (others.length === 0) first.markEndedByServer(e.ended);
  const names = [first, ...others].map((parent) => parent.name).join(" or ");
  return first.lost ?? new LostError(names, first.token, lostReasonFromName(e.ended), e.message);
}

/** Returns the grants that other owners hold through `handles`, within the server's limit if possible, for listing. */
function grantsOf(handles: readonly Handle[], owner: Owner, claims: readonly Claim[]): Hold[] {
  const held = handles.filter((handle) => handle.owner.identity !== owner.identity && handle.held);
  retireCached(held);
  const grants = [...new Set(held.flatMap(holdsOf))];
  if (grants.length <= MAX_LISTED) return grants;
  // Overlapping grants are never omitted: the request would wait for them forever instead of being rejected.
  const required = grants.filter(overlapping(claims));
  return [...new Set([...required, ...grants])].slice(0, Math.max(MAX_LISTED, required.length));
}

function isHeld(handle: Handle): boolean {
  return handle.held;
}

type ClaimTest = (holder: { readonly claims: readonly Claim[] }) => boolean;

/** Returns a test for holders that have a name equal to, above or below one of `claims`. */
export function overlapping(claims: readonly Claim[]): ClaimTest {
  const names = new NameSet(claims);
  return (holder) => names.overlaps(holder.claims);
}

/** Like `overlapping`, but ignores pairs of shared claims. */
function conflicting(claims: readonly Claim[]): ClaimTest {
  const unshared = (all: readonly Claim[]): Claim[] => all.filter((claim) => claim.mode !== "shared");
  const [any, writes] = [new NameSet(claims), new NameSet(unshared(claims))];
  return (holder) => writes.overlaps(holder.claims) || any.overlaps(unshared(holder.claims));
}

function checkParent(core: LockCore, parent: Handle | undefined): void {
  if (parent?.owner.belongsTo(core) === false) throw invalidArgument("parent", "belongs to another client");
}
