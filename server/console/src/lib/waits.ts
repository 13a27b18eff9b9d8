import type { Duration } from "@bufbuild/protobuf/wkt";
import type { Wait } from "@gen/browse_pb";
import type { Waiter, WaitStep } from "@gen/lock_pb";
import { BlockerKind, type Freeze } from "@gen/types_pb";

/** Identifies an owner, which is a node of the wait-for graph (HF-2.4). */
export const ownerKey = (who?: { sessionId: bigint; owner: string }) => `${who?.sessionId}/${who?.owner}`;

export const isDeclaration = (step: WaitStep) => step.blocker?.kind === BlockerKind.DECLARATION;
export const isQueued = (step: WaitStep) =>
  step.blocker?.kind === BlockerKind.WAITER || (isDeclaration(step) && !step.blocker?.grantId);
export const isGracePeriod = (step: WaitStep) => step.blocker?.kind === BlockerKind.GRACE_PERIOD;
export const isFreeze = (step: WaitStep) => step.blocker?.kind === BlockerKind.FREEZE;
export const isTombstone = (step: WaitStep) => step.blocker?.kind === BlockerKind.TOMBSTONE;

/** Returns the waits that are nested in a blocker's grant, which stays held until they end (HF-8.1). */
export const nestedWaits = (waits: Wait[], { blocker, waiting }: WaitStep) =>
  waiting && blocker?.grantId ? waits.filter((wait) => wait.parentGrantIds.includes(blocker.grantId)) : [];

const inSubtree = (name: string, prefix: string) => prefix === "" || `${name}/`.startsWith(`${prefix}/`);

/**
 * Identifies the grant, tombstone or freeze that a step refers to. A blocker has the reason of its
 * freeze but not the prefix, so it is matched with the namespace's freezes, in their order (HF-28.7).
 * A freeze also stops a request for an ancestor of its prefix. A namespace move has only a reason.
 */
export function blockerKey(step: WaitStep, freezes: Freeze[]): string {
  if (!isFreeze(step)) return `grant ${step.blocker?.grantId}`;
  const { name = "", reason } = step.blocker ?? {};
  const freeze = freezes.find((f) => f.reason === reason && (inSubtree(name, f.prefix) || inSubtree(f.prefix, name)));
  return freeze ? `freeze ${freeze.prefix}` : `reason ${reason}`;
}

/** A grant, tombstone or freeze at the end of a chain of waits. */
export interface RootBlocker {
  key: string;
  step: WaitStep;
  /** The requests that it blocks, directly or through others, longest wait first. */
  blocked: Set<Waiter>;
  /** The number of those requests, including the ones that a sample leaves out. */
  blockedTotal: number;
  longestWait?: Duration;
}

/**
 * Follows each wait to the holders that are not waiting themselves. If A waits for B and B waits for
 * C, the result is C with two blocked requests. A chain that leaves the list ends at its last known
 * holder. The result is in the order of `waits`.
 */
export function findRootBlockers(waits: Wait[], freezes: Freeze[]): RootBlocker[] {
  const waitsByOwner = new Map<string, Wait[]>();
  for (const wait of waits) {
    const key = ownerKey(wait.waiter);
    waitsByOwner.set(key, [...(waitsByOwner.get(key) ?? []), wait]);
  }

  const successors = new Map(
    waits
      .flatMap((wait) => wait.blockers)
      .map((step) => {
        const own = waitsByOwner.get(ownerKey(step.blocker)) ?? [];
        const next = isQueued(step)
          ? own.filter(({ waiter }) => waiter?.requestId === step.blocker?.requestId)
          : [...own, ...nestedWaits(waits, step)];
        return [step, next];
      }),
  );

  const roots = new Map<string, RootBlocker>();
  for (const start of waits) {
    if (!start.waiter) continue;
    // Iterating a set also visits the elements that are added along the way.
    const reached = new Set([start]);
    for (const wait of reached) {
      for (const step of wait.blockers) {
        const next = successors.get(step) ?? [];
        for (const other of next) reached.add(other);
        if (next.length > 0 || isQueued(step)) continue;
        const key = blockerKey(step, freezes);
        const root: RootBlocker = roots.get(key) ?? {
          key,
          step,
          blocked: new Set(),
          blockedTotal: 0,
          longestWait: start.waiter.age,
        };
        if (!root.blocked.has(start.waiter)) root.blockedTotal += start.groupSize;
        root.blocked.add(start.waiter);
        roots.set(key, root);
      }
    }
  }
  return [...roots.values()].map((root) => ({ ...root, blockedTotal: Math.max(root.blockedTotal, root.blocked.size) }));
}

/** Returns the holders and tombstones that block a wait or, if there are none, a request ahead of it. */
export function mainBlockers(wait: Wait): WaitStep[] {
  const holders = wait.blockers.filter((step) => !isQueued(step));
  return holders.length > 0 ? holders : wait.blockers.slice(-1);
}

/** Keeps the first `limit` waits for each blocker, and every wait that is a link of a chain. */
export function thinQueues(waits: Wait[], limit: number): Wait[] {
  const blocking = new Set(waits.flatMap(mainBlockers).map(({ blocker }) => blocker?.sessionId));
  const counts = new Map<string, number>();
  return waits.filter((wait) => {
    const { blocker } = mainBlockers(wait)[0] ?? {};
    const key = `${ownerKey(blocker)}/${blocker?.name}`;
    const count = (counts.get(key) ?? 0) + 1;
    counts.set(key, count);
    const session = wait.waiter?.sessionId;
    return count <= limit || (session !== blocker?.sessionId && blocking.has(session));
  });
}
