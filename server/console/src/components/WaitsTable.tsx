import type { Wait } from "@gen/browse_pb";
import { formatDuration } from "@/lib/format";
import { Since } from "./Age";
import { BlockerWho, Claims, Who } from "./cells";
import { DataTable } from "./DataTable";
import { Empty } from "./states";

export function WaitsTable({ waits, total }: { waits: Wait[]; total?: number }) {
  return (
    <DataTable
      rows={waits}
      total={total}
      empty={<Empty title="No request is waiting" />}
      columns={[
        { title: "Waiter", cell: ({ waiter }) => <Who client={waiter} /> },
        { title: "Wants", cell: ({ waiter }) => <Claims claims={waiter?.claims} metadata={waiter?.metadata} /> },
        { title: "Waiting for", cell: ({ waiter }) => <Since age={waiter?.age} /> },
        { title: "Times out in", cell: ({ waiter }) => formatDuration(waiter?.waitLeft) },
        { title: "First blocker", cell: ({ blockers }) => blockers[0] && <BlockerWho step={blockers[0]} /> },
        { title: "Blockers", right: true, cell: (wait) => wait.blockersTotal },
      ]}
    />
  );
}
