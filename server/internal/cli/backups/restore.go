package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/recoverycmd"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/awskms"
	"github.com/holdfast-dev/holdfast/server/internal/serve/rehearsal"
)

// addLoadFlags adds the flags that select a state in a backup.
func addLoadFlags(cmd *cobra.Command, o *backup.LoadOptions) {
	flags := cmd.Flags()
	flags.StringVar(&o.ClusterID, "cluster", "", "accept only a backup of the cluster with this `ID`")
	flags.Func("from-epoch", "accept only a backup of this `epoch`", func(s string) error {
		epoch, err := parse.Uint(s, 32)
		o.Epoch = new(uint32(epoch))
		if err != nil {
			return errors.New("must be an epoch that holdfast backup list shows")
		}
		return nil
	})
	flags.BoolVar(&o.Latest, "latest", false, "if the store has several epochs, use the one with the most recent base backup")
	flags.Func("to-index", "stop after this log `index` (default: the end of the archive)", recoverycmd.SetLogIndex(&o.ToIndex))
	flags.Func("to-time", "stop at this `time`, such as 03:12, 2027-01-02T03:12:00Z or \"10m ago\"", func(s string) (err error) {
		o.ToTime, _, err = cmdutil.ParseTime(s, time.Now())
		return err
	})
	flags.Func("base-index", "ignore base backups after this `index`, for example a damaged one", recoverycmd.SetLogIndex(&o.BaseIndex))
	flags.String("encryption-key", "", "key file or awskms:// URI of an encrypted cluster (env: HOLDFAST_ENCRYPTION_KEY)")
	flags.BoolVar(&o.AllowUnencrypted, "allow-unencrypted", false, "accept an unencrypted backup although --encryption-key is set")
	cmd.MarkFlagsMutuallyExclusive("to-index", "to-time")
	cmd.MarkFlagsMutuallyExclusive("from-epoch", "latest")
}

// loadBackup sets o.Key, and loads the selected state.
func loadBackup(ctx context.Context, env *cmdutil.Env, repo *backup.Repository, node nodeConfig, o *backup.LoadOptions) (*backup.State, error) {
	o.Key = encryption.KeySource{Location: node.Encryption.Key, OpenKMS: awskms.Open}
	bar := env.NewProgressBar("reading")
	defer bar.Clear()
	o.Progress = bar.Set
	return repo.Load(ctx, *o)
}

// backupSummary is the output of `backup verify`.
type backupSummary struct {
	backup.Incarnation
	backup.Point
	Base      string `json:"base"`
	Entries   uint64 `json:"entries"`
	Sessions  int    `json:"sessions"`
	Grants    int    `json:"grants"`
	Waiting   int    `json:"waiting"`
	StateHash string `json:"stateHash"`
	Rehearsed bool   `json:"rehearsed"`
}

func summarizeBackup(state *backup.State) backupSummary {
	status := state.Table.Status()
	return backupSummary{
		Incarnation: state.Base.Incarnation, Point: state.Point, Base: state.Base.Location, Entries: state.Index - state.Base.Index,
		Sessions: status.Sessions, Grants: status.Grants, Waiting: status.Waiting, StateHash: fmt.Sprintf("%016x", state.Table.Hash()),
	}
}

func printBackupSummary(env *cmdutil.Env, s backupSummary) error {
	if env.Format == output.JSON {
		return env.PrintJSON(s)
	}
	t := output.NewTable(env.Stdout, "backup:", s.Base)
	t.Row("cluster:", fmt.Sprintf("%s, epoch %d", s.ClusterID, s.Epoch))
	t.Row("up to:", fmt.Sprintf("%v; archived entries applied: %d", s.Point, s.Entries))
	t.Row("state:", fmt.Sprintf("%s, %s, %d waiting, hash %s", output.Pluralize(s.Sessions, "session"), output.Pluralize(s.Grants, "grant"),
		s.Waiting, s.StateHash))
	if s.Rehearsed {
		t.Row("result:", "valid; a node was restored from it and became leader")
	} else {
		t.Row("result:", "valid")
	}
	return t.Flush()
}

