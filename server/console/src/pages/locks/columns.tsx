import type { LockSummary } from "@gen/browse_pb";
import { Group } from "@mantine/core";
import { Elapsed } from "@/components/Age";
import { CachedTag, Clipped, clientName, LockLink, ModeTag } from "@/components/cells";
import type { Column } from "@/components/DataTable";
import { Tag } from "@/components/layout";
import { formatCount, formatPermits, NONE } from "@/lib/format";

export const nameColumn: Column<LockSummary> = { title: "Name", cell: ({ name }) => <LockLink name={name} /> };

export const summaryColumns: Column<LockSummary>[] = [
  {
    title: "Mode",
    cell: (lock) => (
      <Group gap={4} wrap="nowrap">
        {lock.permits > 0 ? <Tag>{formatPermits(lock)}</Tag> : <ModeTag mode={lock.mode} />}
        <CachedTag cached={lock.oldestHolder?.grant?.cached} />
        {lock.tombstonesTotal > 0 && <Tag tone="warning">Still taken</Tag>}
        {lock.restricted && <Tag>Partly hidden</Tag>}
      </Group>
    ),
  },
  { title: "Holders", right: true, cell: (lock) => (lock.restricted ? NONE : formatCount(lock.holdersTotal)) },
  {
    title: "Waiting",
    right: true,
    cell: (lock) => (lock.waitersTotal > 0 ? <Tag tone="warning">{formatCount(lock.waitersTotal)}</Tag> : NONE),
  },
  { title: "Oldest holder", cell: ({ oldestHolder }) => oldestHolder && <Clipped text={clientName(oldestHolder)} /> },
  { title: "Held for", right: true, cell: ({ oldestHolder }) => <Elapsed age={oldestHolder?.age} /> },
];
