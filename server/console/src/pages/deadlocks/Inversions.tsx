import { type LockDependency, StatsService } from "@gen/stats_pb";
import { Refresh, useRead } from "@/api/queries";
import { Clipped } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { Footnote, Panel, Tag } from "@/components/layout";
import { Empty, Loaded } from "@/components/states";
import { useNamespace } from "@/lib/location";

const describeViolation = ({ rejected, heldRank, requestedRank }: LockDependency) =>
  `Rank ${requestedRank} after ${heldRank}, ${rejected ? "rejected" : "allowed"}`;

/** The steps of an inversion within one class differ only in their locks. */
function LockClass({ name, first }: { name: string; first?: string }) {
  return (
    <>
      <Clipped text={name} />
      {first && first !== name && <Clipped text={`such as ${first}`} secondary />}
    </>
  );
}

/** Lists the steps of each inversion (HF-29.3), followed by the rank violations (HF-29.2). */
export function Inversions() {
  const read = useRead(StatsService.method.listInversions, { namespace: useNamespace() }, Refresh.medium);
  return (
    <Panel title="Lock order" description="Inconsistent orders of the last 24 hours, which can deadlock in the future">
      <Loaded read={read} feature="stats">
        {({ inversions, violations, incomplete }) => (
          <>
            <DataTable
              rows={[
                ...inversions.flatMap(({ steps }, i) => steps.map((step) => ({ finding: `Inversion ${i + 1}`, step }))),
                ...violations.map((step) => ({ finding: describeViolation(step), step })),
              ]}
              maxHeight="30rem"
              empty={<Empty title="No inversions">This node has seen no inconsistent order.</Empty>}
              columns={[
                { title: "Finding", cell: ({ finding }) => <Tag>{finding}</Tag> },
                { title: "Held", cell: ({ step }) => <LockClass name={step.heldClass} first={step.held?.name} /> },
                {
                  title: "Then requested",
                  cell: ({ step }) => <LockClass name={step.requestedClass} first={step.requested?.name} />,
                },
                {
                  title: "First client",
                  cell: ({ step }) => <Clipped text={step.sessionMetadata || step.principal} />,
                },
                { title: "Count", right: true, cell: ({ step }) => step.count.toLocaleString() },
              ]}
            />
            {incomplete && <Footnote>Too many lock classes are in use, so the list may be incomplete.</Footnote>}
          </>
        )}
      </Loaded>
    </Panel>
  );
}
