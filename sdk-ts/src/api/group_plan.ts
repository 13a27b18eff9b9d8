/**
 * The arithmetic of a partition group, which is the same in every SDK.
 *
 * For example, three members divide 8 partitions as 3, 3 and 2. A fourth member has the last rank, and the quotas become
 * 2, 2, 2 and 2: the first two members each stop one partition, which the new member then takes. A join never raises
 * another member's quota and a departure never lowers one, so only necessary moves happen.
 */

/** Returns the number of partitions of the member with `rank`, from 0, in grant ID order. A rank of -1 means no member. */
export function quotaOf(partitions: number, members: number, rank: number): number {
  return rank < 0 ? 0 : Math.ceil((partitions - rank) / members);
}

/** What one member knows. */
export interface MemberState {
  readonly quota: number;
  /** The partitions that it owns and is not giving up, oldest first. */
  readonly running: readonly number[];
  /** The number of its pending try-acquires. */
  readonly trying: number;
  /** The partitions that may be free. */
  readonly candidates: readonly number[];
}

/** Decides which partitions a member gives up, and which it tries to acquire. `random` is like `Math.random`. */
export function plan(state: MemberState, random: () => number): { stop: number[]; take: number[] } {
  const { quota, running, trying, candidates } = state;
  const left = [...candidates];
  const take: number[] = [];
  while (left.length > 0 && running.length + trying + take.length < quota) {
    take.push(...left.splice(Math.floor(random() * left.length), 1));
  }
  return { stop: running.slice(quota), take };
}
