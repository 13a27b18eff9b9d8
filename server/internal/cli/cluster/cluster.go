package cluster

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/promotion"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func newClusterCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use:   "cluster",
		Short: "Inspect and manage the cluster",
		Example: `  holdfast cluster status
  holdfast cluster transfer`,
	}, newEndGraceCommand(env), newReadmitCommand(env), newStatusCommand(env), newDoctorCommand(env), newRecoverCommand(env),
		newRemoveCommand(env), newTransferCommand(env), newClearRollbackCommand(env))
}

func newTransferCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "transfer [NODE]", Short: "Transfer leadership, optionally to the node with the given name or ID", Args: cobra.MaximumNArgs(1),
		Example: `  holdfast cluster transfer
  holdfast cluster transfer n2`,
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &holdfastv1.TransferLeadershipRequest{NodeId: strings.Join(args, "")}
			res, err := cmdutil.Invoke(cmd.Context(), env, false, (*cmdutil.Node).TransferLeadership, request)
			if err != nil {
				return err
			}
			if res.GetLeaderId() == "" {
				return env.PrintResult(res, "leadership transferred; the new leader is not known yet")
			}
			return env.PrintResult(res, "leadership transferred to %s", res.GetLeaderId())
		},
	}
}

func newStatusCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show cluster members and health", Args: cobra.NoArgs,
		Long: `Show the cluster's status as seen by the responding node. Exits with 69 if the cluster
cannot commit writes, and with 1 if the endpoints belong to different clusters.`,
		Example: `  holdfast cluster status`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).GetStatus, &holdfastv1.GetStatusRequest{})
			if err != nil {
				return err
			}
			if err := printStatus(env, res); err != nil {
				return err
			}
			if err := env.CheckOneCluster(cmd.Context(), cmdutil.ProbeTimeout); err != nil {
				return err
			}
			if !res.GetHealthy() {
				return exit.Errorf(exit.Unavailable, "check that a majority of the nodes are running and can reach each other",
					"the cluster cannot commit writes")
			}
			return nil
		},
	}
}

func printStatus(env *cmdutil.Env, res *holdfastv1.GetStatusResponse) error {
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, res)
	}
	w := env.Stdout
	fmt.Fprintf(w, "cluster %s: %s\n", res.GetCluster().GetClusterId(), formatHealth(res))
	if grace := res.GetGraceRemaining(); grace != nil {
		reason := activity.GraceReason(lockcmd.GraceCause(res.GetGraceCause()))
		fmt.Fprintf(w, "%s\n  %s\n", output.GracePeriod(reason, grace), activity.EndGraceHint)
	}
	if res.GetRedacted() {
		return printRedactedStatus(env, res)
	}
	fmt.Fprintf(w, "epoch %d, term %d, semantics version %d, state hash %s at index %d\n",
		res.GetCluster().GetEpoch(), res.GetTerm(), res.GetSemanticsVersion(), res.GetStateHash(),
		res.GetStamp().GetIndex())
	fmt.Fprintf(w, "%d sessions, %d grants, %d waiting\n", res.GetSessions(), res.GetGrants(), res.GetWaiting())
	if res.GetInsecure() {
		fmt.Fprintln(w, "insecure: this node runs with --insecure, so anyone who can reach it can control the cluster")
	}
	if res.GetMemoryFull() {
		fmt.Fprintln(w, "memory is full: new sessions and locks are rejected until locks are released or revoked")
	}
	printRollbacks(w, res)
	printStandbys(env, res)
	fmt.Fprintf(w, "reported by %s (holdfast %s, up %s)\n\n", res.GetNodeId(), res.GetServerVersion(),
		output.Duration(res.GetUptime()))
	t := output.NewTable(w, "NODE", "ROLE", "REACHABLE", "APPLIED", "CLIENT URL", "PEER ADDRESS", "ZONE", "VERSION")
	for _, m := range res.GetMembers() {
		t.Row(m.GetNodeId(), formatRole(m), formatReachable(m),
			fmt.Sprint(m.GetAppliedIndex()), m.GetClientUrl(), m.GetPeerAddress(), m.GetZone(), m.GetServerVersion())
	}
	return t.Flush()
}

func printRedactedStatus(env *cmdutil.Env, res *holdfastv1.GetStatusResponse) error {
	fmt.Fprintf(env.Stdout, "reported by %s; further details require the monitor action\n\n", res.GetNodeId())
	t := output.NewTable(env.Stdout, "NODE", "ROLE", "REACHABLE", "CLIENT URL")
	for _, m := range res.GetMembers() {
		t.Row(m.GetNodeId(), formatRole(m), formatReachable(m), m.GetClientUrl())
	}
	return t.Flush()
}

// formatRole returns the kind of a permanent learner, and the Raft role of any other member.
func formatRole(m *holdfastv1.Member) string {
	if m.GetKind() > holdfastv1.MemberKind_MEMBER_KIND_REGULAR {
		return output.Enum(m.GetKind().String(), "MEMBER_KIND_")
	}
	return output.Enum(m.GetRole().String(), "MEMBER_ROLE_")
}

func formatReachable(m *holdfastv1.Member) string {
	if m.GetReachable() {
		return "yes"
	}
	return "no"
}

// formatHealth summarizes whether the cluster can commit and how many voters are unreachable.
func formatHealth(res *holdfastv1.GetStatusResponse) string {
	if !res.GetHealthy() {
		return "cannot commit"
	}
	unreachable := 0
	for _, m := range res.GetMembers() {
		if m.GetRole() != holdfastv1.MemberRole_MEMBER_ROLE_LEARNER && !m.GetReachable() {
			unreachable++
		}
	}
	if unreachable == 0 {
		return "healthy"
	}
	return fmt.Sprintf("healthy, but %d of %d voters are unreachable", unreachable, promotion.CountVoters(res))
}
