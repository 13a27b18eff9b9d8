import type { GetStatusResponse } from "@gen/cluster_pb";
import { ErrorReason } from "@gen/errors_pb";
import { GraceCause } from "@gen/types_pb";
import { Link, useLocation } from "react-router";
import { describeError, reasonOf } from "@/api/errors";
import { paused, useStatus } from "@/api/queries";
import { Tag, type Tone } from "@/components/layout";
import { Notice } from "@/components/states";
import { formatDuration } from "@/lib/format";
import { useLinks } from "@/lib/location";
import { consoleUrl } from "@/lib/root";

const GRACE_TITLES: Record<GraceCause, string> = {
  [GraceCause.UNSPECIFIED]: "The cluster is in a grace period",
  [GraceCause.RECOVERY]: "The cluster was recovered",
  [GraceCause.NEW_CLUSTER]: "The cluster is new",
  [GraceCause.LOST_WRITE]: "The cluster may have lost its last write",
  [GraceCause.REVERT]: "The cluster's data was reverted",
};

const isOverloaded = (status: GetStatusResponse) => status.members.some((member) => member.health?.overloaded);
const hasRollback = (status: GetStatusResponse) => status.members.some((member) => member.health?.rollbacks.length);

export function clusterHealth(status: GetStatusResponse): { tone: Tone; value: string } {
  if (!status.healthy) return { tone: "danger", value: "No quorum" };
  if (status.graceRemaining) return { tone: "warning", value: "Grace period" };
  if (status.memoryFull || status.members.some((member) => !member.reachable))
    return { tone: "warning", value: "Degraded" };
  if (isOverloaded(status)) return { tone: "warning", value: "Overloaded" };
  return { tone: "good", value: "Healthy" };
}

export function HealthTag() {
  const { data, error, overdue } = useStatus();
  const links = useLinks();
  if (error) return <Tag tone="danger">Status unknown</Tag>;
  if (overdue) return <Tag tone="warning">Not responding</Tag>;
  if (!data) return null;
  const { tone, value } = clusterHealth(data);
  return (
    <Link to={links.page("/cluster")}>
      <Tag tone={tone}>{value}</Tag>
    </Link>
  );
}

/** Explains the conditions that affect every page. */
export function HealthBanner() {
  const { data: status, error, overdue } = useStatus();
  const isPaused = paused.useValue();
  const links = useLinks();
  if (isPaused)
    return (
      <Notice tone="info" title="Live updates are paused">
        This page may be out of date.
      </Notice>
    );
  if (reasonOf(error) === ErrorReason.NO_QUORUM) {
    return (
      <Notice tone="danger" title="No quorum">
        This node cannot check your token, or grant, release or revoke locks, until a majority of the members has
        elected a leader. Restart or reconnect the other members. To see which are missing, sign in with the admin
        token. {status && <OtherNodes status={status} />}
      </Notice>
    );
  }
  if (error) {
    return (
      <Notice tone="danger" title={reasonOf(error) ? describeError(error).title : "Cannot reach this node"}>
        The console keeps trying. {status && <OtherNodes status={status} />}
      </Notice>
    );
  }
  if (overdue) {
    return (
      <Notice tone="warning" title="This node is not responding">
        Anything shown here may be out of date. {status && <OtherNodes status={status} />}
      </Notice>
    );
  }
  if (status && !status.healthy) {
    const unreachable = status.members
      .filter((member) => !member.reachable)
      .map((member) => member.name || member.nodeId);
    return (
      <Notice tone="danger" title="No quorum">
        This node cannot grant, release or revoke locks until a majority of the members has elected a leader. Anything
        shown here may be out of date.
        {unreachable.length > 0 && ` Restart or reconnect ${unreachable.join(", ")}.`}
      </Notice>
    );
  }
  return (
    <>
      {status?.graceRemaining && (
        <Notice tone="warning" title={GRACE_TITLES[status.graceCause]}>
          It grants no locks for another {formatDuration(status.graceRemaining)}, so that earlier holders can time out.
        </Notice>
      )}
      {status?.memoryFull && (
        <Notice tone="danger" title="The leader is low on memory">
          It rejects new sessions, grants and waits.
        </Notice>
      )}
      {status && isOverloaded(status) && (
        <Notice tone="warning" title="The cluster is overloaded">
          It delays or refuses new sessions, acquires and reads, but not renewals or releases.{" "}
          <Link to={links.page("/doctor")}>See which principals cause the load</Link>.
        </Notice>
      )}
      {status && hasRollback(status) && (
        <Notice tone="danger" title="Data was reverted to an older copy">
          <Link to={links.page("/doctor")}>See the evidence</Link>. This is shown until an operator clears it.
        </Notice>
      )}
      {status?.insecure && (
        <Notice tone="warning" title="This node is not secured">
          It was started with --insecure, and lacks TLS or authentication.
        </Notice>
      )}
    </>
  );
}

function OtherNodes({ status }: { status: GetStatusResponse }) {
  const { pathname, search } = useLocation();
  return status.members
    .filter((member) => member.nodeId !== status.nodeId && /^https?:\/\//.test(member.clientUrl))
    .map((member) => (
      <span key={member.nodeId}>
        <a href={consoleUrl(member.clientUrl, pathname + search)}>Open this page on {member.name || member.nodeId}</a>.{" "}
      </span>
    ));
}