func newBackupVerifyCommand(env *cmdutil.Env) *cobra.Command {
	var load backup.LoadOptions
	var maxAge time.Duration
	var rehearse bool
	var target recovery.Options
	cmd := &cobra.Command{
		Use: "verify [FILE|URL]", Short: "Check that a backup can be restored", Args: cobra.MaximumNArgs(1),
		Long: `Decrypt a backup, rebuild its state, and check the state's hash and invariants. For a store,
this reads the newest base backup and the log archived since. With --rehearse, the state is
also restored under $TMPDIR, started as a node on loopback ports, and deleted. That includes
a restore's checks of the clock and the epoch.

The command needs only read access, does not contact the cluster, and exits with 1 if a
check fails.`,
		Example: `  holdfast backup verify locks.hfb
  holdfast backup verify s3://backups/holdfast --latest --max-age 2h --rehearse`,
		RunE: withNode(func(ctx context.Context, repo *backup.Repository, node nodeConfig) error {
			if maxAge < 0 {
				return exit.Usagef("use 0 to accept any age", "--max-age %s: must not be negative", maxAge)
			}
			state, err := loadBackup(ctx, env, repo, node, &load)
			if err != nil {
				return err
			}
			if err := checkBackupState(state, maxAge); err != nil {
				return err
			}
			summary := summarizeBackup(state)
			summary.Rehearsed = rehearse
			if rehearse {
				target.Key = load.Key
				if err := rehearsal.Run(ctx, repo, state, target); err != nil {
					return fmt.Errorf("the rehearsal failed: %w", err)
				}
			}
			return printBackupSummary(env, summary)
		}),
	}
	addLoadFlags(cmd, &load)
	cmdutil.AddNodeConfigFlag(cmd, "the store and the key")
	cmd.Flags().DurationVar(&maxAge, "max-age", 0, "fail if the state is older than this; allow for --backup-interval on an idle cluster")
	cmd.Flags().BoolVar(&rehearse, "rehearse", false, "also restore to a temporary directory and start a node on it")
	recoverycmd.AddEpochFlags(cmd, &target)
	return cmd
}

func checkBackupState(state *backup.State, maxAge time.Duration) error {
	if maxAge > 0 {
		if err := state.CheckAge(maxAge); err != nil {
			return err
		}
	}
	if err := invariant.Check(state.Table); err != nil {
		return fmt.Errorf("the state at %v is inconsistent: %w", state.Point, err)
	}
	return nil
}

func newBackupRestoreCommand(env *cmdutil.Env) *cobra.Command {
	var load backup.LoadOptions
	var target recovery.Options
	cmd := &cobra.Command{
		Use: "restore [FILE|URL] {--dir DIR | --config FILE}", Short: "Create the first node of a new cluster from a backup", Args: cobra.MaximumNArgs(1),
		Long: `Write a backup to the empty data directory DIR. From a store, the archived log is applied up
to its end, --to-index or --to-time. Restore one node only: start it with its usual flags,
and let the others join it with empty directories. Stop the old cluster first.

If only a minority of the nodes is lost, do not restore: start them with empty directories.
The restored node does not serve while the old cluster has a quorum, unless you pass
--replace-cluster. A rehearsal at other addresses needs no flag.

The policy, quotas and API tokens come back. All sessions end, and fencing tokens continue
above every earlier one. Nothing is granted during --grace, and names that were held stay
blocked until their leases would have ended. See docs/guides/backup.md.`,
		Example: `  holdfast backup restore locks.hfb --dir /var/lib/holdfast
  holdfast backup restore s3://backups/holdfast --to-time 03:12 --dir /var/lib/holdfast
  holdfast backup restore --config /etc/holdfast/holdfast.yaml`,
		RunE: withNode(func(ctx context.Context, repo *backup.Repository, node nodeConfig) error {
			target.Dir, target.Name = node.Dir, node.Name
			if target.Dir == "" {
				return exit.Usagef("name an empty data directory, or the node's configuration file", "--dir is required without --config")
			}
			if err := config.CheckNodeName(target.Name); err != nil {
				return err
			}
			if err := recovery.CheckTarget(target.Dir); err != nil && !target.Replace {
				return err
			}
			state, err := loadBackup(ctx, env, repo, node, &load)
			if err != nil {
				return err
			}
			target.Key = load.Key
			warnings, err := checkOldCluster(ctx, repo, state, node, target)
			if err != nil {
				return err
			}
			report, err := repo.Restore(ctx, state, target)
			if err != nil {
				return err
			}
			report.Warnings = append(report.Warnings, warnings...)
			return printRestore(env, state, target, report)
		}),
	}
	addLoadFlags(cmd, &load)
	cmdutil.AddNodeConfigFlag(cmd, "its directory, name, store, key, peers and TLS files")
	cmd.Flags().String("dir", "", "empty data directory of the new node")
	cmd.Flags().String("name", "", "name of the new node (env: HOLDFAST_NODE_NAME)")
	cmd.Flags().BoolVar(&target.Replace, "move-aside", false, "accept the --dir of a stopped node, and move its files to a subdirectory once the backup is restored")
	recoverycmd.AddFlags(cmd, &target)
	return cmd
}

