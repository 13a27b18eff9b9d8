import { AdminService, type Deadlock } from "@gen/admin_pb";
import { Link } from "react-router";
import { Refresh, useRead } from "@/api/queries";
import { Elapsed } from "@/components/Age";
import { Clipped, Who } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { Graph, type GraphNode } from "@/components/Graph";
import { Footnote, Page, Panel, Tag } from "@/components/layout";
import { Empty, Loaded, Notice } from "@/components/states";
import { printable } from "@/lib/format";
import { useLinks, useNamespace, useParam } from "@/lib/location";
import { ownerKey } from "@/lib/waits";
import { Inversions } from "./Inversions";
import { Suspected } from "./Suspected";

// One command can resolve several deadlocks, so its stamp alone is not unique.
const deadlockId = ({ stamp, victim }: Deadlock) =>
  [stamp?.index, stamp?.offset, victim?.sessionId ?? 0, victim?.requestId ?? 0].join("-");

export function DeadlocksPage() {
  const links = useLinks();
  const [id] = useParam("id");
  const read = useRead(AdminService.method.listDeadlocks, { namespace: useNamespace(), pageSize: 200 }, Refresh.medium);
  return (
    <Page
      title="Deadlocks"
      description="The cluster breaks each deadlock that it can prove, and reports those it suspects."
    >
      <Loaded read={read}>
        {({ deadlocks, suspected, suspectedIncomplete }) => {
          const selected = id ? deadlocks.find((deadlock) => deadlockId(deadlock) === id) : deadlocks[0];
          return (
            <>
              <Suspected suspected={suspected} incomplete={suspectedIncomplete} />
              {selected && <Cycle deadlock={selected} />}
              {id && !selected && <Notice tone="warning" title="That deadlock is no longer among the most recent" />}
              <Panel title="Recent deadlocks" description="Already resolved. Up to 200, newest first">
                <DataTable
                  rows={deadlocks}
                  maxHeight="30rem"
                  empty={<Empty title="No resolved deadlocks">None was recorded in this namespace.</Empty>}
                  columns={[
                    {
                      title: "Resolved",
                      cell: (deadlock) => (
                        <Link
                          to={links.page("/deadlocks", { id: deadlockId(deadlock) })}
                          aria-current={deadlock === selected}
                        >
                          <Elapsed age={deadlock.age} /> ago
                        </Link>
                      ),
                    },
                    {
                      title: "Locks",
                      cell: ({ cycle }) => <Clipped text={cycle?.steps.map(({ name }) => name).join(", ") ?? ""} />,
                    },
                    {
                      title: "Resolution",
                      cell: ({ victim }) => <Tag>{victim ? "Request aborted" : "Queue reordered"}</Tag>,
                    },
                    { title: "Victim", cell: ({ victim }) => victim && <Who client={victim} /> },
                    { title: "Victim wanted", cell: ({ victim }) => victim && <Clipped text={victim.name} /> },
                    { title: "Owners", right: true, cell: ({ cycle }) => cycle?.steps.length },
                  ]}
                />
              </Panel>
            </>
          );
        }}
      </Loaded>
      <Inversions />
    </Page>
  );
}

function Cycle({ deadlock: { cycle, victim, age } }: { deadlock: Deadlock }) {
  const steps = cycle?.steps ?? [];
  const nodes = steps.map((step, index): GraphNode => {
    const aborted = step.sessionId > 0 && ownerKey(step) === ownerKey(victim);
    return {
      id: String(index),
      tone: aborted ? "danger" : "neutral",
      status: aborted ? "Victim: its request was aborted" : "Waited",
      content: <Who client={step} />,
    };
  });
  const edges = steps.map((step, index) => ({
    from: String(index),
    to: String((index + 1) % steps.length),
    lock: step.name,
  }));
  return (
    <Panel
      title="Cycle"
      description={
        <>
          Resolved <Elapsed age={age} /> ago. Each arrow leads to the client that was in the way.
        </>
      }
    >
      <Graph label="Deadlock cycle" nodes={nodes} edges={edges} />
      <Footnote>
        {steps.length === 1
          ? `Together with its enclosing scopes, this owner needed more permits of ${printable(victim?.name ?? "")} than exist.`
          : "To prevent it, acquire these locks in one request, or always in the same order."}
      </Footnote>
    </Panel>
  );
}
