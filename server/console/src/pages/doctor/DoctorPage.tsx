import { ClusterService, type Finding, FindingSeverity } from "@gen/cluster_pb";
import { Button, Group } from "@mantine/core";
import { useEffect, useRef } from "react";
import { Refresh, useRead, useStatus } from "@/api/queries";
import { Wrapped } from "@/components/cells";
import { type Column, DataTable } from "@/components/DataTable";
import { Page, Panel, Tag, type Tone } from "@/components/layout";
import { Empty, Loaded, Prose } from "@/components/states";
import { formatTime } from "@/lib/format";
import { clusterHealth } from "@/shell/Health";

const SEVERITIES: Partial<Record<FindingSeverity, [Tone, string]>> = {
  [FindingSeverity.FAILURE]: ["danger", "Critical"],
  [FindingSeverity.WARNING]: ["warning", "Warning"],
  [FindingSeverity.NOTE]: ["info", "Note"],
};

const columns: Column<Finding>[] = [
  {
    title: "Severity",
    cell: ({ severity }) => {
      const [tone, label] = SEVERITIES[severity] ?? ["warning", "Unknown"];
      return <Tag tone={tone}>{label}</Tag>;
    },
  },
  { title: "Check", cell: ({ check }) => <Wrapped text={check} /> },
  { title: "Finding", cell: ({ message }) => <Prose text={message} /> },
  { title: "What to do", cell: ({ remedy }) => <Prose text={remedy} /> },
];

/** Combines the findings that differ only in their check, such as those about an unreachable member. */
function mergeChecks(findings: Finding[]): Finding[] {
  const merged = new Map<string, Finding>();
  for (const finding of findings) {
    const key = JSON.stringify([finding.severity, finding.message, finding.remedy]);
    const first = merged.get(key);
    merged.set(key, first ? { ...first, check: `${first.check}, ${finding.check}` } : finding);
  }
  return [...merged.values()];
}

export function DoctorPage() {
  // Every member dials the others and tests the backup store, so the checks run rarely, or when the status changes.
  const read = useRead(ClusterService.method.diagnose, {}, Refresh.slow);
  const status = useStatus().data;
  const condition =
    status && `${clusterHealth(status).value} ${status.leaderId} ${status.members.map((m) => m.reachable)}`;
  const checked = useRef(condition);
  const { refetch } = read;
  useEffect(() => {
    if (checked.current && checked.current !== condition) void refetch();
    checked.current = condition;
  }, [condition, refetch]);
  return (
    <Page
      title="Doctor"
      description={
        <>
          The checks of <code className="mono">holdfast cluster doctor</code>.
        </>
      }
      actions={
        read.data && (
          <Button variant="default" loading={read.isFetching} onClick={() => read.refetch()}>
            Check again
          </Button>
        )
      }
    >
      <Loaded read={read}>
        {({ findings, nodeId }) => {
          const passed = findings.filter(({ severity }) => severity === FindingSeverity.OK);
          return (
            <>
              <Panel title="Findings" description={`From node ${nodeId}, as of ${formatTime(read.readAt)}`}>
                <DataTable
                  rows={mergeChecks(findings.filter((finding) => !passed.includes(finding)))}
                  columns={columns}
                  empty={<Empty title="No check found a problem" />}
                />
              </Panel>
              {passed.length > 0 && (
                <Panel title="Checks that passed">
                  <Group gap={6} px="md" py="sm">
                    {passed.map(({ check }) => (
                      <Tag key={check} tone="good">
                        {check}
                      </Tag>
                    ))}
                  </Group>
                </Panel>
              )}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}
