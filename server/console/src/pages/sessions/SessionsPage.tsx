import { type SessionInfo, SessionService } from "@gen/session_pb";
import { Refresh, usePage } from "@/api/queries";
import { Who } from "@/components/cells";
import { type Column, DataTable, Pager } from "@/components/DataTable";
import { FilterInput } from "@/components/FilterInput";
import { Page, Tag } from "@/components/layout";
import { Empty, Loaded } from "@/components/states";
import { formatCount, formatDuration, millis, NONE } from "@/lib/format";
import { useNamespace, useParam } from "@/lib/location";

/** Applies the rule of `WaitStep.session_at_risk`: less than a third of the TTL remains. */
export const isAtRisk = (session: SessionInfo) => millis(session.expiresIn) < millis(session.ttl) / 3;

const columns: Column<SessionInfo>[] = [
  { title: "Client", cell: (session) => <Who client={{ ...session, sessionMetadata: session.metadata }} /> },
  { title: "Session ID", cell: ({ sessionId }) => <span className="mono">{sessionId}</span> },
  {
    title: "State",
    cell: (session) => (isAtRisk(session) ? <Tag tone="danger">Not renewing</Tag> : <Tag tone="good">Active</Tag>),
  },
  { title: "Grants", right: true, cell: ({ grants }) => formatCount(grants) },
  {
    title: "Waiting",
    right: true,
    cell: ({ waiting }) => (waiting > 0 ? <Tag tone="warning">{formatCount(waiting)}</Tag> : NONE),
  },
  { title: "Age", right: true, cell: ({ age }) => formatDuration(age) },
  { title: "Expires in", right: true, cell: ({ expiresIn }) => formatDuration(expiresIn) },
  { title: "TTL", right: true, cell: ({ ttl }) => formatDuration(ttl) },
];

const MAX_ROWS = 100;

export function SessionsPage() {
  const [filter] = useParam("filter");
  // The API has no filter, so filtering uses the largest page that the server returns.
  const [read, paging] = usePage(
    SessionService.method.listSessions,
    { namespace: useNamespace() },
    { rows: (response) => response.sessions, size: filter ? 1000 : MAX_ROWS, refresh: Refresh.medium },
  );
  const matches = (session: SessionInfo) =>
    `${session.metadata} ${session.principal} ${session.sessionId}`.toLowerCase().includes(filter.toLowerCase());
  const empty = filter ? (
    <Empty title="No session on this page matches">{paging.next && "Choose Next to search more sessions."}</Empty>
  ) : (
    <Empty title="No sessions">Unless you may read the whole namespace, only your own sessions are listed.</Empty>
  );
  return (
    <Page
      title="Sessions"
      description="A session is one client. Its locks end when it stops renewing."
      actions={
        <FilterInput
          param="filter"
          w={260}
          aria-label="Filter sessions"
          placeholder="Filter by client, principal or ID"
        />
      }
    >
      <div className="card">
        <Loaded read={read}>
          {({ rows }) => {
            const found = rows.filter(matches);
            return (
              <DataTable
                columns={columns}
                rows={found.slice(0, MAX_ROWS)}
                total={found.length}
                rowKey={({ sessionId }) => sessionId}
                empty={empty}
              />
            );
          }}
        </Loaded>
        <Pager paging={paging} />
      </div>
    </Page>
  );
}
