// Package recoverycmd provides the flags and the report that the commands which start a new epoch share:
// `backup restore`, `cluster recover` and `standby promote`.
package recoverycmd

import (
	"errors"
	"fmt"
	"net"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

// SetLogIndex returns the parser of a flag that takes a log index.
func SetLogIndex(to *uint64) func(string) error {
	return func(s string) (err error) {
		if *to, err = parse.Uint(s, 63); err != nil || *to == 0 {
			return errors.New("must be a log index of at least 1")
		}
		return nil
	}
}

// AllowFutureEpochUsage is the help of --allow-future-epoch.
const AllowFutureEpochUsage = "accept an --epoch that is ahead of the clock"

// AddFlags adds the flags that `cluster recover` and `backup restore` share.
func AddFlags(cmd *cobra.Command, f *recovery.Options) {
	flags := cmd.Flags()
	flags.BoolVar(&f.DryRun, "dry-run", false, "report what would be lost, and write nothing")
	flags.DurationVar(&f.Grace, "grace", recovery.DefaultGrace, "time without grants; use the longest session TTL plus lock delay")
	AddEpochFlags(cmd, f)
	flags.StringVar(&f.ReplaceCluster, "replace-cluster", "",
		"let the new node stop the cluster with this `ID` even if it has a quorum, which ends all of its locks")
}

// AddEpochFlags adds the flags that choose the epoch.
func AddEpochFlags(cmd *cobra.Command, f *recovery.Options) {
	cmd.Flags().Uint32Var(&f.Epoch, "epoch", 0, "lowest epoch to use (default: seconds since 2026-01-01 UTC)")
	cmd.Flags().BoolVar(&f.AllowFutureEpoch, "allow-future-epoch", false, AllowFutureEpochUsage)
}

// NewSurveyor returns a Surveyor that authenticates as the node with the given settings.
func NewSurveyor(node *config.Config) (recovery.Surveyor, error) {
	_, peerTLS, err := node.TLS.Open()
	return recovery.Surveyor{Prober: peerport.NewProber(peerTLS), LookupHost: net.DefaultResolver.LookupHost}, err
}

// PrintReportJSON prints the report of a recovery as JSON, with a description of its source.
func PrintReportJSON(env *cmdutil.Env, f recovery.Options, report *recovery.Report, source map[string]any) error {
	return env.PrintJSON(map[string]any{
		"dryRun": f.DryRun, "clusterId": report.ClusterID, "epoch": report.Epoch, "firstToken": fmt.Sprint(report.FirstToken),
		"nodeId": report.NodeID, "movedTo": report.MovedTo, "sessions": report.Sessions, "grants": report.Grants, "waiters": report.Waiters,
		"graceSeconds": report.Grace.Seconds(), "blocked": report.Blocked, "blockedSeconds": report.BlockedFor.Seconds(),
		"warnings": append([]string{}, report.Warnings...),
		"source":   source,
	})
}

// PrintReport prints the report of a recovery as text. The caller describes the source first.
func PrintReport(env *cmdutil.Env, f recovery.Options, r *recovery.Report) {
	w := env.Stdout
	fmt.Fprintf(w, "ended:        %d sessions, %d grants, %d waiting\n", r.Sessions, r.Grants, r.Waiters)
	fmt.Fprintf(w, "new epoch:    %d, with fencing tokens from %d\n", r.Epoch, r.FirstToken)
	fmt.Fprintf(w, "grace period: %s without grants after the node starts\n", r.Grace)
	if r.Blocked > 0 {
		fmt.Fprintf(w, "blocked:      the names of %d grants and waits, for up to %s\n", r.Blocked, r.BlockedFor)
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(w, "warning:      %s\n", warning)
	}
	if f.DryRun {
		fmt.Fprintln(w, "\nThis was a dry run. Nothing was changed.")
		return
	}
	if r.MovedTo != "" {
		fmt.Fprintf(w, "old files:    %s\n", r.MovedTo)
	}
	fmt.Fprintf(w, "\n%s now belongs to node %s, the only voter.\n", f.Dir, r.NodeID)
	fmt.Fprintln(w, "Start it with its usual flags, and start the other nodes with empty data directories and --join.")
}
