import { ClusterService, type Finding, FindingSeverity } from "@gen/cluster_pb";
import { Button, Group } from "@mantine/core";
import { Refresh, useRead } from "@/api/queries";
import { type Column, DataTable } from "@/components/DataTable";
import { Page, Panel, Tag, type Tone } from "@/components/layout";
import { Empty, Loaded, Prose } from "@/components/states";
import { formatTime } from "@/lib/format";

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
  { title: "Check", cell: ({ check }) => check },
  { title: "Finding", cell: ({ message }) => <Prose text={message} /> },
  { title: "What to do", cell: ({ remedy }) => <Prose text={remedy} /> },
];

export function DoctorPage() {
  // Every member dials the others and tests the backup store, so the checks are not polled.
  const read = useRead(ClusterService.method.diagnose, {}, Refresh.never);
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
                  rows={findings.filter((finding) => !passed.includes(finding))}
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
