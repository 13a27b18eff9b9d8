/** What a member of a partition group knows about the others: its quota, and the partitions that may be free. */
import type { LockEvent } from "../types.js";
import type { Core } from "./core.js";
import { quotaOf } from "./group_plan.js";
import { getLock, listLocks, watch } from "./reads.js";

/** A change of membership applies after this much quiet, so that a deployment causes few moves. */
const QUIET_MS = 1000;
const MAX_DELAY_MS = 10_000;
const END_EVENTS: ReadonlySet<string> = new Set(["RELEASED", "EXPIRED", "REVOKED"]);

/** The lock names of a group, which are the same in every SDK. */
export class GroupLayout {
  /** The semaphore of which each member holds one permit. */
  readonly members: string;
  /** The parent of the partitions' locks. */
  readonly parts: string;

  constructor(
    readonly name: string,
    readonly partitions: number,
  ) {
    this.members = `${name}/members`;
    this.parts = `${name}/parts`;
  }

  lockOf(partition: number): string {
    return `${this.parts}/${partition}`;
  }

  /** Returns the partition that has this lock name, if any. */
  partitionOf(name: string): number | undefined {
    const partition = Number.parseInt(name.slice(this.parts.length + 1), 10);
    return partition >= 0 && partition < this.partitions && name === this.lockOf(partition) ? partition : undefined;
  }
}

/** The view may be out of date, which affects the balance but never exclusion. */
export class GroupView {
  quota = 0;
  readonly candidates = new Set<number>();
  /** The local time at which the members must be read again, or Infinity. */
  membersDueAt = Infinity;
  /** The limit up to which further changes can postpone `membersDueAt`. */
  #latestDueAt = Infinity;

  constructor(
    private readonly core: Core,
    private readonly layout: GroupLayout,
    /** The grant of this member's permit. */
    private readonly grantId: bigint,
    private readonly signal: AbortSignal,
  ) {}

  /** Applies the group's events until the watch fails, and calls `onChange` when the member may have to act. */
  async follow(onChange: () => void): Promise<void> {
    let first = true;
    for await (const e of watch(this.core, this.layout.name, { signal: this.signal })) {
      const membership = first || e.kind === "MOVED" || this.#changesMembers(e);
      first = false;
      if (membership) this.scheduleRead();
      const freed = this.#updateCandidates(e);
      if (membership || freed) onChange();
    }
  }

  #changesMembers(e: LockEvent): boolean {
    return (e.kind === "GRANTED" || END_EVENTS.has(e.kind)) && e.claims.some((claim) => claim.name === this.layout.members);
  }

  /** Reports whether the event has freed a partition. */
  #updateCandidates({ kind, claims }: LockEvent): boolean {
    const partitions = claims.flatMap((claim) => this.layout.partitionOf(claim.name) ?? []);
    for (const partition of partitions) {
      if (kind === "GRANTED") this.candidates.delete(partition);
      else if (END_EVENTS.has(kind)) this.candidates.add(partition);
    }
    return partitions.length > 0 && END_EVENTS.has(kind);
  }

  /** Schedules a read of the members for the end of the quiet period that starts now. */
  scheduleRead(): void {
    const now = this.core.platform.clock();
    this.#latestDueAt = Math.min(this.#latestDueAt, now + MAX_DELAY_MS);
    this.membersDueAt = Math.min(this.#latestDueAt, now + QUIET_MS);
  }

  /** Updates the quota. A member that is missing from a truncated list gets no partitions. */
  async readMembers(): Promise<void> {
    const { members, partitions } = this.layout;
    this.membersDueAt = Infinity;
    this.#latestDueAt = Infinity;
    const { holders } = await getLock(this.core, members, { signal: this.signal });
    const permits = holders.filter(({ grant }) => grant.claims.some(({ name, take }) => name === members && take));
    this.quota = quotaOf(partitions, permits.length, permits.findIndex(({ grant }) => grant.id === this.grantId));
  }

  /** Adds the free partitions to the candidates. It removes none, because an event may be newer than the listing. */
  async listPartitions(): Promise<void> {
    const { layout, signal } = this;
    const taken = new Set<string>();
    for await (const lock of listLocks(this.core, layout.parts, { signal })) {
      if (lock.holdersTotal + lock.waitersTotal + lock.tombstones.length > 0) taken.add(lock.name);
    }
    for (let partition = 0; partition < layout.partitions; partition++) {
      if (!taken.has(layout.lockOf(partition))) this.candidates.add(partition);
    }
  }
}
