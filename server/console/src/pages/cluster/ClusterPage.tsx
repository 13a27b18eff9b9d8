import { type GetStatusResponse, MemberKind, MemberRole } from "@gen/cluster_pb";
import { useStatus } from "@/api/queries";
import { DataTable } from "@/components/DataTable";
import { Figures, Footnote, Page, Panel, Properties, Tag } from "@/components/layout";
import { Loaded } from "@/components/states";
import { formatCount, formatDuration, humanize, NONE } from "@/lib/format";
import { clusterHealth } from "@/shell/Health";
import { Backups } from "./Backups";
import { Standbys } from "./Standbys";
import { TransferLeadership } from "./TransferLeadership";

export function ClusterPage() {
  const status = useStatus();
  return (
    <Page
      title="Cluster"
      description="As seen by the node that serves this console."
      actions={status.data && <TransferLeadership status={status.data} />}
    >
      <Loaded read={status}>{(data) => <Status status={data} current={!status.stale} />}</Loaded>
    </Page>
  );
}

/** Unless the status is `current`, nothing is known about the health of the members. */
function Status({ status, current }: { status: GetStatusResponse; current: boolean }) {
  const voters = status.members.filter((member) => member.role !== MemberRole.LEARNER);
  const reachable = voters.filter((member) => member.reachable).length;
  const quorum = Math.floor(voters.length / 2) + 1;
  const count = (value: bigint, isKnown: boolean) => (isKnown && !status.redacted ? formatCount(value) : NONE);
  // Without a leader, a node that has restarted has not rebuilt its state.
  const known = status.healthy;
  return (
    <>
      <Figures
        items={[
          { label: "Health", ...(current ? clusterHealth(status) : { tone: "danger", value: "Unknown" }) },
          { label: "Voters reachable", value: current ? `${reachable} of ${voters.length}` : NONE },
          { label: "Failures tolerated", value: current ? String(Math.max(0, reachable - quorum)) : NONE },
          { label: "Raft term", value: formatCount(status.term) },
          { label: "Sessions", value: count(status.sessions, known) },
          { label: "Grants", value: count(status.grants, known) },
          { label: "Waiting", value: count(status.waiting, known) },
        ]}
      />
      <Panel title="Members">
        <DataTable
          rows={status.members}
          columns={[
            {
              title: "Node",
              cell: ({ name, nodeId }) => (
                <>
                  {name} {nodeId === status.nodeId && <Tag>This node</Tag>}
                  <div className="secondary">{nodeId}</div>
                </>
              ),
            },
            {
              title: "Role",
              cell: ({ role, kind }) => (
                <Tag tone={role === MemberRole.LEADER ? "info" : "neutral"}>
                  {humanize(kind > MemberKind.REGULAR ? MemberKind[kind] : MemberRole[role])}
                </Tag>
              ),
            },
            {
              title: "Health",
              cell: (member) => {
                if (!current) return <Tag>Unknown</Tag>;
                return member.reachable ? <Tag tone="good">Reachable</Tag> : <Tag tone="danger">Unreachable</Tag>;
              },
            },
            { title: "Zone", cell: (member) => member.zone || NONE },
            { title: "Version", cell: (member) => member.serverVersion || NONE },
            { title: "Client URL", cell: (member) => member.clientUrl || NONE },
            { title: "Peer address", cell: (member) => member.peerAddress || NONE },
            { title: "Applied index", right: true, cell: (member) => count(member.appliedIndex, member.reachable) },
            { title: "Lag (entries)", right: true, cell: (member) => count(member.lag, known && member.reachable) },
          ]}
        />
        {status.redacted && <Footnote>Counts and member details require the monitor action.</Footnote>}
      </Panel>
      <Standbys status={status} />
      <Backups status={status} />
      <Panel title="This node">
        <Properties
          items={{
            "Cluster ID": <span className="mono">{status.cluster?.clusterId}</span>,
            Epoch: String(status.cluster?.epoch ?? NONE),
            Version: status.serverVersion,
            "Semantics version": known ? status.semanticsVersion : NONE,
            Uptime: status.uptime && formatDuration(status.uptime),
            "State hash": status.stateHash && <span className="mono">{status.stateHash}</span>,
          }}
        />
      </Panel>
    </>
  );
}
