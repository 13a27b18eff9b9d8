import type { Lock } from "@gen/lock_pb";
import { Since } from "@/components/Age";
import { Advice, BlockerClaims, BlockerWho } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { Panel } from "@/components/layout";
import { RevokeBlockerButton } from "@/components/Revoke";

/** Lists what blocks a name without being a claim on it (HF-9.1). */
export function Cover({ lock }: { lock: Lock }) {
  return (
    <Panel title="Covered by" description="A lock on an ancestor also covers this name. A shared one admits readers">
      <DataTable
        rows={lock.coveredBy}
        maxHeight="22rem"
        empty={null}
        columns={[
          { title: "Blocker", cell: (step) => <BlockerWho step={step} /> },
          { title: "Holds or wants", cell: (step) => <BlockerClaims step={step} /> },
          { title: "For", cell: (step) => <Since age={step.age} /> },
          { title: "What to do", cell: (step) => <Advice step={step} /> },
          { title: "Action", right: true, cell: (step) => <RevokeBlockerButton step={step} /> },
        ]}
      />
    </Panel>
  );
}
