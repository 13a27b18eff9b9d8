import {
  type DirectoryCluster,
  type GetDirectoryResponse,
  MovePhase,
  type NamespaceMove,
  NamespaceService,
} from "@gen/namespace_pb";
import { useRead } from "@/api/queries";
import { ClusterLink } from "@/components/ClusterLink";
import { Clipped } from "@/components/cells";
import { DataTable } from "@/components/DataTable";
import { FilterInput } from "@/components/FilterInput";
import { Footnote, Page, Panel, Tag, type Tone } from "@/components/layout";
import { Empty, Loaded, Notice } from "@/components/states";
import { formatCount, formatDuration, humanize, NONE, plural, printable } from "@/lib/format";
import { useLinks, useParam } from "@/lib/location";
import { contains } from "@/lib/search";

const MAX_ROWS = 100;

export function NamespacesPage() {
  const read = useRead(NamespaceService.method.getDirectory, {});
  return (
    <Page title="Namespaces" description="Which cluster serves each namespace.">
      <Loaded read={read}>
        {(directory) =>
          directory.cluster ? (
            <>
              <Clusters directory={directory} />
              <Homes directory={directory} />
            </>
          ) : (
            <Empty title="This cluster is not sharded">
              It serves every namespace itself. To spread namespaces over several clusters, start their nodes with
              --sharding-name.
            </Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function Clusters({ directory }: { directory: GetDirectoryResponse }) {
  const isCopy = directory.cluster !== directory.directory;
  return (
    <>
      {!directory.reconciled && (
        <Notice tone="danger" title="This cluster is not reconciled">
          It serves no namespace until the other clusters confirm which ones it owns.
        </Notice>
      )}
      {directory.error && (
        <Notice tone="warning" title="Sharding needs attention">
          {printable(directory.error)}
        </Notice>
      )}
      <Panel title="Clusters">
        <DataTable
          rows={directory.clusters}
          rowKey={({ name }) => name}
          columns={[
            {
              title: "Cluster",
              cell: ({ name, clusterId, endpoints }) => (
                <>
                  {name === directory.cluster ? (
                    <>
                      {name} <Tag>This cluster</Tag>
                    </>
                  ) : (
                    <ClusterLink endpoints={endpoints} to="/cluster" label={name} />
                  )}
                  <div className="secondary">{clusterId}</div>
                </>
              ),
            },
            {
              title: "Role",
              cell: ({ name }) => (name === directory.directory ? <Tag tone="info">Directory</Tag> : <Tag>Member</Tag>),
            },
            { title: "State", cell: (cluster) => <ClusterState cluster={cluster} known={!isCopy} /> },
            { title: "Endpoints", cell: ({ endpoints }) => endpoints.map((url) => <Clipped key={url} text={url} />) },
            {
              title: "Listed namespaces",
              right: true,
              cell: ({ name }) => formatCount(directory.namespaces.filter(({ cluster }) => cluster === name).length),
            },
          ]}
        />
        {isCopy && (
          <Footnote>
            This is a copy of the directory, which{" "}
            {directory.lastContact
              ? `was last in contact ${formatDuration(directory.lastContact)} ago`
              : "is out of contact"}
            . Only the directory cluster knows the state of the clusters.
          </Footnote>
        )}
      </Panel>
    </>
  );
}

function ClusterState({ cluster, known }: { cluster: DirectoryCluster; known: boolean }) {
  if (cluster.forgotten) return <Tag>Forgotten</Tag>;
  if (!known) return NONE;
  return (
    <>
      {cluster.ready ? <Tag tone="good">Ready</Tag> : <Tag tone="danger">Not ready</Tag>}
      <Clipped text={cluster.error} secondary />
    </>
  );
}

function Homes({ directory }: { directory: GetDirectoryResponse }) {
  const links = useLinks();
  const [filter] = useParam("filter");
  const rows = directory.namespaces.filter(
    ({ namespace, cluster }) => contains(namespace, filter) || cluster === filter,
  );
  return (
    <Panel
      title="Homes"
      actions={<FilterInput param="filter" aria-label="Filter" placeholder="Namespace or cluster" />}
    >
      <DataTable
        rows={rows.slice(0, MAX_ROWS)}
        total={rows.length}
        rowKey={({ namespace }) => namespace}
        empty={<Empty title={filter ? "No namespace matches" : "No namespace has been placed yet"} />}
        columns={[
          {
            title: "Namespace",
            cell: ({ namespace, cluster }) => {
              const to = links.page("/locks", { ns: namespace });
              if (cluster === directory.cluster) return <Clipped text={namespace} to={to} />;
              const home = directory.clusters.find(({ name }) => name === cluster);
              return <ClusterLink endpoints={home?.endpoints ?? []} to={to} label={namespace} />;
            },
          },
          { title: "Cluster", cell: ({ cluster }) => cluster },
          { title: "Last move", cell: ({ move }) => (move ? <Move move={move} /> : NONE) },
          { title: "Started by", cell: ({ move }) => <Clipped text={move?.startedBy || NONE} /> },
        ]}
      />
      <Footnote>Namespaces that are not listed live in the directory cluster.</Footnote>
    </Panel>
  );
}

const FINAL_TONES: Partial<Record<MovePhase, Tone>> = { [MovePhase.COMPLETED]: "good", [MovePhase.ABORTED]: "neutral" };

function Move({ move }: { move: NamespaceMove }) {
  return (
    <>
      <Tag tone={FINAL_TONES[move.phase] ?? "warning"}>{humanize(MovePhase[move.phase])}</Tag> {move.source} to{" "}
      {move.target}
      {move.remainingGrants > 0 && `, ${plural(move.remainingGrants, "grant")} left`}
      <Clipped text={move.error} secondary />
    </>
  );
}
