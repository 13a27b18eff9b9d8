package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
)

// leaderStatusTimeout allows for a leader that waits 500 ms for an unresponsive member.
const leaderStatusTimeout = 2 * time.Second

func newDoctorCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "doctor", Short: "Find problems in the cluster and suggest remedies", Args: cobra.NoArgs,
		Long: `Check the quorum, zones, replication lag, versions, disks, memory, certificates, backups,
standbys and sharding. One endpoint is enough to examine all members. The command changes
nothing, works without a quorum, and requires the monitor action.

Exits with 0 if it finds at most notes, with 1 if it finds a problem, and with 69 if the
cluster cannot commit writes.`,
		Example: `  holdfast cluster doctor
  holdfast cluster doctor --output json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runDoctor(cmd.Context()) },
	}
}

func (a *app) runDoctor(ctx context.Context) error {
	status, err := a.statusFromLeader(ctx)
	if err != nil {
		return err
	}
	if status.GetRedacted() {
		return exitErrorf(exitDenied, "ask an administrator for a role with that action", "cluster doctor requires the monitor action")
	}
	var directory *holdfastv1.GetDirectoryResponse
	if status.GetHealthy() {
		if directory, err = invoke(ctx, a, true, getDirectory); err != nil {
			fmt.Fprintln(a.stderr, "cannot check sharding:", printable(asExitError(err).message))
		}
	}
	report := doctor.Examine(status, directory, time.Now())
	if err := a.printDoctorReport(status, report); err != nil {
		return err
	}
	if err := a.checkOneCluster(ctx, probeTimeout); err != nil {
		return err
	}
	switch {
	case !status.GetHealthy():
		return exitWith(exitUnavailable)
	case report.Problems() > 0:
		return exitWith(exitFailed)
	}
	return nil
}

// statusFromLeader returns the leader's status if it is among the endpoints, and otherwise that of any
// node. A partitioned follower would blame all the others.
func (a *app) statusFromLeader(ctx context.Context) (*holdfastv1.GetStatusResponse, error) {
	get := func(ctx context.Context, n *nodeClient) (*holdfastv1.GetStatusResponse, error) {
		return n.cluster().GetStatus(ctx, &holdfastv1.GetStatusRequest{})
	}
	status, err := invoke(ctx, a, true, get)
	if err != nil || status.GetLeaderId() == status.GetNodeId() {
		return status, err
	}
	nodes, err := a.nodes()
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

func (a *app) printDoctorReport(status *holdfastv1.GetStatusResponse, report doctor.Report) error {
	if a.format == outputJSON {
		return json.NewEncoder(a.stdout).Encode(report)
	}
	fmt.Fprintf(a.stdout, "cluster %s, as seen by %s\n\n", status.GetCluster().GetClusterId(), report.NodeID)
	for _, f := range report.Findings {
		fmt.Fprintf(a.stdout, "%-9s %s: %s\n%9s fix: %s\n", f.Severity, f.Check, printable(f.Problem), "", printable(f.Remedy))
	}
	if len(report.Passed) > 0 {
		fmt.Fprintf(a.stdout, "%-9s %s\n", "ok", strings.Join(report.Passed, ", "))
	}
	return nil
}
