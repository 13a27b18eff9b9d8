import { BrowseService, type Wait } from "@gen/browse_pb";
import type { WaitStep } from "@gen/lock_pb";
import type { Freeze } from "@gen/types_pb";
import { useFreezes, usePage, useRead } from "@/api/queries";
import { Elapsed } from "@/components/Age";
import { BlockerWho, Who } from "@/components/cells";
import { Pager } from "@/components/DataTable";
import { FilterInput } from "@/components/FilterInput";
import { Graph, type GraphEdge, type GraphNode } from "@/components/Graph";
import { Footnote, Page, Panel } from "@/components/layout";
import { Empty, Loaded, Notice } from "@/components/states";
import { WaitsTable } from "@/components/WaitsTable";
import { formatCount, formatDuration } from "@/lib/format";
import { useNamespace, useParam } from "@/lib/location";
import {
  blockerKey,
  isFreeze,
  isGracePeriod,
  isQueued,
  isTombstone,
  mainBlockers,
  nestedWaits,
  ownerKey,
  thinQueues,
} from "@/lib/waits";

const MAX_DRAWN_WAITS = 30;
const MAX_DRAWN_PER_BLOCKER = 4;

export function WaitsPage() {
  const [prefix] = useParam("prefix");
  const read = useRead(BrowseService.method.listWaits, {
    namespace: useNamespace(),
    prefix,
    sample: true,
    pageSize: MAX_DRAWN_WAITS,
  });
  const freezes = useFreezes(useNamespace());
  return (
    <Page
      title="Wait-for graph"
      description="Each arrow leads from a waiter to the client that blocks it."
      actions={
        <FilterInput
          param="prefix"
          w={260}
          aria-label="Filter by prefix"
          placeholder="Filter by prefix, such as orders"
        />
      }
    >
      <Loaded read={read}>
        {({ waits, waitsTotal, incomplete }) => {
          const drawn = thinQueues(waits, MAX_DRAWN_PER_BLOCKER);
          return (
            <>
              {incomplete && (
                <Notice tone="warning" title="Some waits are missing">
                  The namespace has too many to examine.
                </Notice>
              )}
              <div className="card">
                {waits.length === 0 ? (
                  <Empty title="No request is waiting">
                    The graph appears as soon as one client waits for another.
                  </Empty>
                ) : (
                  <Graph label="Wait-for graph" rootsFirst {...buildGraph(drawn, freezes)} />
                )}
                {waitsTotal > drawn.length && (
                  <Footnote>
                    The graph shows {drawn.length} of {formatCount(waitsTotal)} waits, the longest for each lock. Filter
                    by prefix to see others.
                  </Footnote>
                )}
              </div>
              {waits.length > 0 && <AllWaits prefix={prefix} total={waitsTotal} />}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}

function AllWaits({ prefix, total }: { prefix: string; total: number }) {
  const [read, paging] = usePage(
    BrowseService.method.listWaits,
    { namespace: useNamespace(), prefix },
    { rows: (response) => response.waits, size: 100 },
  );
  return (
    <Panel title="Waiting requests" description={`${formatCount(total)}, longest first`}>
      <Loaded read={read}>{({ rows }) => <WaitsTable waits={rows} />}</Loaded>
      <Pager paging={paging} />
    </Panel>
  );
}

function blockerState(step: WaitStep): Pick<GraphNode, "tone" | "status"> {
  if (isTombstone(step)) return { tone: "neutral", status: `Still taken, ${formatDuration(step.lockDelay)} left` };
  if (isFreeze(step)) return { tone: "warning", status: "Frozen" };
  if (isGracePeriod(step))
    return { tone: "neutral", status: `Grace period, ${formatDuration(step.blocker?.expiresIn)} left` };
  if (isQueued(step) || step.waiting) return { tone: "warning", status: "Also waiting" };
  if (step.sessionAtRisk) return { tone: "danger", status: "Holding, but not renewing" };
  return {
    tone: "info",
    status: step.age ? (
      <>
        Holding for <Elapsed age={step.age} />
      </>
    ) : (
      "Holding"
    ),
  };
}

function buildGraph(waits: Wait[], freezes: Freeze[]) {
  const nodes = new Map<string, GraphNode>();
  const add = (node: GraphNode) => nodes.has(node.id) || nodes.set(node.id, node);
  for (const { waiter } of waits) {
    add({
      id: ownerKey(waiter),
      tone: "warning",
      status: (
        <>
          Waiting for <Elapsed age={waiter?.age} />
        </>
      ),
      content: <Who client={waiter} />,
    });
  }
  const edges: GraphEdge[] = [];
  for (const wait of waits) {
    for (const step of mainBlockers(wait)) {
      const id = isTombstone(step) || isFreeze(step) ? blockerKey(step, freezes) : ownerKey(step.blocker);
      add({ id, ...blockerState(step), content: <BlockerWho step={step} /> });
      edges.push({ from: ownerKey(wait.waiter), to: id, lock: step.blocker?.name });
      for (const { waiter } of nestedWaits(waits, step)) {
        if (ownerKey(waiter) !== id) edges.push({ from: id, to: ownerKey(waiter) });
      }
    }
  }
  return { nodes: [...nodes.values()], edges };
}
