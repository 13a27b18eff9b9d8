package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store/blobstore"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// backupIdleTimeout is added to --timeout for each part of a backup. The first has to wait for a snapshot.
const backupIdleTimeout = 2 * time.Minute

// statusTimeout covers a new connection and the node's poll of its unreachable members.
const statusTimeout = 3 * time.Second

func newBackupCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use: "backup", Short: "Save, check and restore backups",
		Long: `Save, check and restore backups. Only 'save' needs a running cluster.

A location is either one backup file, or a store with the base backups and log archive that
'holdfast server --backup-url' writes:

  locks.hfb, s3://BUCKET/locks.hfb    a file; in a bucket, its name must end with .hfb
  /mnt/backups/, s3://BUCKET/PREFIX   a store

An s3:// URL accepts ?region=REGION, and &endpoint=URL for other S3 servers. Google Cloud Storage
is gs://BUCKET/PREFIX, and Azure is azblob://CONTAINER/PREFIX?storage_account=NAME. Credentials come
from the cloud's usual environment variables, files and roles. See docs/guides/backup.md.`,
	}, newBackupSaveCommand(env), newBackupListCommand(env), newBackupInspectCommand(env),
		newBackupVerifyCommand(env), newBackupRestoreCommand(env))
}

// withNode is like withRepository for a command with --config. The location defaults to the node's backup.url.
func withNode(run func(context.Context, *backup.Repository, nodeConfig) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		settings, hasFile, err := cmdutil.NodeConfig(cmd)
		if err != nil {
			return err
		}
		if len(args) == 0 && settings.Backup.URL == "" {
			return exit.Usagef("name a backup file or store, or a --config that sets backup.url", "the location of the backup is missing")
		}
		return withRepository(func(ctx context.Context, repo *backup.Repository) error {
			return run(ctx, repo, nodeConfig{settings, hasFile})
		})(cmd, append(args, settings.Backup.URL))
	}
}

// nodeConfig is the result of cmdutil.NodeConfig.
type nodeConfig struct {
	*config.Config
	hasFile bool
}

// withRepository opens the location in a command's first argument.
func withRepository(run func(context.Context, *backup.Repository) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, stop := cmdutil.CancelOnInterrupt(cmd.Context())
		defer stop()
		var repo *backup.Repository
		location, err := store.Parse(args[0])
		if err == nil {
			repo, err = backup.Open(ctx, location, blobstore.Open)
		}
		if err != nil {
			return exit.Usagef("holdfast backup --help", "%v", err)
		}
		if err = run(ctx, repo); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		return nil
	}
}

func newBackupSaveCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "save FILE|URL", Short: "Take a backup of the running cluster", Args: cobra.ExactArgs(1),
		Long: `Take a consistent backup without interrupting the cluster, and write it to a new file or
into a store. It is compressed, and encrypted if the node is. The file appears only once its
checksums are verified, and an existing file is never replaced. Requires the admin action.`,
		Example: `  holdfast backup save locks.hfb
  holdfast backup save 's3://backups/before-upgrade.hfb?region=eu-west-1'`,
		RunE: withRepository(func(ctx context.Context, repo *backup.Repository) error {
			info, err := saveBackup(ctx, env, repo)
			if err != nil {
				return err
			}
			return printBackupInfo(env, info)
		}),
	}
}

// saveBackup applies --timeout to finding a node, but not to the transfer.
func saveBackup(ctx context.Context, env *cmdutil.Env, repo *backup.Repository) (backup.Info, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r := &backupStream{bar: env.NewProgressBar("saving"), timeout: env.Timeout + backupIdleTimeout, cancel: cancel}
	defer r.bar.Clear()
	_, err := cmdutil.InvokeFunc(ctx, env, true, func(attempt context.Context, n *cmdutil.Node) (_ struct{}, err error) {
		if _, err = n.AwaitLeader(attempt, &holdfastv1.AwaitLeaderRequest{}); err == nil {
			err = r.open(ctx, n)
		}
		return struct{}{}, err
	})
	if err != nil {
		return backup.Info{}, explainSaveError(ctx, env, cmp.Or(context.Cause(ctx), err))
	}
	defer r.stream.Close()
	info, err := repo.Receive(ctx, r)
	if r.err != nil {
		cause := exit.From(cmp.Or(context.Cause(ctx), r.err))
		err = exit.Errorf(cause.Code, "nothing was saved; repeat the command", "the backup was interrupted: %s", cause.Message)
	}
	return info, err
}

// explainSaveError tells a node without a leader from an unreachable one. Neither responds to AwaitLeader.
func explainSaveError(ctx context.Context, env *cmdutil.Env, err error) error {
	if exit.From(err).Hint != exit.UnreachableHint {
		return err
	}
	status, statusErr := cmdutil.CallWithRetry(ctx, env, statusTimeout,
		cmdutil.Bind((*cmdutil.Node).GetStatus, &holdfastv1.GetStatusRequest{}))
	if statusErr == nil && !status.GetHealthy() || apierror.Detail(statusErr).GetReason() == holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM {
		return exit.Errorf(exit.Unavailable, "run holdfast cluster doctor; to preserve a node's state now, stop it and copy its data directory",
			"cannot take a backup, because the cluster has no quorum")
	}
	return err
}

