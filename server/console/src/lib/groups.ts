import type { Holder, Lock } from "@gen/lock_pb";

/** The size of the largest partition group (HF-11.42). */
export const MAX_PARTITIONS = 4096;

const PARTITION = /^(.+)\/parts\/(0|[1-9]\d*)$/;

/** Returns the partition group that a lock may stand for: NAME, NAME/members or NAME/parts. */
export function groupOf(lock: Lock): string | undefined {
  const claimed = lock.holders.flatMap(({ grant }) => grant?.claims ?? []);
  const groups = claimed.flatMap(({ name, take }) => (take > 0 ? /^(.+)\/members$/ : PARTITION).exec(name)?.[1] ?? []);
  return groups.find((group) => [group, `${group}/members`, `${group}/parts`].includes(lock.name));
}

export interface Share {
  /** Missing for the partitions that have no owner. */
  owner?: Holder;
  partitions: number[];
}

/** Lists the partitions of each member, and then those without an owner. `parts` are the locks below NAME/parts. */
export function sharesOf(members: Lock, parts: Lock[]): Share[] {
  const shares = new Map<string, Share>();
  // Only the session and the text tie a partition to a member.
  const shareOf = (owner: Holder) => {
    const key = `${owner.sessionId} ${owner.metadata}`;
    const share = shares.get(key) ?? { owner, partitions: [] };
    shares.set(key, share);
    return share;
  };
  for (const member of members.holders) if (!member.implied) shareOf(member);
  const owners = new Map(parts.map(({ name, holders }) => [name, holders.find(({ implied }) => !implied)]));
  const prefix = members.name.replace(/members$/, "parts/");
  const unowned: Share = { partitions: [] };
  for (let partition = 0; partition < members.permits; partition++) {
    const owner = owners.get(prefix + partition);
    (owner ? shareOf(owner) : unowned).partitions.push(partition);
  }
  return [...shares.values(), ...(unowned.partitions.length > 0 ? [unowned] : [])];
}
