import { toJsonString } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type AuditRecord, AuditRecordSchema, AuditService } from "@gen/audit_pb";
import { Button, Code, Group, Modal, SegmentedControl } from "@mantine/core";
import { useState } from "react";
import { useSearchParams } from "react-router";
import { Refresh, usePage } from "@/api/queries";
import { Clipped, Wrapped } from "@/components/cells";
import { type Column, DataTable, Pager } from "@/components/DataTable";
import { FilterInput } from "@/components/FilterInput";
import { Page, Panel, Tag } from "@/components/layout";
import { Empty, Loaded } from "@/components/states";
import { TimeInput, useTimeParam } from "@/components/TimeInput";
import { formatTime, humanize, NONE, printable } from "@/lib/format";
import { useParam } from "@/lib/location";
import { contains } from "@/lib/search";

const CATEGORIES = [
  { value: "admin", label: "Administration" },
  { value: "denials", label: "Denials" },
  { value: "locks", label: "Locks" },
];

const FILTERS = ["principal", "action", "target", "namespace", "prefix"];
const DENIALS = ["permission_denied", "unauthenticated"];

const columns: Column<AuditRecord>[] = [
  { title: "Time", cell: ({ time }) => formatTime(time) },
  { title: "Principal", cell: ({ principal, remote }) => <Clipped text={principal || remote || NONE} /> },
  { title: "Action", cell: ({ action }) => <span className="mono">{action}</span> },
  {
    title: "Result",
    cell: ({ result, count }) =>
      result && (
        <Tag tone={DENIALS.includes(result) ? "danger" : "neutral"}>
          {humanize(result)}
          {count > 1 && ` × ${count}`}
        </Tag>
      ),
  },
  {
    title: "Target",
    cell: (record) => <Targets record={record} />,
  },
  { title: "Reason", cell: ({ reason }) => <Clipped text={reason} /> },
];

const MAX_TARGETS = 3;

/** Shows the first few things that a record is about, starting with those that the filter has matched. */
function Targets({ record: { locks, targets, namespace } }: { record: AuditRecord }) {
  const [filter] = useParam("target");
  const isMatch = (text: string) => Number(contains(text, filter));
  const names = locks.map(({ name }) => name);
  const all = [...names, ...targets].map((text, i) =>
    namespace && (i < names.length || i === 0) ? `${namespace}: ${text}` : text,
  );
  if (all.length === 0) return <Clipped text={namespace} />;
  const shown = [...new Set(all)].sort((a, b) => isMatch(b) - isMatch(a));
  return (
    <>
      {shown.slice(0, MAX_TARGETS).map((text) => (
        <Wrapped key={text} text={text} />
      ))}
      {shown.length > MAX_TARGETS && <div className="secondary">and {shown.length - MAX_TARGETS} more</div>}
    </>
  );
}

const asJson = (record: AuditRecord) =>
  toJsonString(AuditRecordSchema, record, { prettySpaces: 2, useProtoFieldName: true })
    .split("\n")
    .map(printable)
    .join("\n");

export function AuditPage() {
  const [params] = useSearchParams();
  const [category, setCategory] = useParam("category");
  const before = useTimeParam("before");
  const [selected, setSelected] = useState<AuditRecord>();
  const filters = Object.fromEntries(FILTERS.map((name) => [name, params.get(name) ?? ""]));
  // A filter can make the node scan many files, so the list is not polled.
  const [read, paging] = usePage(
    AuditService.method.listAuditRecords,
    { ...filters, category, endTime: before ? timestampFromMs(before) : undefined },
    { rows: (response) => response.records, refresh: Refresh.never },
  );
  const details: Column<AuditRecord> = {
    title: "Record",
    right: true,
    cell: (record) => (
      <Button size="compact-xs" variant="default" onClick={() => setSelected(record)}>
        Details
      </Button>
    ),
  };
  const empty = paging.next ? (
    <Empty title="No match so far">Choose Next to search older records.</Empty>
  ) : (
    <Empty title="No matching records">
      {category === "locks" && "Lock operations are audited only where the policy has an audit rule."}
    </Empty>
  );
  return (
    <Page
      title="Audit log"
      description={
        <>
          Who did what. Check the signatures with <code className="mono">holdfast audit verify</code>.
        </>
      }
      actions={
        <SegmentedControl aria-label="Category" data={CATEGORIES} value={category || "admin"} onChange={setCategory} />
      }
    >
      <Group gap="xs">
        {FILTERS.map((name) => (
          <FilterInput key={name} param={name} label={humanize(name)} w={150} />
        ))}
        <TimeInput param="before" label="Before" />
      </Group>
      <Panel
        title="Records"
        description={read.data && `From node ${read.data.responses[0]?.nodeId}, as of ${formatTime(read.readAt)}`}
        actions={
          <Button variant="default" onClick={() => read.refetch()}>
            Refresh
          </Button>
        }
      >
        <Loaded read={read} feature="audit">
          {({ rows }) => <DataTable rows={rows} columns={[...columns, details]} empty={empty} />}
        </Loaded>
        <Pager paging={paging} />
      </Panel>
      <Modal opened={selected !== undefined} onClose={() => setSelected(undefined)} title="Audit record" size="xl">
        <Code block tabIndex={0}>
          {selected && asJson(selected)}
        </Code>
      </Modal>
    </Page>
  );
}