// maxProbedVoters limits the addresses that a backup's header can make a restore dial.
const maxProbedVoters = 16

// checkOldCluster refuses a restore whose node would take the place of a member of a running cluster (HF-23.9).
// It only warns if the restore may be a rehearsal, because the node checks again when it starts.
func checkOldCluster(ctx context.Context, repo *backup.Repository, state *backup.State, node nodeConfig, target recovery.Options,
) (warnings []string, err error) {
	surveyor, err := recoverycmd.NewSurveyor(node.Config)
	if err != nil {
		return nil, err
	}
	voters := state.Base.Voters[:min(len(state.Base.Voters), maxProbedVoters)]
	found := surveyor.Survey(ctx, slices.Concat(voters, node.Join))
	objection := recovery.CheckNoQuorum(state.Base.ClusterID, found)
	// Without the node's addresses, a missing voter is the sign that the operator means to replace it.
	isMember := slices.ContainsFunc(found, func(s recovery.Sighting) bool { return s.Empty || !s.In(state.Base.ClusterID) })
	if node.hasFile { // a rehearsal shares no address, peer or store with the cluster
		isMember = slices.Contains(voters, cmp.Or(node.Peer.Advertise, node.Peer.Listen)) || repo.IsAt(node.Backup.URL) ||
			slices.ContainsFunc(found, func(s recovery.Sighting) bool {
				return s.In(state.Base.ClusterID) && slices.Contains(node.Join, s.Address)
			})
	}
	unasked := slices.IndexFunc(found, func(s recovery.Sighting) bool { return s.Err != nil && s.Listening() })
	switch {
	case objection == nil && unasked < 0:
		return nil, nil
	case objection == nil:
		return []string{fmt.Sprintf("A node is listening at %s, and could not be asked whether the cluster still has a quorum. "+
			"With TLS, that requires --config.", output.Printable(found[unasked].Address))}, nil
	case target.ReplaceCluster == "" && !isMember:
		return []string{fmt.Sprintf("The restored node can only be a rehearsal, at other addresses and without the cluster's --join and --backup-url, "+
			"because %v.", objection)}, nil
	case target.ReplaceCluster == "" && !target.DryRun:
		return nil, objection
	}
	return []string{fmt.Sprintf("This restore requires --replace-cluster, because %v.", objection)}, nil
}

func printRestore(env *cmdutil.Env, state *backup.State, target recovery.Options, report *recovery.Report) error {
	if env.Format == output.JSON {
		return recoverycmd.PrintReportJSON(env, target, report, map[string]any{
			"base": state.Base.Location, "epoch": state.Base.Epoch, "index": state.Index, "time": state.Time,
		})
	}
	fmt.Fprintf(env.Stdout, "source:       %s\n", output.Printable(state.Base.Location))
	fmt.Fprintf(env.Stdout, "cluster:      %s, epoch %d\n", state.Base.ClusterID, state.Base.Epoch)
	fmt.Fprintf(env.Stdout, "last entry:   %v, %s ago\n", state.Point, time.Since(state.Time).Round(time.Second))
	recoverycmd.PrintReport(env, target, report)
	return nil
}
