import { BrowseService } from "@gen/browse_pb";
import { Button } from "@mantine/core";
import { Link } from "react-router";
import { useAllowed, useIdentity } from "@/api/access";
import { queryClient, Refresh, usePage } from "@/api/queries";
import { QueryContext } from "@/components/cells";
import { DataTable, Pager } from "@/components/DataTable";
import { LockPath } from "@/components/LockPath";
import { Page, Panel } from "@/components/layout";
import { SessionList } from "@/components/SessionList";
import { Empty, Loaded, Loading } from "@/components/states";
import { formatTime, printable } from "@/lib/format";
import { useLinks, useNamespace, useParam } from "@/lib/location";
import { nameColumn, summaryColumns } from "./columns";
import { Freezes } from "./Freezes";
import { LockTree } from "./LockTree";

export function LocksPage() {
  const [prefix] = useParam("prefix");
  const [query] = useParam("q");
  return (
    <Page
      title="Locks"
      description={
        prefix ? <LockPath name={prefix} /> : "The names that are in use. Counts include everything below a name."
      }
    >
      <Freezes />
      {query ? (
        <>
          <QueryContext value={query}>
            <SearchResults query={query} prefix={prefix} />
          </QueryContext>
          <Clients query={query} />
        </>
      ) : (
        <div className="card">
          <LockTree key={prefix} root={prefix} />
        </div>
      )}
    </Page>
  );
}

/** Someone who looks for a host or a program rarely knows its namespace, so this searches all that it may. */
function Clients({ query }: { query: string }) {
  const selected = useNamespace();
  const everywhere = useAllowed("read", "*");
  const identity = useIdentity();
  return (
    <Panel
      title={`Clients that match “${printable(query)}”`}
      description={`By metadata, principal or session ID, in ${everywhere ? "every namespace of this cluster" : selected}`}
    >
      {identity.data || identity.error ? (
        <SessionList namespace={everywhere ? "*" : selected} search={query} />
      ) : (
        <Loading />
      )}
    </Panel>
  );
}

function SearchResults({ query, prefix }: { query: string; prefix: string }) {
  const links = useLinks();
  // A search scans every name, so it is not polled.
  const [read, paging] = usePage(
    BrowseService.method.searchLocks,
    { namespace: useNamespace(), query, prefix },
    { rows: (response) => response.locks, refresh: Refresh.never },
  );
  return (
    <Panel
      title={`Names that contain “${printable(query)}”`}
      description={read.data && `As of ${formatTime(read.readAt)}`}
      actions={
        <>
          <Button variant="default" component={Link} to={links.lock(query)}>
            Open this exact name
          </Button>
          {/* The list of clients is not polled either. */}
          <Button variant="default" onClick={() => queryClient.invalidateQueries()}>
            Refresh
          </Button>
          <Button variant="default" component={Link} to={links.page("/locks", { prefix })}>
            Clear search
          </Button>
        </>
      }
    >
      <Loaded read={read}>
        {({ rows }) => (
          <DataTable
            rows={rows}
            columns={[nameColumn, ...summaryColumns]}
            empty={
              paging.next ? (
                <Empty title="No match so far">Choose Next to search more names.</Empty>
              ) : (
                <Empty title="No lock in use matches">Open the exact name to see who held it earlier.</Empty>
              )
            }
          />
        )}
      </Loaded>
      <Pager paging={paging} />
    </Panel>
  );
}
