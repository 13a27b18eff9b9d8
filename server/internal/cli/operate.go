package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// done prints the answer: as JSON, or in the words given.
func (a *app) done(res proto.Message, format string, args ...any) error {
	if a.format == outputJSON {
		return printJSON(a.stdout, res)
	}
	_, err := fmt.Fprintf(a.stdout, format+"\n", args...)
	return err
}

func newRevokeCommand(a *app) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "revoke",
		Short: "End what somebody else holds: a grant, or a whole session",
		Long: `End a grant or a session on behalf of an operator, whoever holds it. The next in
line is granted, unless the grant carries a lock delay. The holder is told, but its
writes may still be under way: only fencing tokens keep them out.`,
		Example: `  holdfast revoke grant 35-7301948265530412877 --reason "stuck since noon"
  holdfast revoke session 7301948265530412877`,
	}
	helpOnly(cmd)
	cmd.PersistentFlags().StringVar(&reason, "reason", "", "why, for the holder to read")
	cmd.AddCommand(&cobra.Command{
		Use: "grant GRANT", Short: "End a grant, by the reference that 'get' shows", Args: cobra.ExactArgs(1),
		Example: `  holdfast revoke grant 35-7301948265530412877`,
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := parseGrant(args[0])
			if err != nil {
				return err
			}
			res, err := callService(cmd.Context(), a, true,
				ending(func(ctx context.Context, n *node) (*holdfastv1.RevokeGrantResponse, error) {
					return n.admin.RevokeGrant(ctx, &holdfastv1.RevokeGrantRequest{
						GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: a.namespace, Reason: reason,
					})
				}))
			if err != nil {
				return err
			}
			return a.done(res, "revoked grant=%s", grant)
		},
	}, &cobra.Command{
		Use: "session SESSION", Short: "End a session with all it holds and waits for", Args: cobra.ExactArgs(1),
		Example: `  holdfast revoke session 7301948265530412877`,
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := parseSession(args[0])
			if err != nil {
				return err
			}
			res, err := callService(cmd.Context(), a, true,
				ending(func(ctx context.Context, n *node) (*holdfastv1.RevokeSessionResponse, error) {
					return n.admin.RevokeSession(ctx, &holdfastv1.RevokeSessionRequest{SessionId: id, Namespace: a.namespace, Reason: reason})
				}))
			if err != nil {
				return err
			}
			return a.done(res, "revoked session=%d", id)
		},
	})
	return cmd
}

func newClusterCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Look at the cluster and change its members",
		Example: `  holdfast cluster status
  holdfast cluster transfer`,
	}
	helpOnly(cmd)
	cmd.AddCommand(newStatusCommand(a), &cobra.Command{
		Use: "remove NODE", Short: "Remove a node, given by name or ID", Args: cobra.ExactArgs(1),
		Example: `  holdfast cluster remove n4`,
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := callService(cmd.Context(), a, false, // a second try would be told that there is no such member
				func(ctx context.Context, n *node) (*holdfastv1.RemoveMemberResponse, error) {
					return n.cluster.RemoveMember(ctx, &holdfastv1.RemoveMemberRequest{NodeId: args[0]})
				})
			if err != nil {
				return err
			}
			return a.done(res, "%s is no member any more", printable(args[0]))
		},
	}, &cobra.Command{
		Use: "transfer [NODE]", Short: "Transfer leadership to another node, given by name or ID", Args: cobra.MaximumNArgs(1),
		Example: `  holdfast cluster transfer
  holdfast cluster transfer n2`,
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &holdfastv1.TransferLeadershipRequest{NodeId: strings.Join(args, "")}
			res, err := callService(cmd.Context(), a, false,
				func(ctx context.Context, n *node) (*holdfastv1.TransferLeadershipResponse, error) {
					return n.cluster.TransferLeadership(ctx, request)
				})
			if err != nil {
				return err
			}
			if res.GetLeaderId() == "" {
				return a.done(res, "handed over; the new leader is not known yet")
			}
			return a.done(res, "%s leads", res.GetLeaderId())
		},
	})
	return cmd
}

func newStatusCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the members, who leads, and how healthy it is", Args: cobra.NoArgs,
		Long: `Show the cluster as the node sees it that answered. Exit code 69 if the cluster
cannot commit just now, and 1 if the endpoints belong to different clusters.`,
		Example: `  holdfast cluster status`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := callService(cmd.Context(), a, true,
				func(ctx context.Context, n *node) (*holdfastv1.GetStatusResponse, error) {
					return n.cluster.GetStatus(ctx, &holdfastv1.GetStatusRequest{})
				})
			if err != nil {
				return err
			}
			if err := a.printStatus(res); err != nil {
				return err
			}
			if err := a.checkOneCluster(cmd.Context(), probeLimit); err != nil {
				return err
			}
			if !res.GetHealthy() {
				return failure(exitUnavailable, "a majority of the members must be up and reach each other",
					"the cluster cannot commit just now")
			}
			return nil
		},
	}
}

func (a *app) printStatus(res *holdfastv1.GetStatusResponse) error {
	if a.format == outputJSON {
		return printJSON(a.stdout, res)
	}
	w := a.stdout
	fmt.Fprintf(w, "cluster %s: %s\n", res.GetCluster().GetClusterId(), healthWords(res))
	fmt.Fprintf(w, "epoch %d, term %d, semantics version %d, state hash %s at index %d\n",
		res.GetCluster().GetEpoch(), res.GetTerm(), res.GetSemanticsVersion(), res.GetStateHash(),
		res.GetStamp().GetIndex())
	fmt.Fprintf(w, "%d sessions, %d grants, %d waiting\n", res.GetSessions(), res.GetGrants(), res.GetWaiting())
	if res.GetMemoryFull() {
		fmt.Fprintln(w, "memory is full: nothing new is taken until something is released or revoked")
	}
	fmt.Fprintf(w, "answered by %s (holdfast %s, up %s)\n\n", res.GetNodeId(), res.GetServerVersion(),
		durationText(res.GetUptime()))
	t := newTable(w, "NODE", "ROLE", "REACHABLE", "APPLIED", "CLIENTS", "PEERS")
	for _, m := range res.GetMembers() {
		reachable := "no"
		if m.GetReachable() {
			reachable = "yes"
		}
		t.row(m.GetNodeId(), enumWords(m.GetRole().String(), "MEMBER_ROLE_"), reachable,
			fmt.Sprint(m.GetAppliedIndex()), m.GetClientUrl(), m.GetPeerAddress())
	}
	return t.flush()
}

// healthWords says whether the cluster can commit, and who is missing though it can.
func healthWords(res *holdfastv1.GetStatusResponse) string {
	if !res.GetHealthy() {
		return "cannot commit"
	}
	voters, away := 0, 0
	for _, m := range res.GetMembers() {
		if m.GetRole() == holdfastv1.MemberRole_MEMBER_ROLE_LEARNER {
			continue
		}
		voters++
		if !m.GetReachable() {
			away++
		}
	}
	if away == 0 {
		return "healthy"
	}
	return fmt.Sprintf("healthy, but %d of %d voters cannot be reached", away, voters)
}
