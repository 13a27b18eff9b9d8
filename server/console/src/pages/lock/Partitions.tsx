import { type Lock, LockService } from "@gen/lock_pb";
import { usePage, useRead } from "@/api/queries";
import { Clipped, Who } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { Panel, Tag } from "@/components/layout";
import { Loaded } from "@/components/states";
import { formatCount, NONE, plural } from "@/lib/format";
import { groupOf, MAX_PARTITIONS, sharesOf } from "@/lib/groups";
import { useNamespace } from "@/lib/location";

/** Shows who owns which partition, if the lock stands for a partition group. */
export function Partitions({ lock }: { lock: Lock }) {
  const group = groupOf(lock);
  return group && <Members group={group} />;
}

function Members({ group }: { group: string }) {
  const read = useRead(LockService.method.getLock, { namespace: useNamespace(), name: `${group}/members` });
  const members = read.data?.lock;
  if (!members?.permits || members.permits > MAX_PARTITIONS) return null;
  return <Shares group={group} members={members} />;
}

function Shares({ group, members }: { group: string; members: Lock }) {
  const [read] = usePage(
    LockService.method.listLocks,
    { namespace: useNamespace(), prefix: `${group}/parts` },
    { rows: ({ locks }) => locks, size: MAX_PARTITIONS + 1 }, // the prefix is listed too
  );
  const counts = [plural(members.permits, "partition"), plural(members.permitsTaken, "member")];
  if (members.waitersTotal > 0) counts.push(`${formatCount(members.waitersTotal)} standing by`);
  return (
    <Panel title="Partitions" description={counts.join(", ")}>
      <Loaded read={read}>
        {({ rows }) => (
          <DataTable
            rows={sharesOf(members, rows)}
            maxHeight="22rem"
            columns={[
              {
                title: "Member",
                cell: ({ owner }) =>
                  owner ? (
                    <>
                      <Who client={owner} />
                      {owner.metadata !== owner.sessionMetadata && <Clipped text={owner.metadata} secondary />}
                    </>
                  ) : (
                    <Tag tone="warning">No owner</Tag>
                  ),
              },
              { title: "Count", right: true, cell: ({ partitions }) => formatCount(partitions.length) },
              {
                title: "Partitions",
                cell: ({ partitions }) => <div className="wrap">{partitions.join(", ") || NONE}</div>,
              },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}
