package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/recoverycmd"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/promotion"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const promotionCredentials = "without the primary's quorum, use the admin token (--admin-token-file on the nodes) " +
	"or another member of system:admins; API tokens and roles cannot be confirmed"

func newStandbyCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use: "standby", Short: "Promote the standby replicas in another region",
		Example: `  holdfast standby promote --dry-run`,
	}, newPromoteCommand(env))
}

func newPromoteCommand(env *cmdutil.Env) *cobra.Command {
	req := &holdfastv1.PromoteStandbyRequest{}
	var grace, wait time.Duration
	var allowFutureEpoch bool
	cmd := &cobra.Command{
		Use: "promote", Short: "Turn the standbys into the cluster after the primary is lost", Args: cobra.NoArgs,
		Long: `Start a new epoch from the most advanced reachable standby, and wait until the other
standbys have joined it as voters. All sessions end, and their clients are told that their
locks are lost. --endpoints must include a standby. No process has to be restarted.

The command is refused while it or a standby is in contact with the primary, and it needs a
majority of the standbys. It is safe to repeat. Without the primary's quorum, only the
administrators in the nodes' configuration can run it.
See docs/guides/disaster-recovery.md.`,
		Example: `  holdfast standby promote --dry-run
  holdfast standby promote --grace 1m
  holdfast standby promote --exclude dr2,dr3`,
		RunE: cmdutil.Interruptible(func(ctx context.Context, _ *cobra.Command, _ []string) error {
			req.Grace = durationpb.New(grace)
			return promote(ctx, env, req, wait, allowFutureEpoch)
		}),
	}
	flags := cmd.Flags()
	flags.DurationVar(&grace, "grace", recovery.DefaultGrace, "time without grants; use the longest session TTL plus lock delay")
	flags.BoolVar(&req.DryRun, "dry-run", false, "show which standby would be promoted and what may be lost")
	flags.BoolVar(&req.Force, "force", false, "promote even if the primary is running")
	flags.StringSliceVar(&req.Exclude, "exclude", nil, "names or IDs of standbys that will never run again, and need not agree")
	flags.Uint32Var(&req.Epoch, "epoch", 0, "lowest epoch to use (default: from the clock)")
	flags.BoolVar(&allowFutureEpoch, "allow-future-epoch", false, recoverycmd.AllowFutureEpochUsage)
	flags.DurationVar(&wait, "wait", 2*time.Minute, "time to wait for the promotion to finish")
	return cmd
}

func promote(ctx context.Context, env *cmdutil.Env, req *holdfastv1.PromoteStandbyRequest, wait time.Duration, allowFutureEpoch bool) error {
	nodes, err := env.Nodes()
	if err != nil {
		return err
	}
	var clients []promotion.StatusClient
	for _, n := range nodes {
		clients = append(clients, n)
	}
	found, status, err := promotion.FindStandby(ctx, clients, env.Timeout)
	switch {
	case err != nil:
		return explainPromotionError(err)
	case promotion.IsComplete(status):
		if !status.GetHealthy() {
			return exit.Errorf(exit.Unavailable, "check `holdfast cluster status`", "the standbys have been promoted, but the cluster cannot commit")
		}
		return env.PrintResult(status, "already promoted: %s", formatPromoted(status))
	case !promotion.FromStandby(status):
		return exit.Errorf(exit.Failed, "add a standby's client URL to --endpoints; `holdfast cluster status` lists them",
			"none of the responding endpoints is a standby")
	}
	if !req.GetForce() {
		if id := promotion.FindPrimary(ctx, clients, status); id != "" {
			return exit.Errorf(exit.Failed, "a promotion ends all sessions and locks; if you need one, stop the primary's nodes first",
				"the primary is still running: %s has a quorum", id)
		}
	}
	opts := recovery.Options{Epoch: req.GetEpoch(), AllowFutureEpoch: allowFutureEpoch}
	if err := recovery.CheckFutureEpoch(time.Now(), status.GetCluster().GetEpoch()+1, opts); err != nil {
		return err
	}
	call, cancel := context.WithTimeout(ctx, env.Timeout)
	defer cancel()
	started, err := nodes[found].PromoteStandby(call, req)
	if err != nil {
		return explainPromotionError(err)
	}
	if ttl := started.GetLongestTtl(); ttl.AsDuration() > req.GetGrace().AsDuration() {
		fmt.Fprintf(env.Stderr, "warning: session TTLs of up to %s exceed --grace, so only fencing protects locks that the standby has not seen\n",
			output.Duration(ttl))
	}
	if req.GetDryRun() {
		return env.PrintResult(started, "would promote %s", formatCandidate(started))
	}
	fmt.Fprintf(env.Stderr, "promoting %s\n", formatCandidate(started))
	status, err = promotion.Await(ctx, clients[found], started, wait)
	switch {
	case errors.Is(err, promotion.ErrAbandoned):
		return exit.Errorf(exit.Failed, "the standbys are unchanged; correct the problem and run the command again", "%v", err)
	case errors.Is(err, promotion.ErrUnfinished):
		return exit.Errorf(exit.Unavailable, "check `holdfast cluster status` and the log of "+started.GetNodeId()+"; it is safe to repeat the command",
			"the promotion has not finished after %s, but may still do so", wait)
	case err != nil:
		return err
	}
	return env.PrintResult(status, "promoted: %s", formatPromoted(status))
}

func explainPromotionError(err error) error {
	switch detail := apierror.Detail(err); {
	case errors.Is(err, promotion.ErrMixedClusters):
		return exit.Errorf(exit.Failed, "`holdfast cluster status` names them", "%v", err)
	case detail.GetReason() == holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM:
		return exit.Errorf(exit.Unavailable, promotionCredentials, "%s", detail.GetMessage())
	case detail.GetReason() == holdfastv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT && detail.GetField() == "":
		return exit.Errorf(exit.Failed, detail.GetHint(), "%s", detail.GetMessage())
	}
	return err
}

func formatCandidate(r *holdfastv1.PromoteStandbyResponse) string {
	loss := "it has not reached the primary since it started, so the age of its state is unknown"
	if r.GetLag() != nil {
		loss = "changes from the last " + output.Duration(r.GetLag()) + " may be lost"
	}
	return fmt.Sprintf("%s at index %d; %s", r.GetNodeId(), r.GetIndex(), loss)
}

func formatPromoted(status *holdfastv1.GetStatusResponse) string {
	text := fmt.Sprintf("cluster %s, epoch %d, voters: %d, %s",
		status.GetCluster().GetClusterId(), status.GetCluster().GetEpoch(), promotion.CountVoters(status), formatHealth(status))
	if grace := status.GetGraceRemaining(); grace != nil {
		text += "; grants resume in " + output.Duration(grace)
	}
	return text
}

// printStandbys adds a line for each reachable standby to the output of `cluster status`.
func printStandbys(env *cmdutil.Env, status *holdfastv1.GetStatusResponse) {
	for _, m := range status.GetMembers() {
		switch state := m.GetStandby(); {
		case state == nil:
		case state.GetPromoting():
			fmt.Fprintf(env.Stdout, "standby %s is being promoted\n", m.GetName())
		case state.GetLag() == nil:
			fmt.Fprintf(env.Stdout, "standby %s has not caught up since it started\n", m.GetName())
		default:
			fmt.Fprintf(env.Stdout, "standby %s is at most %s behind\n", m.GetName(), output.Duration(state.GetLag()))
		}
	}
}
