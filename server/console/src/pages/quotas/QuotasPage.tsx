import { AuthService, type LockPolicy, type Quota } from "@gen/auth_pb";
import { BrowseService, type QuotaUsage } from "@gen/browse_pb";
import { Box, Button, Group, Progress } from "@mantine/core";
import { useState } from "react";
import { useAllowed } from "@/api/access";
import { Refresh, usePage, useRead } from "@/api/queries";
import { Clipped } from "@/components/cells";
import { actionColumn, type Column, DataTable, Pager } from "@/components/DataTable";
import { Page, Panel, Tag } from "@/components/layout";
import { OtherClusters } from "@/components/OtherClusters";
import { Empty, Loaded } from "@/components/states";
import { formatBytes, formatCount, formatDuration, NONE } from "@/lib/format";
import { LIMITS, limitOf, type QuotaSubject } from "@/lib/quotas";
import { QuotaDialog } from "./QuotaDialog";

const subjectColumn: Column<Quota | QuotaUsage> = {
  title: "Applies to",
  cell: ({ namespace, principal }) => (
    <Group gap={6} wrap="nowrap">
      <Tag>{namespace ? "Namespace" : "Principal"}</Tag>
      <Clipped text={namespace || principal || "(anonymous)"} />
    </Group>
  ),
};

const usageColumns: Column<QuotaUsage>[] = [
  subjectColumn,
  { title: "Sessions", cell: ({ sessions, quota }) => <Meter used={sessions} limit={quota?.maxSessions} /> },
  { title: "Grants", cell: ({ grants, quota }) => <Meter used={grants} limit={quota?.maxGrants} /> },
  { title: "Waiters", cell: ({ waiters, quota }) => <Meter used={waiters} limit={quota?.maxWaiters} /> },
  {
    title: "State size",
    cell: ({ bytes, quota }) => <Meter used={bytes} limit={quota?.maxBytes} format={formatBytes} />,
  },
];

const limitColumns: Column<Quota>[] = [
  subjectColumn,
  ...LIMITS.map(({ field, title, format }) => ({
    title,
    right: true,
    cell: (quota: Quota) => (limitOf(quota, field) ? format(limitOf(quota, field)) : NONE),
  })),
];

const durationColumn = (
  title: string,
  field: "minTtl" | "maxTtl" | "minHold" | "maxHold" | "lockDelay",
): Column<LockPolicy> => ({
  title,
  right: true,
  cell: (policy) => (policy[field] ? formatDuration(policy[field]) : NONE),
});

const lockColumns: Column<LockPolicy>[] = [
  { title: "Namespace", cell: ({ namespace }) => <Clipped text={namespace} /> },
  { title: "Prefix", cell: ({ prefix }) => <Clipped text={prefix || "(all locks)"} /> },
  durationColumn("Min TTL", "minTtl"),
  durationColumn("Max TTL", "maxTtl"),
  durationColumn("Min hold", "minHold"),
  durationColumn("Max hold", "maxHold"),
  durationColumn("Lock delay", "lockDelay"),
  { title: "Waiters", right: true, cell: ({ maxWaiters }) => maxWaiters || NONE },
  { title: "Permits", right: true, cell: ({ permits }) => permits || NONE },
  { title: "Rank", right: true, cell: ({ rank }) => rank || NONE },
  { title: "Ordering", cell: ({ ordering }) => ordering || NONE },
];

export function QuotasPage() {
  const [usage, paging] = usePage(
    BrowseService.method.listQuotaUsage,
    {},
    { rows: (response) => response.usage, refresh: Refresh.medium },
  );
  const policy = useRead(AuthService.method.getPolicy, {}, Refresh.slow);
  const mayEdit = useAllowed("admin");
  const [editing, setEditing] = useState<QuotaSubject | "new">();
  return (
    <Page title="Quotas" description="A request must fit the quotas of both its namespace and its principal.">
      <OtherClusters page="quotas" />
      <Panel title="Usage">
        <Loaded read={usage}>
          {({ rows }) => <DataTable rows={rows} columns={usageColumns} empty={<Empty title="Nothing is in use" />} />}
        </Loaded>
        <Pager paging={paging} />
      </Panel>
      <Panel
        title="Limits"
        description="A dash means unlimited, and * is the default"
        actions={
          mayEdit && (
            <Button variant="default" onClick={() => setEditing("new")}>
              New quota…
            </Button>
          )
        }
      >
        <Loaded read={policy}>
          {(data) => (
            <DataTable
              rows={data.policy?.quotas ?? []}
              rowKey={({ namespace, principal }) => `${namespace} ${principal}`}
              columns={[
                ...limitColumns,
                ...actionColumn<Quota>(mayEdit, (quota) => (
                  <Button variant="default" onClick={() => setEditing(quota)}>
                    Edit…
                  </Button>
                )),
              ]}
              empty={<Empty title="The policy has no quotas" />}
            />
          )}
        </Loaded>
      </Panel>
      {policy.data && (
        <Panel title="Lock policies" description="A dash inherits the value of a shorter prefix">
          <DataTable
            rows={policy.data.policy?.locks ?? []}
            columns={lockColumns}
            empty={<Empty title="There are no lock policies" />}
          />
        </Panel>
      )}
      {editing && <QuotaDialog subject={editing} onClose={() => setEditing(undefined)} />}
    </Page>
  );
}

function Meter({
  used,
  limit,
  format = formatCount,
}: {
  used: bigint;
  limit?: number | bigint;
  format?: typeof formatCount;
}) {
  if (!limit) return format(used);
  const percent = Math.min(100, (100 * Number(used)) / Number(limit));
  return (
    <Box w={140}>
      {format(used)} <span className="secondary">of {format(limit)}</span>
      <Progress
        size={4}
        value={percent}
        color={percent >= 90 ? "var(--danger)" : "var(--info)"}
        aria-label="Share of the quota in use"
      />
    </Box>
  );
}
