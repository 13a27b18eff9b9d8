import type { SuspectedDeadlock } from "@gen/admin_pb";
import { Elapsed, Since } from "@/components/Age";
import { Claims, Who } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { Footnote, Panel, Tag } from "@/components/layout";
import { Notice } from "@/components/states";
import { describeSuspected } from "@/lib/suspected";

/** Shows one panel for each suspected deadlock (HF-8.8). */
export function Suspected({ suspected, incomplete }: { suspected: SuspectedDeadlock[]; incomplete: boolean }) {
  return (
    <>
      {incomplete && (
        <Notice tone="warning" title="There may be more suspected deadlocks">
          The list or the search reached its limit.
        </Notice>
      )}
      {suspected.map((deadlock, index) => {
        const { title, advice } = describeSuspected(deadlock);
        return (
          <Panel
            key={deadlock.sessions.map(({ sessionId }) => sessionId).join()}
            title={`Suspected deadlock ${index + 1}`}
            description={
              <>
                {title}, for <Elapsed age={deadlock.age} /> so far
              </>
            }
            actions={<Tag tone="warning">Not resolved</Tag>}
          >
            <DataTable
              rows={deadlock.sessions}
              empty={null}
              columns={[
                { title: "Client", cell: (session) => <Who client={session} /> },
                { title: "Holds", cell: ({ held }) => <Claims claims={held && [held]} /> },
                { title: "Held for", cell: ({ heldFor }) => <Since age={heldFor} /> },
                {
                  title: "Wants",
                  cell: ({ wanted, behindWaiter }) => (
                    <Claims claims={wanted && [wanted]} metadata={behindWaiter ? "behind a blocked request" : ""} />
                  ),
                },
                { title: "Waiting for", cell: ({ waited }) => <Since age={waited} /> },
              ]}
            />
            <Footnote>{advice}</Footnote>
          </Panel>
        );
      })}
    </>
  );
}
