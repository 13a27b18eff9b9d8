import { type SessionInfo, SessionService } from "@gen/session_pb";
import { Refresh, usePage } from "@/api/queries";
import { formatCount, formatDuration, formatTime, millis, NONE } from "@/lib/format";
import { Elapsed } from "./Age";
import { Clipped, QueryContext, Who } from "./cells";
import { type Column, DataTable, Pager } from "./DataTable";
import { Footnote, Tag } from "./layout";
import { Empty, Loaded } from "./states";

/** Applies the rule of `WaitStep.session_at_risk`: less than a third of the TTL remains. */
export const isAtRisk = (session: SessionInfo) => millis(session.expiresIn) < millis(session.ttl) / 3;

const columns: Column<SessionInfo>[] = [
  {
    title: "Client",
    cell: (session) => (
      <>
        <Who client={{ ...session, sessionMetadata: session.metadata }} />
        <Clipped text={session.matchedMetadata} secondary />
      </>
    ),
  },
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
  { title: "Age", right: true, cell: ({ age }) => <Elapsed age={age} /> },
  { title: "Expires in", right: true, cell: ({ expiresIn }) => formatDuration(expiresIn) },
  { title: "TTL", right: true, cell: ({ ttl }) => formatDuration(ttl) },
];

const MAX_ROWS = 100;

const namespaceColumn: Column<SessionInfo> = { title: "Namespace", cell: ({ namespace }) => namespace };

/** Lists the sessions of a namespace, or of all for `*`, that match `search`. */
export function SessionList({ namespace, search }: { namespace: string; search: string }) {
  // A search examines every session, so it is not polled.
  const [read, paging] = usePage(
    SessionService.method.listSessions,
    { namespace, query: search },
    {
      rows: (response) => response.sessions,
      search,
      size: MAX_ROWS,
      refresh: search ? Refresh.never : Refresh.medium,
    },
  );
  const empty = paging.next ? (
    <Empty title="No match so far">Choose Next to search more sessions.</Empty>
  ) : (
    <Empty title={search ? "No client matches" : "No sessions"}>
      {namespace !== "*" && "Unless you may read the whole namespace, only your own sessions are listed."}
    </Empty>
  );
  return (
    <QueryContext value={search}>
      <Loaded read={read}>
        {({ rows }) => (
          <DataTable
            columns={namespace === "*" ? columns.toSpliced(1, 0, namespaceColumn) : columns}
            rows={rows.slice(0, MAX_ROWS)}
            total={rows.length}
            rowKey={({ sessionId }) => sessionId}
            empty={empty}
          />
        )}
      </Loaded>
      {search && read.data && <Footnote>As of {formatTime(read.readAt)}.</Footnote>}
      <Pager paging={paging} />
    </QueryContext>
  );
}
