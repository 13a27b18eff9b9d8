import { BrowseService, type HeldGrant } from "@gen/browse_pb";
import { EndReason } from "@gen/types_pb";
import { useParams } from "react-router";
import { useRead } from "@/api/queries";
import { Elapsed, Since } from "@/components/Age";
import { Claims, Clipped, Expiry } from "@/components/cells";
import { type Column, DataTable } from "@/components/DataTable";
import { Page, Panel, Properties } from "@/components/layout";
import { RevokeButton } from "@/components/Revoke";
import { isAtRisk } from "@/components/SessionList";
import { Empty, Loaded, Notice } from "@/components/states";
import { WaitsTable } from "@/components/WaitsTable";
import { formatDuration, humanize, printable } from "@/lib/format";
import { NamespaceContext } from "@/lib/location";
import { NotFoundPage } from "@/shell/errors";

const grantColumns: Column<HeldGrant>[] = [
  {
    title: "Holds",
    cell: ({ holder }) => (
      <Claims claims={holder?.grant?.claims} metadata={holder?.metadata} cached={holder?.grant?.cached} all />
    ),
  },
  { title: "Owner", cell: ({ holder }) => <Clipped text={holder?.owner ?? ""} /> },
  { title: "Held for", cell: ({ holder }) => <Since age={holder?.age} /> },
  { title: "Expires in", cell: ({ holder }) => <Expiry grant={holder?.grant} /> },
  { title: "Fencing token", right: true, cell: ({ holder }) => holder?.grant?.token },
  {
    title: "Action",
    right: true,
    cell: ({ holder }) => (
      <RevokeButton sessionId={holder?.sessionId} grantId={holder?.grant?.id} claims={holder?.grant?.claims} />
    ),
  },
];

export function SessionPage() {
  const { id = "" } = useParams();
  return /^\d{1,19}$/.test(id) ? <Session sessionId={BigInt(id)} /> : <NotFoundPage />;
}

function Session({ sessionId }: { sessionId: bigint }) {
  const read = useRead(BrowseService.method.getSession, { sessionId });
  const alive = read.data?.ended === EndReason.UNSPECIFIED;
  return (
    <Page
      title="Session"
      description={<span className="mono">{sessionId}</span>}
      actions={
        alive && (
          <NamespaceContext value={read.data?.session?.namespace ?? ""}>
            <RevokeButton sessionId={sessionId} grantId="all" />
          </NamespaceContext>
        )
      }
    >
      <Loaded read={read}>
        {({ session, grants, waits, ended, detail }) =>
          session && (
            <NamespaceContext value={session.namespace}>
              {!alive && (
                <Notice tone="neutral" title="This session has ended">
                  {humanize(EndReason[ended])}
                  {detail && `: ${printable(detail)}`}
                </Notice>
              )}
              {alive && isAtRisk(session) && (
                <Notice tone="warning" title="Not renewing">
                  The client may have crashed or lost its connection.
                </Notice>
              )}
              <div className="card">
                <Properties
                  items={{
                    Client: printable(session.metadata),
                    Principal: printable(session.principal),
                    Namespace: session.namespace,
                    Kind: session.implicit && "Implicit: it ends with its grant",
                    Age: alive && <Elapsed age={session.age} />,
                    "Expires in":
                      alive &&
                      `${formatDuration(session.expiresIn)} unless renewed (TTL ${formatDuration(session.ttl)})`,
                  }}
                />
              </div>
              <Panel title="Grants">
                <DataTable
                  columns={grantColumns}
                  rows={grants}
                  total={session.grants}
                  rowKey={({ holder }) => holder?.grant?.id}
                  maxHeight="30rem"
                  empty={<Empty title="The session holds no locks" />}
                />
              </Panel>
              <Panel title="Waits">
                <WaitsTable waits={waits} total={session.waiting} />
              </Panel>
            </NamespaceContext>
          )
        }
      </Loaded>
    </Page>
  );
}
