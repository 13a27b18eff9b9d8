import type { GetStatsResponse, HolderStats, LockStats } from "@gen/stats_pb";
import { Group, SimpleGrid } from "@mantine/core";
import { CachedTag, Clipped, clientName, LockLink } from "@/components/cells";
import { type Column, DataTable } from "@/components/DataTable";
import { Panel, Tag } from "@/components/layout";
import { qualified } from "@/components/Statistics";
import { Empty } from "@/components/states";
import { formatCount, formatDuration } from "@/lib/format";

const lockColumns: Column<LockStats>[] = [
  { title: "Name", cell: ({ name }) => <LockLink name={name} /> },
  { title: "Requests", right: true, cell: ({ activity }) => qualified(activity, (a) => formatCount(a.requests)) },
  { title: "Contended", right: true, cell: ({ activity }) => qualified(activity, (a) => formatCount(a.contended)) },
  { title: "Wait p99", right: true, cell: ({ activity }) => formatDuration(activity?.waitTime?.p99) },
  { title: "Waiting", right: true, cell: ({ waiters }) => formatCount(waiters) },
];

const contendedColumns: Column<LockStats>[] = [
  ...lockColumns.filter(({ title }) => title !== "Requests"),
  { title: "Total wait", right: true, cell: ({ waited }) => formatDuration(waited) },
];

const holderColumn: Column<HolderStats> = {
  title: "Lock and holder",
  cell: (holder) => (
    <>
      <Group gap={6} wrap="nowrap">
        <LockLink name={holder.name} />
        <CachedTag cached={holder.cached} />
      </Group>
      <Clipped text={[clientName(holder), holder.principal].filter(Boolean).join(" · ")} secondary />
    </>
  ),
};

export function TopLists({ stats }: { stats: GetStatsResponse }) {
  const noWaits = <Empty title="No request waited in this period" />;
  const noLocks = <Empty title="No lock was used in this period" />;
  return (
    <SimpleGrid cols={{ base: 1, lg: 2 }}>
      <Panel title="Most contended locks" description={!stats.mostContendedExact && "Approximate"}>
        <DataTable rows={stats.mostContended} columns={contendedColumns} empty={noWaits} />
      </Panel>
      <Panel title="Busiest prefixes" description={!stats.childrenExact && "Approximate"}>
        <DataTable rows={stats.children} columns={lockColumns} empty={noLocks} />
      </Panel>
      <Panel title="Worst blockers" description="Approximate">
        <DataTable
          rows={stats.worstBlockers}
          empty={<Empty title={stats.restricted ? "No blocker that you may read" : "No blocker in this period"} />}
          columns={[
            holderColumn,
            { title: "Blocked", right: true, cell: (holder) => formatCount(holder.blockedRequests) },
            { title: "Wait caused", right: true, cell: (holder) => formatDuration(holder.blockedTime) },
          ]}
        />
      </Panel>
      <Panel title="Longest holders" description={!stats.longestHoldersExact && "Approximate"}>
        <DataTable
          rows={stats.longestHolders}
          empty={<Empty title={stats.restricted ? "No holder that you may read" : "No holder in this period"} />}
          columns={[
            holderColumn,
            { title: "State", cell: (holder) => (holder.holding ? <Tag tone="info">Holding</Tag> : <Tag>Ended</Tag>) },
            { title: "Held for", right: true, cell: (holder) => formatDuration(holder.held) },
          ]}
        />
      </Panel>
    </SimpleGrid>
  );
}
