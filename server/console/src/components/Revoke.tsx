import { AdminService } from "@gen/admin_pb";
import { BrowseService, type PredictedOutcome, type PreviewRevokeResponse } from "@gen/browse_pb";
import type { WaitStep } from "@gen/lock_pb";
import { BlockerKind, Outcome } from "@gen/types_pb";
import { Button, Textarea } from "@mantine/core";
import { createContext, type ReactNode, use, useEffect, useState } from "react";
import { useLocation } from "react-router";
import { useAllowed } from "@/api/access";
import { useRead } from "@/api/queries";
import { call } from "@/api/transport";
import { formatDuration, humanize, millis } from "@/lib/format";
import { useNamespace } from "@/lib/location";
import { Since } from "./Age";
import { Claims, Who } from "./cells";
import { type Column, DataTable } from "./DataTable";
import { Dialog, DialogForm, useChange } from "./Dialog";
import { Panel } from "./layout";
import { Empty, Loaded, Notice } from "./states";

/** A grant or, if `grantId` is "all", a whole session. */
interface Target {
  sessionId: bigint;
  grantId: bigint | "all";
}

const actionName = (target?: Target) => (target?.grantId === "all" ? "Revoke session" : "Revoke grant");

const OpenContext = createContext((_: Target) => {});

/** Owns the dialog, so that its target stays the same when the row that opened it changes or disappears. */
export function RevokeProvider({ children }: { children: ReactNode }) {
  const [target, setTarget] = useState<Target>();
  const close = () => setTarget(undefined);
  const { key } = useLocation();
  // biome-ignore lint/correctness/useExhaustiveDependencies: following a link closes the dialog
  useEffect(close, [key]);
  return (
    <OpenContext value={setTarget}>
      {children}
      <Dialog opened={target !== undefined} onClose={close} title={actionName(target)} size={800}>
        {target && <RevokeForm target={target} />}
      </Dialog>
    </OpenContext>
  );
}

/** Without `claims`, the button needs access to the whole namespace, as revoking a session does (HF-15.2). */
export function RevokeButton({ sessionId, grantId, claims }: Partial<Target> & { claims?: { name: string }[] }) {
  const open = use(OpenContext);
  const allowed = useAllowed(
    "revoke",
    useNamespace(),
    claims?.map(({ name }) => name),
  );
  if (!allowed || !sessionId || !grantId) return null;
  return (
    <Button variant="default" c="var(--danger)" onClick={() => open({ sessionId, grantId })}>
      {grantId === "all" ? "Revoke session…" : "Revoke…"}
    </Button>
  );
}

export function RevokeBlockerButton({ step: { blocker, claims } }: { step: WaitStep }) {
  if (blocker?.kind !== BlockerKind.HOLDER) return null;
  return (
    <RevokeButton
      key={blocker.grantId}
      sessionId={blocker.sessionId}
      grantId={blocker.grantId}
      claims={claims.length > 0 ? claims : [blocker]}
    />
  );
}

function RevokeForm({ target }: { target: Target }) {
  const { sessionId, grantId } = target;
  const [draft, setDraft] = useState("");
  const reason = draft.trim();
  const preview = useRead(BrowseService.method.previewRevoke, { sessionId, grantId: grantId === "all" ? 0n : grantId });
  const { submit, error } = useChange(
    async () => {
      if (grantId === "all") await call(AdminService.method.revokeSession, { sessionId, reason });
      else await call(AdminService.method.revokeGrant, { sessionId, grantId, reason });
    },
    () => (grantId === "all" ? "The session was revoked." : "The grant was revoked."),
  );
  const denied = preview.data?.allowed === false;
  return (
    <DialogForm
      action={actionName(target)}
      danger
      disabled={!reason || !preview.data?.allowed}
      onSubmit={submit}
      error={error}
    >
      <Loaded read={preview}>{(data) => <Consequences preview={data} />}</Loaded>
      {denied ? (
        <Notice tone="danger" title="You may not revoke this">
          None of your roles allows the revoke action on these locks.
        </Notice>
      ) : (
        <Notice tone="warning" title="Revoking does not stop the client">
          It can keep writing until it notices, unless the resource checks fencing tokens.
        </Notice>
      )}
      <Textarea
        label="Reason"
        description="Sent to the holder, and kept in the history and the audit log."
        required
        data-autofocus
        readOnly={denied}
        value={draft}
        onChange={(event) => setDraft(event.target.value)}
      />
    </DialogForm>
  );
}

const outcomeColumns: Column<PredictedOutcome>[] = [
  { title: "Waiter", cell: ({ waiter }) => <Who client={waiter} /> },
  { title: "Wants", cell: ({ waiter }) => <Claims claims={waiter?.claims} metadata={waiter?.metadata} /> },
  {
    title: "Outcome",
    right: true,
    cell: ({ outcome, delay }) => (
      <>
        {humanize(Outcome[outcome])}
        <div className="secondary">
          {millis(delay) > 0 ? `within ${formatDuration(delay)} (lock delay or minimum hold)` : "immediately"}
        </div>
      </>
    ),
  },
];

function Consequences({ preview }: { preview: PreviewRevokeResponse }) {
  return (
    <>
      <Panel title="Who loses the lock">
        <DataTable
          rows={preview.lost}
          total={preview.lostTotal}
          maxHeight="12rem"
          empty={<Empty title="The session holds no locks" />}
          columns={[
            { title: "Holder", cell: ({ holder }) => <Who client={holder} /> },
            {
              title: "Holds",
              cell: ({ holder }) => <Claims claims={holder?.grant?.claims} metadata={holder?.metadata} all />,
            },
            { title: "Held for", right: true, cell: ({ holder }) => <Since age={holder?.age} /> },
          ]}
        />
      </Panel>
      <Panel title="Who is next" description="If nothing else changes">
        <DataTable
          rows={preview.next}
          total={preview.nextTotal}
          columns={outcomeColumns}
          maxHeight="12rem"
          empty={
            <Empty
              title={
                preview.incomplete
                  ? "Too many requests are involved to predict this"
                  : "No waiting request would be granted"
              }
            />
          }
        />
      </Panel>
      {preview.aborted.length > 0 && (
        <Panel title="Requests that would fail">
          <DataTable rows={preview.aborted} columns={outcomeColumns} maxHeight="12rem" />
        </Panel>
      )}
    </>
  );
}
