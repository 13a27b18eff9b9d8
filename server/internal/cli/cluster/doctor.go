package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
)

// leaderStatusTimeout allows for a leader that waits 500 ms for an unresponsive member.
const leaderStatusTimeout = 2 * time.Second

func newDoctorCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "doctor", Short: "Find problems in the cluster and suggest remedies", Args: cobra.NoArgs,
		Long: `Check the quorum, new connections between all members, zones, replication lag, versions, clocks,
disks, memory, load, quotas, certificates, API tokens, the policy, encryption keys, rollbacks,
backups, standbys and sharding, and say what will run out at its current rate. One endpoint is enough
to examine all members. The command writes only a probe to the backup store, works without a quorum,
and requires the monitor action.

Exits with 0 if it finds at most notes, with 1 if it finds a problem or cannot evaluate a check,
and with 69 if the cluster cannot commit writes.`,
		Example: `  holdfast cluster doctor
  holdfast cluster doctor --output json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runDoctor(cmd.Context(), env) },
	}
}

func runDoctor(ctx context.Context, env *cmdutil.Env) error {
	node, status, err := findLeader(ctx, env)
	if err != nil {
		return err
	}
	if status.GetRedacted() {
		return exit.Errorf(exit.Denied, "ask an administrator for a role with that action", "cluster doctor requires the monitor action")
	}
	diagnosis, err := cmdutil.CallWithin(ctx, env, env.Timeout, holdfast.CallOptions{Idempotent: true, Only: &node.Node},
		cmdutil.Bind((*cmdutil.Node).Diagnose, &holdfastv1.DiagnoseRequest{}))
	if err != nil {
		return err
	}
	report := doctor.FromProto(diagnosis)
	if err := printDoctorReport(env, diagnosis.GetCluster().GetClusterId(), report); err != nil {
		return err
	}
	if err := env.CheckOneCluster(ctx, cmdutil.ProbeTimeout); err != nil {
		return err
	}
	switch {
	case !diagnosis.GetHealthy():
		return exit.With(exit.Unavailable)
	case report.Problems() > 0:
		return exit.With(exit.Failed)
	}
	return nil
}

// findLeader returns the leader and its status if it is among the endpoints, and otherwise any node that
// responds. A partitioned follower would blame all the others.
func findLeader(ctx context.Context, env *cmdutil.Env) (node *cmdutil.Node, status *holdfastv1.GetStatusResponse, err error) {
	status, err = cmdutil.InvokeFunc(ctx, env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.GetStatusResponse, error) {
		node = n
		return n.GetStatus(ctx, &holdfastv1.GetStatusRequest{})
	})
	if err != nil || status.GetLeaderId() == status.GetNodeId() {
		return node, status, err
	}
	nodes, err := env.Nodes()
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, leaderStatusTimeout)
	defer cancel()
	var first sync.Once
	parallel.Each(nodes, func(n *cmdutil.Node) {
		if other, err := n.GetStatus(ctx, &holdfastv1.GetStatusRequest{}); err == nil && other.GetLeaderId() == other.GetNodeId() {
			first.Do(func() { node, status = n, other })
			cancel()
		}
	})
	return node, status, nil
}

func printDoctorReport(env *cmdutil.Env, clusterID string, report doctor.Report) error {
	if env.Format == output.JSON {
		return env.PrintJSON(report)
	}
	fmt.Fprintf(env.Stdout, "cluster %s, as seen by %s\n\n", clusterID, report.NodeID)
	for _, f := range mergeChecks(report.Findings) {
		fmt.Fprintf(env.Stdout, "%-9s %s: %s\n%9s fix: %s\n", f.Severity, f.Check, output.Printable(f.Problem), "", output.Printable(f.Remedy))
	}
	if len(report.Passed) > 0 {
		fmt.Fprintf(env.Stdout, "%-9s %s\n", "ok", strings.Join(report.Passed, ", "))
	}
	return nil
}

// mergeChecks combines the findings that differ only in their check, such as those about an unreachable member.
func mergeChecks(findings []doctor.Finding) (merged []doctor.Finding) {
	for _, f := range findings {
		if i := slices.IndexFunc(merged, func(m doctor.Finding) bool { m.Check = f.Check; return m == f }); i >= 0 {
			merged[i].Check += ", " + f.Check
		} else {
			merged = append(merged, f)
		}
	}
	return merged
}
