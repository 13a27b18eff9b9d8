package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
)

// leaderStatusTimeout allows for a leader that waits 500 ms for an unresponsive member.
const leaderStatusTimeout = 2 * time.Second

func newDoctorCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "doctor", Short: "Find problems in the cluster and suggest remedies", Args: cobra.NoArgs,
		Long: `Check the quorum, zones, replication lag, versions, disks, memory, certificates, backups,
standbys and sharding. One endpoint is enough to examine all members. The command changes
nothing, works without a quorum, and requires the monitor action.

Exits with 0 if it finds at most notes, with 1 if it finds a problem, and with 69 if the
cluster cannot commit writes.`,
		Example: `  holdfast cluster doctor
  holdfast cluster doctor --output json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runDoctor(cmd.Context(), env) },
	}
}

func runDoctor(ctx context.Context, env *cmdutil.Env) error {
	status, err := statusFromLeader(ctx, env)
	if err != nil {
		return err
	}
	if status.GetRedacted() {
		return exit.Errorf(exit.Denied, "ask an administrator for a role with that action", "cluster doctor requires the monitor action")
	}
	var directory *holdfastv1.GetDirectoryResponse
	if status.GetHealthy() {
		if directory, err = cmdutil.Invoke(ctx, env, true, cmdutil.GetDirectory); err != nil {
			fmt.Fprintln(env.Stderr, "cannot check sharding:", output.Printable(exit.From(err).Message))
		}
	}
	report := doctor.Examine(status, directory, time.Now())
	if err := printDoctorReport(env, status, report); err != nil {
		return err
	}
	if err := env.CheckOneCluster(ctx, cmdutil.ProbeTimeout); err != nil {
		return err
	}
	switch {
	case !status.GetHealthy():
		return exit.With(exit.Unavailable)
	case report.Problems() > 0:
		return exit.With(exit.Failed)
	}
	return nil
}

// statusFromLeader returns the leader's status if it is among the endpoints, and otherwise that of any
// node. A partitioned follower would blame all the others.
func statusFromLeader(ctx context.Context, env *cmdutil.Env) (*holdfastv1.GetStatusResponse, error) {
	get := func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.GetStatusResponse, error) {
		return n.Cluster().GetStatus(ctx, &holdfastv1.GetStatusRequest{})
	}
	status, err := cmdutil.Invoke(ctx, env, true, get)
	if err != nil || status.GetLeaderId() == status.GetNodeId() {
		return status, err
	}
	nodes, err := env.Nodes()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, leaderStatusTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var first sync.Once
	for _, n := range nodes {
		wg.Go(func() {
			if other, err := get(ctx, n); err == nil && other.GetLeaderId() == other.GetNodeId() {
				first.Do(func() { status = other })
				cancel()
			}
		})
	}
	wg.Wait()
	return status, nil
}

func printDoctorReport(env *cmdutil.Env, status *holdfastv1.GetStatusResponse, report doctor.Report) error {
	if env.Format == output.JSON {
		return json.NewEncoder(env.Stdout).Encode(report)
	}
	fmt.Fprintf(env.Stdout, "cluster %s, as seen by %s\n\n", status.GetCluster().GetClusterId(), report.NodeID)
	for _, f := range report.Findings {
		fmt.Fprintf(env.Stdout, "%-9s %s: %s\n%9s fix: %s\n", f.Severity, f.Check, output.Printable(f.Problem), "", output.Printable(f.Remedy))
	}
	if len(report.Passed) > 0 {
		fmt.Fprintf(env.Stdout, "%-9s %s\n", "ok", strings.Join(report.Passed, ", "))
	}
	return nil
}
