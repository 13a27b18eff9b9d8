import { type Lock, LockService, type Waiter, type WaitStep } from "@gen/lock_pb";
import { Group, NativeSelect } from "@mantine/core";
import { CornerDownRight } from "lucide-react";
import { useState } from "react";
import { useRead } from "@/api/queries";
import { Since } from "@/components/Age";
import { Advice, BlockerClaims, BlockerWho, clientName } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { Footnote, Panel } from "@/components/layout";
import { RevokeBlockerButton } from "@/components/Revoke";
import { Empty, Loaded } from "@/components/states";
import { printable } from "@/lib/format";
import { useNamespace } from "@/lib/location";
import { ownerKey } from "@/lib/waits";

// The length at which ExplainWait truncates a chain.
const MAX_STEPS = 64;

const requestKey = (waiter: Waiter) => `${waiter.sessionId}/${waiter.requestId}`;

/** Reorders the server's breadth-first list so that each step follows the one that it blocks. */
function depthFirst(steps: WaitStep[], parent = 0): WaitStep[] {
  return steps.flatMap((step, index) => (step.blocksStep === parent ? [step, ...depthFirst(steps, index + 1)] : []));
}

/** Every waiter in a queue has the same blockers, so this keeps only the nearest mention of each. */
function withoutRepeats(steps: WaitStep[]): WaitStep[] {
  const id = ({ blocker }: WaitStep) => `${ownerKey(blocker)}/${blocker?.grantId}/${blocker?.requestId}`;
  return depthFirst(steps).filter((step) => step === steps.find((other) => id(other) === id(step)));
}

export function BlockerChain({ lock }: { lock: Lock }) {
  const namespace = useNamespace();
  const [choice, setChoice] = useState("");
  // A request without an ID can be explained only while it is the last one (HF-9.2).
  const candidates = lock.waiters.filter((waiter) => waiter.requestId > 0);
  const chosen = candidates.find((waiter) => requestKey(waiter) === choice);
  const read = useRead(
    LockService.method.explainWait,
    chosen ? { sessionId: chosen.sessionId, requestId: chosen.requestId } : { namespace, name: lock.name },
  );
  const options = candidates.map((waiter) => ({
    value: requestKey(waiter),
    label: `#${waiter.position} ${printable(clientName(waiter)).slice(0, 80)}`,
  }));
  return (
    <Panel
      title="Blocker chain"
      description="What a request waits for, and what those wait for in turn"
      actions={
        <NativeSelect
          size="xs"
          w={240}
          aria-label="Request to explain"
          data={[{ value: "", label: "Last request in the queue" }, ...options]}
          value={chosen ? choice : ""}
          onChange={(event) => setChoice(event.target.value)}
        />
      }
    >
      <Loaded read={read}>
        {({ steps }) => (
          <DataTable
            rows={withoutRepeats(steps)}
            maxHeight="22rem"
            empty={<Empty title="The request is no longer waiting" />}
            columns={[
              {
                title: "Blocker",
                cell: (step) => (
                  <Group gap={8} wrap="nowrap" pl={(step.distance - 1) * 22}>
                    <CornerDownRight size={14} role="img" aria-label={`Level ${step.distance}`} />
                    <div>
                      <BlockerWho step={step} />
                    </div>
                  </Group>
                ),
              },
              { title: "Holds or wants", cell: (step) => <BlockerClaims step={step} /> },
              { title: "For", cell: (step) => <Since age={step.age} /> },
              { title: "What to do", cell: (step) => <Advice step={step} /> },
              { title: "Action", right: true, cell: (step) => <RevokeBlockerButton step={step} /> },
            ]}
          />
        )}
      </Loaded>
      {read.data?.steps.length === MAX_STEPS && (
        <Footnote>The chain may be incomplete. Choose a request nearer the front of the queue.</Footnote>
      )}
    </Panel>
  );
}
