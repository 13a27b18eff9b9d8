package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/recoverycmd"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/awskms"
)

type recoverFlags struct {
	recovery.Options
	source                string
	before                uint64
	force, discardChanges bool
	graceSet              bool // --grace was given
	node                  *config.Config
}

func newRecoverCommand(env *cmdutil.Env) *cobra.Command {
	f := recoverFlags{Options: recovery.Options{Key: encryption.KeySource{OpenKMS: awskms.Open}}}
	cmd := &cobra.Command{
		Use: "recover {--dir DIR | --config FILE}", Short: "Rebuild a cluster that cannot continue from one stopped node", Args: cobra.NoArgs,
		Long: `Rebuild a cluster from the data directory of a surviving node. Use this only if a majority
of the voters cannot be brought back. All sessions end, and commands that the node did not
receive are lost. Fencing tokens continue above all earlier ones.

If every node stops because a log entry cannot be applied, --before-index discards that entry
and all later ones. Without --grace, the grace period then covers the locks that they may
have granted.

Stop every old node, and compare the survivors with --dry-run. Then recover exactly one: the
one with the highest term and, among those, the highest index. Start it with its usual flags,
and start the other nodes with empty data directories.

The command refuses if the cluster still has a quorum, even with --force. The new node checks
again when it starts. Only --replace-cluster overrides these checks.

The old files are kept in a subdirectory. See docs/guides/disaster-recovery.md.`,
		Example: `  holdfast cluster recover --dir /var/lib/holdfast --dry-run
  holdfast cluster recover --config /etc/holdfast/holdfast.yaml --grace 2m
  holdfast cluster recover --dir /var/lib/holdfast --before-index 4711`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if f.node, _, err = cmdutil.NodeConfig(cmd); err != nil {
				return err
			}
			f.source, f.Key.Location = f.node.Dir, f.node.Encryption.Key
			if f.source == "" {
				return exit.Errorf(exit.Usage, "name the data directory or the configuration file of a stopped node", "--dir is required without --config")
			}
			f.Replace, f.Dir = f.Dir == "", cmp.Or(f.Dir, f.source)
			f.graceSet = cmd.Flags().Changed("grace")
			return recoverCluster(cmd.Context(), env, f)
		},
	}
	flags := cmd.Flags()
	cmdutil.AddNodeConfigFlag(cmd, "its directory, key, peers and TLS files")
	flags.String("dir", "", "data directory of the surviving node")
	flags.StringVar(&f.Dir, "to", "", "write the new node to this empty `directory`, and leave --dir unchanged")
	flags.Func("before-index", "discard the log entry with this `index` and all later ones", recoverycmd.SetLogIndex(&f.before))
	flags.BoolVar(&f.discardChanges, "discard-changes", false, "let --before-index discard policy changes, token revocations and other administrative changes")
	recoverycmd.AddFlags(cmd, &f.Options)
	flags.BoolVar(&f.force, "force", false, "recover even if old nodes are listening, or the cluster has been recovered before")
	flags.String("encryption-key", "", "key file or awskms:// URI of an encrypted node (env: HOLDFAST_ENCRYPTION_KEY)")
	return cmd
}

func recoverCluster(ctx context.Context, env *cmdutil.Env, f recoverFlags) error {
	source, state, err := recovery.ReadDir(ctx, f.source, f.Key, f.before)
	if failed, ok := errors.AsType[*raftnode.EntryError](err); ok {
		return exit.Errorf(exit.Failed, fmt.Sprintf("nothing was changed; to discard this entry and all later ones, repeat the command with --before-index %d",
			failed.Index), "%v", err)
	}
	if err != nil {
		return err
	}
	surveyor, err := recoverycmd.NewSurveyor(f.node)
	if err != nil {
		return err
	}
	members, found := surveyor.ProbeOldMembers(ctx, state, f.node.Join)
	// With --to, the new node may be a rehearsal. If it is not, it yields to the quorum when it starts.
	quorumFlag, replace := "--replace-cluster", f.ReplaceCluster != ""
	if !f.Replace && !replace {
		quorumFlag = "--force"
	}
	grace, graceErr := source.Discarded.DefaultGrace()
	if !f.graceSet {
		f.Grace = grace
	}
	var warnings []string
	for _, check := range []struct {
		objection error
		flag      string
		overruled bool
	}{
		{recovery.CheckNoQuorum(state.Incarnation.ClusterID, found), quorumFlag, replace || !f.Replace && f.force},
		{recovery.CheckClusterLost(f.source, members), "--force", replace || f.force},
		{source.Discarded.CheckChanges(), "--discard-changes", f.discardChanges},
		{graceErr, "--grace", f.graceSet},
	} {
		if check.objection == nil {
			continue
		}
		if !check.overruled && !f.DryRun {
			return check.objection
		}
		warnings = append(warnings, fmt.Sprintf("This recovery requires %s, because %v.", check.flag, check.objection))
	}
	f.Name = raftnode.Member{ID: state.NodeID}.Name()
	report, err := recovery.Run(ctx, source, f.Options)
	if err != nil {
		return err
	}
	report.Warnings = append(report.Warnings, warnings...)
	if env.Format == output.JSON {
		described := map[string]any{
			"nodeId": state.NodeID, "epoch": report.PreviousEpoch, "term": state.Term, "index": state.Index,
			"time": state.Appended.UTC(), "members": members,
		}
		if d := source.Discarded; d != nil {
			described["discarded"] = map[string]any{
				"firstIndex": d.First, "lastIndex": d.Last, "commands": d.Commands.Lines(), "changes": d.Changes.Lines(), "unreadable": d.Unreadable,
			}
		}
		return recoverycmd.PrintReportJSON(env, f.Options, report, described)
	}
	printSurvivor(env, state, members)
	printDiscarded(env, source.Discarded)
	recoverycmd.PrintReport(env, f.Options, report)
	return nil
}

func printDiscarded(env *cmdutil.Env, d *recovery.Discarded) {
	if d == nil {
		return
	}
	fmt.Fprintf(env.Stdout, "discarded:    entries %d to %d\n", d.First, d.Last)
	for _, line := range d.Commands.Lines() {
		fmt.Fprintf(env.Stdout, "              %s\n", line)
	}
	for _, line := range d.Changes.Lines() {
		fmt.Fprintf(env.Stdout, "lost change:  %s\n", line)
	}
}

func printSurvivor(env *cmdutil.Env, state *raftnode.StoredState, members []recovery.OldMember) {
	w, written := env.Stdout, ""
	if !state.Appended.IsZero() {
		written = fmt.Sprintf(", written %s (%s ago)", state.Appended.UTC().Format(time.RFC3339), time.Since(state.Appended).Round(time.Second))
	}
	fmt.Fprintf(w, "source:       node %s of cluster %s, epoch %d\n", state.NodeID, state.Incarnation.ClusterID, state.Incarnation.Epoch)
	fmt.Fprintf(w, "last entry:   term %d, index %d%s\n", state.Term, state.Index, written)
	for _, m := range members {
		if m.Address == "" {
			fmt.Fprintf(w, "old member:   %s (%s), not started since an earlier recovery, or replaced by another node\n", m.NodeID, m.Role)
			continue
		}
		status := "not reachable"
		if m.Empty {
			status = "running without data"
		} else if m.Listening {
			status = "STILL LISTENING"
		}
		fmt.Fprintf(w, "old member:   %s (%s) at %s, %s\n", m.NodeID, m.Role, m.Address, status)
	}
	fmt.Fprintf(w, "may be lost:  grants, policy changes and token revocations that the others committed after index %d\n", state.Index)
}
