package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store/s3store"
)

// backupIdleTimeout is added to --timeout for each part of a backup. The first has to wait for a snapshot.
const backupIdleTimeout = 2 * time.Minute

func newBackupCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup", Short: "Save, check and restore backups",
		Long: `Save, check and restore backups. Only 'save' contacts the cluster.

A location is either one backup file, or a store with the base backups and log archive that
'holdfast server --backup-url' writes:

  locks.hfb, s3://BUCKET/locks.hfb    a file; in S3, its name must end with .hfb
  /mnt/backups/, s3://BUCKET/PREFIX   a store

S3 credentials come from the usual AWS environment variables, files and roles. A URL accepts
?region=REGION, and &endpoint=URL for other S3 servers. See docs/guides/backup.md.`,
	}
	helpOnly(cmd)
	cmd.AddCommand(newBackupSaveCommand(a), newBackupListCommand(a), newBackupInspectCommand(a),
		newBackupVerifyCommand(a), newBackupRestoreCommand(a))
	return cmd
}

// withRepository opens the location in a command's only argument.
func withRepository(run func(context.Context, *backup.Repository) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, stop := cancelOnInterrupt(cmd.Context())
		defer stop()
		var repo *backup.Repository
		location, err := store.Parse(args[0])
		if err == nil {
			repo, err = backup.Open(ctx, location, s3store.Open)
		}
		if err != nil {
			return usageError("holdfast backup --help", "%v", err)
		}
		if err = run(ctx, repo); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		return nil
	}
}

func newBackupSaveCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "save FILE|URL", Short: "Take a backup of the running cluster", Args: cobra.ExactArgs(1),
		Long: `Take a consistent backup without interrupting the cluster, and write it to a new file or
into a store. It is compressed, and encrypted if the node is. The file appears only once its
checksums are verified, and an existing file is never replaced. Requires the admin action.`,
		Example: `  holdfast backup save locks.hfb
  holdfast backup save 's3://backups/before-upgrade.hfb?region=eu-west-1'`,
		RunE: withRepository(func(ctx context.Context, repo *backup.Repository) error {
			info, err := a.saveBackup(ctx, repo)
			if err != nil {
				return err
			}
			return a.printBackupInfo(info)
		}),
	}
}

// saveBackup applies --timeout to finding a node, but not to the transfer.
func (a *app) saveBackup(ctx context.Context, repo *backup.Repository) (backup.Info, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r := &backupStream{bar: a.newProgressBar("saving"), timeout: a.timeout + backupIdleTimeout, cancel: cancel}
	defer r.bar.clear()
	_, err := invoke(ctx, a, true, func(attempt context.Context, n *nodeClient) (_ struct{}, err error) {
		if _, err = n.cluster().AwaitLeader(attempt, &holdfastv1.AwaitLeaderRequest{}); err == nil {
			err = r.open(ctx, n.backups())
		}
		return struct{}{}, err
	})
	if err != nil {
		return backup.Info{}, a.explainSaveError(ctx, cmp.Or(context.Cause(ctx), err))
	}
	defer r.stream.Close()
	info, err := repo.Receive(ctx, r)
	if r.stream.Err() != nil {
		cause := asExitError(cmp.Or(context.Cause(ctx), r.stream.Err()))
		err = exitErrorf(cause.code, "nothing was saved; repeat the command", "the backup was interrupted: %s", cause.message)
	}
	cancel(nil) // otherwise Close would read the rest of the stream
	return info, err
}

// explainSaveError tells a node without a leader from an unreachable one. Neither responds to AwaitLeader.
func (a *app) explainSaveError(ctx context.Context, err error) error {
	if asExitError(err).hint != unreachableHint {
		return err
	}
	status, statusErr := callWithRetry(ctx, a, statusTimeout,
		func(ctx context.Context, n *nodeClient) (*holdfastv1.GetStatusResponse, error) {
			return n.cluster().GetStatus(ctx, &holdfastv1.GetStatusRequest{})
		})
	if statusErr == nil && !status.GetHealthy() || errorDetail(statusErr).GetReason() == holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM {
		return exitErrorf(exitUnavailable, "run holdfast cluster doctor; to preserve a node's state now, stop it and copy its data directory",
			"cannot take a backup, because the cluster has no quorum")
	}
	return err
}

