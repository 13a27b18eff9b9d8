import type { BackupStatus, GetStatusResponse } from "@gen/cluster_pb";
import { useAllowed, useIdentity } from "@/api/access";
import { Footnote, Panel, Properties, Tag } from "@/components/layout";
import { Empty } from "@/components/states";
import { formatBytes, formatCount, formatDuration, millis } from "@/lib/format";
import { DownloadBackup } from "./DownloadBackup";

// The threshold of the alert HoldfastBackupArchiveLagging.
const MAX_ARCHIVE_LAG_MS = 120_000;

export function Backups({ status }: { status: GetStatusResponse }) {
  const { backup } = status;
  const allowed = useAllowed("admin");
  const known = useIdentity().data !== undefined;
  return (
    <Panel title="Backups" actions={allowed && <DownloadBackup status={status} />}>
      {backup?.store ? (
        <Properties
          items={{
            State: <State backup={backup} />,
            Error: backup.error,
            Store: <span className="mono">{backup.store}</span>,
            Schedule: `Every ${formatDuration(backup.interval)}`,
            "Last base backup":
              backup.lastBackupAge &&
              `${formatDuration(backup.lastBackupAge)} ago, ${formatBytes(backup.lastBackupBytes)}`,
            "Archived index": formatCount(backup.archivedIndex),
            "Archive lag": backup.archiveLag ? formatDuration(backup.archiveLag) : "Log archiving is off",
          }}
        />
      ) : (
        <NoSchedule status={status} />
      )}
      {known && !allowed && <Footnote>Taking a backup requires the admin action.</Footnote>}
    </Panel>
  );
}

function NoSchedule({ status }: { status: GetStatusResponse }) {
  if (status.redacted) return <Empty title="The state of the backups requires the monitor action" />;
  if (!status.backup) return <Empty title="The state of the backups is unknown">Only the leader can report it.</Empty>;
  return <Empty title="Scheduled backups are off">To turn them on, restart every node with --backup-url.</Empty>;
}

function State({ backup }: { backup: BackupStatus }) {
  if (backup.error) return <Tag tone="danger">Failing</Tag>;
  if (!backup.lastBackupAge) return <Tag>No backup yet</Tag>;
  const overdue = millis(backup.lastBackupAge) > 2 * millis(backup.interval);
  if (overdue || millis(backup.archiveLag) > MAX_ARCHIVE_LAG_MS) return <Tag tone="danger">Behind</Tag>;
  return <Tag tone="good">Up to date</Tag>;
}