// backupStream is an io.Reader for the response to SaveBackup.
type backupStream struct {
	stream  holdfastv1connect.BackupServiceSaveBackupClientStream
	rest    []byte
	err     error // why the stream broke; nil after its regular end
	bar     *output.ProgressBar
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

func (r *backupStream) startTimer() *time.Timer {
	return time.AfterFunc(r.timeout, func() {
		r.cancel(exit.Errorf(exit.Unavailable, "try another endpoint", "the node sent nothing for %v", r.timeout))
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
		part, err := r.stream.Receive()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				r.err = err
			}
			return 0, err
		}
		r.rest = part.GetData()
		r.bar.Set(part.GetProgress())
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

func newBackupInspectCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "inspect FILE|URL", Short: "Describe a backup file and check its checksums", Args: cobra.ExactArgs(1),
		Long: `Show where and when a backup was taken and which key it needs, and check its checksums.
This needs no key. To check the content too, use 'holdfast backup verify'.`,
		Example: `  holdfast backup inspect locks.hfb`,
		RunE: withRepository(func(ctx context.Context, repo *backup.Repository) error {
			if !repo.IsFile() {
				return exit.Usagef("use holdfast backup list", "the location is a store, not a backup file")
			}
			info, err := repo.Inspect(ctx)
			if err != nil {
				return err
			}
			return printBackupInfo(env, info)
		}),
	}
}

func printBackupInfo(env *cmdutil.Env, info backup.Info) error {
	if env.Format == output.JSON {
		info.Keyset = nil
		return env.PrintJSON(info)
	}
	t := output.NewTable(env.Stdout, "backup:", info.Location)
	t.Row("cluster:", fmt.Sprintf("%s, epoch %d", info.ClusterID, info.Epoch))
	if info.Kind == backup.Segment {
		t.Row("log from:", fmt.Sprint("index ", info.First))
	}
	t.Row("up to:", backup.Point{Index: info.Index, Time: info.Time}.String())
	t.Row("node:", fmt.Sprintf("%s, version %s", info.NodeID, info.ServerVersion))
	t.Row("key:", cmp.Or(info.WrappingKey, "none (not encrypted)"))
	t.Row("size:", formatStoredSize(info.Bytes)+", checksums correct")
	return t.Flush()
}

func formatStoredSize(bytes int64) string {
	if bytes < 1<<20 {
		return fmt.Sprintf("%.1f KiB", float64(bytes)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
}

func newBackupListCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list [DIR|URL]", Short: "List the backups in a store", Args: cobra.MaximumNArgs(1),
		Long: `List the base backups of each cluster and epoch in a store, and the ranges of the log that can
be restored. Only the names of objects are read. Exits with 1 if the store has no backup.`,
		Example: `  holdfast backup list s3://backups/holdfast`,
		RunE: withNode(func(ctx context.Context, repo *backup.Repository, _ nodeConfig) error {
			if repo.IsFile() {
				return exit.Usagef("for a file, use holdfast backup inspect", "the location is not a directory or a store")
			}
			timelines, err := repo.List(ctx)
			if err != nil {
				return err
			}
			if env.Format == output.JSON {
				return env.PrintJSON(map[string]any{"incarnations": timelines})
			}
			for i, t := range timelines {
				if i > 0 {
					fmt.Fprintln(env.Stdout)
				}
				err = errors.Join(err, printBackupTimeline(env, t))
			}
			return err
		}),
	}
	cmdutil.AddNodeConfigFlag(cmd, "the store")
	return cmd
}

func printBackupTimeline(env *cmdutil.Env, timeline backup.Timeline) error {
	fmt.Fprintf(env.Stdout, "cluster %s, epoch %d: %s, %s of log\n", timeline.ClusterID, timeline.Epoch,
		output.Pluralize(len(timeline.Bases), "base backup"), formatStoredSize(timeline.LogBytes))
	for _, w := range timeline.Windows {
		if w.To.Index > w.From.Index {
			fmt.Fprintf(env.Stdout, "restorable from %v to %v\n", w.From, w.To)
		}
	}
	for _, gap := range timeline.Gaps {
		fmt.Fprintf(env.Stdout, "gap: entries %d to %d are missing from the archive\n", gap.First, gap.Last)
	}
	t := output.NewTable(env.Stdout, "INDEX", "TAKEN", "SIZE", "FILE")
	for _, b := range timeline.Bases {
		t.Row(fmt.Sprint(b.Index), backup.FormatTime(b.Time), formatStoredSize(b.Bytes), b.Key)
	}
	return t.Flush()
}