// backupStream is an io.Reader for the response to SaveBackup.
type backupStream struct {
	stream  *connect.ServerStreamForClient[holdfastv1.SaveBackupResponse]
	rest    []byte
	bar     *progressBar
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

func (r *backupStream) startTimer() *time.Timer {
	return time.AfterFunc(r.timeout, func() {
		r.cancel(exitErrorf(exitUnavailable, "try another endpoint", "the node sent nothing for %v", r.timeout))
	})
}

// open returns once the first part has arrived.
func (r *backupStream) open(ctx context.Context, client holdfastv1connect.BackupServiceClient) (err error) {
	defer r.startTimer().Stop()
	if r.stream, err = client.SaveBackup(ctx, &holdfastv1.SaveBackupRequest{}); err != nil {
		return err
	}
	if _, err = r.Read(nil); err != nil {
		_ = r.stream.Close()
	}
	return err
}

func (r *backupStream) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		defer r.startTimer().Stop()
		if !r.stream.Receive() {
			return 0, cmp.Or(r.stream.Err(), io.EOF)
		}
		r.rest = r.stream.Msg().GetData()
		r.bar.set(r.stream.Msg().GetProgress())
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

func newBackupInspectCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "inspect FILE|URL", Short: "Describe a backup file and check its checksums", Args: cobra.ExactArgs(1),
		Long: `Show where and when a backup was taken and which key it needs, and check its checksums.
This needs no key. To check the content too, use 'holdfast backup verify'.`,
		Example: `  holdfast backup inspect locks.hfb`,
		RunE: withRepository(func(ctx context.Context, repo *backup.Repository) error {
			if !repo.IsFile() {
				return usageError("use holdfast backup list", "the location is a store, not a backup file")
			}
			info, err := repo.Inspect(ctx)
			if err != nil {
				return err
			}
			return a.printBackupInfo(info)
		}),
	}
}

func (a *app) printBackupInfo(info backup.Info) error {
	if a.format == outputJSON {
		info.Keyset = nil
		return json.NewEncoder(a.stdout).Encode(info)
	}
	t := newTable(a.stdout, "backup:", info.Location)
	t.row("cluster:", fmt.Sprintf("%s, epoch %d", info.ClusterID, info.Epoch))
	if info.Kind == backup.Segment {
		t.row("log from:", fmt.Sprint("index ", info.First))
	}
	t.row("up to:", backup.Point{Index: info.Index, Time: info.Time}.String())
	t.row("node:", fmt.Sprintf("%s, version %s", info.NodeID, info.ServerVersion))
	t.row("key:", cmp.Or(info.WrappingKey, "none (not encrypted)"))
	t.row("size:", formatStoredSize(info.Bytes)+", checksums correct")
	return t.flush()
}

func formatStoredSize(bytes int64) string {
	if bytes < 1<<20 {
		return fmt.Sprintf("%.1f KiB", float64(bytes)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
}

func newBackupListCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "list DIR|URL", Short: "List the backups in a store", Args: cobra.ExactArgs(1),
		Long: `List the base backups of each cluster and epoch in a store, and the ranges of the log that can
be restored. Only the names of objects are read. Exits with 1 if the store has no backup.`,
		Example: `  holdfast backup list s3://backups/holdfast`,
		RunE: withRepository(func(ctx context.Context, repo *backup.Repository) error {
			if repo.IsFile() {
				return usageError("for a file, use holdfast backup inspect", "the location is not a directory or a store")
			}
			timelines, err := repo.List(ctx)
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return json.NewEncoder(a.stdout).Encode(map[string]any{"incarnations": timelines})
			}
			for i, t := range timelines {
				if i > 0 {
					fmt.Fprintln(a.stdout)
				}
				err = errors.Join(err, a.printBackupTimeline(t))
			}
			return err
		}),
	}
}

func (a *app) printBackupTimeline(timeline backup.Timeline) error {
	fmt.Fprintf(a.stdout, "cluster %s, epoch %d: %s, %s of log\n", timeline.ClusterID, timeline.Epoch,
		pluralize(len(timeline.Bases), "base backup"), formatStoredSize(timeline.LogBytes))
	for _, w := range timeline.Windows {
		if w.To.Index > w.From.Index {
			fmt.Fprintf(a.stdout, "restorable from %v to %v\n", w.From, w.To)
		}
	}
	for _, gap := range timeline.Gaps {
		fmt.Fprintf(a.stdout, "gap: entries %d to %d are missing from the archive\n", gap.First, gap.Last)
	}
	t := newTable(a.stdout, "INDEX", "TAKEN", "SIZE", "FILE")
	for _, b := range timeline.Bases {
		t.row(fmt.Sprint(b.Index), backup.FormatTime(b.Time), formatStoredSize(b.Bytes), b.Key)
	}
	return t.flush()
}
