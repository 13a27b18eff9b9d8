package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newRemoveCommand(env *cmdutil.Env) *cobra.Command {
	var former bool
	cmd := &cobra.Command{
		Use: "remove NODE", Short: "Remove a node by name or ID", Args: cobra.ExactArgs(1),
		Long: `Remove a member from the cluster. The node shuts down, and can return only as a new member.
With TLS, its certificate is revoked unless another member uses it.

Removing a voter or a standby needs confirmation. The command shows how many failures the
remaining voters can tolerate, and refuses a removal that would lose the quorum.`,
		Example: `  holdfast cluster remove n4`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeMember(cmd.Context(), env, args[0], former)
		},
	}
	cmd.Flags().BoolVar(&former, "former", false, "revoke the certificate of a node that the leader has already removed")
	env.AddYesFlag(cmd)
	return cmd
}

func removeMember(ctx context.Context, env *cmdutil.Env, node string, former bool) error {
	if err := env.CheckOneCluster(ctx, cmdutil.ClusterCheckGrace); err != nil {
		return err
	}
	status, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).GetStatus, &holdfastv1.GetStatusRequest{})
	if err != nil {
		return err
	}
	if former {
		return removeFormerMember(ctx, env, status, node)
	}
	member, err := findMember(status, node)
	if err != nil {
		return err
	}
	consequences, err := describeRemoval(status, member)
	if err == nil && len(consequences) > 0 {
		err = env.Confirm(ctx, fmt.Sprintf("remove %s from cluster %s", member.GetNodeId(), status.GetCluster().GetClusterId()), consequences...)
	}
	if err != nil {
		return err
	}
	// The name may belong to a replacement by now. The leader checks the quorum again (HF-26.6).
	return requestRemoval(ctx, env, member.GetNodeId(), "removed "+node+" from the cluster")
}

func removeFormerMember(ctx context.Context, env *cmdutil.Env, status *holdfastv1.GetStatusResponse, node string) error {
	if slices.ContainsFunc(status.GetMembers(), func(m *holdfastv1.Member) bool { return m.GetNodeId() == node || m.GetName() == node }) {
		return exit.Usagef("omit --former, or use the ID of the former member", "%s is a member of this cluster", node)
	}
	return requestRemoval(ctx, env, node, "revoked the certificate of "+node)
}

func requestRemoval(ctx context.Context, env *cmdutil.Env, id, result string) error {
	request := &holdfastv1.RemoveMemberRequest{NodeId: id}
	res, err := cmdutil.Invoke(ctx, env, false, (*cmdutil.Node).RemoveMember, request) // not idempotent: a retry would not find the member
	if err != nil {
		return err
	}
	return env.PrintResult(res, "%s", output.Printable(result))
}

// findMember returns the member with the given ID, or else the only one with that name.
func findMember(status *holdfastv1.GetStatusResponse, node string) (found *holdfastv1.Member, err error) {
	if status.GetRedacted() {
		return nil, exit.Errorf(exit.Denied, exit.DeniedHint, "removing a member requires the operate action")
	}
	var ids []string
	for _, m := range status.GetMembers() {
		if m.GetNodeId() == node {
			return m, nil
		}
		if m.GetName() == node {
			found, ids = m, append(ids, m.GetNodeId())
		}
	}
	switch len(ids) {
	case 0:
		return nil, exit.Usagef("`holdfast cluster status` lists the members", "%s is not a member of this cluster", node)
	case 1:
		return found, nil
	}
	return nil, exit.Usagef("use one of their IDs: "+strings.Join(ids, ", "), "%d members are named %s", len(ids), node)
}

// describeRemoval returns what the cluster loses with a member, which is nothing for a gateway or another learner.
func describeRemoval(status *holdfastv1.GetStatusResponse, member *holdfastv1.Member) ([]string, error) {
	var voters, reachable, standbys int // without the member
	for _, m := range status.GetMembers() {
		switch {
		case m == member:
		case m.GetKind() == holdfastv1.MemberKind_MEMBER_KIND_STANDBY:
			standbys++
		case m.GetRole() != holdfastv1.MemberRole_MEMBER_ROLE_LEARNER:
			voters++
			if m.GetReachable() {
				reachable++
			}
		}
	}
	id, state := member.GetNodeId(), "unreachable"
	if member.GetReachable() {
		state = "running"
	}
	switch tolerance := reachable - (voters/2 + 1); {
	case member.GetKind() == holdfastv1.MemberKind_MEMBER_KIND_STANDBY:
		return []string{"it is a standby, and is " + state, output.Pluralize(standbys, "standby replica") + " will remain"}, nil
	case member.GetRole() == holdfastv1.MemberRole_MEMBER_ROLE_LEARNER:
		return nil, nil
	case voters == 0:
		return nil, exit.Usagef("a cluster needs at least one voter", "%s is the last voter", id)
	case tolerance < 0 && !status.GetHealthy():
		return nil, exit.Errorf(exit.Unavailable, "restart the unreachable voters; if they are lost, see docs/guides/disaster-recovery.md",
			"a removal needs a quorum, and the cluster has none")
	case tolerance < 0:
		return nil, exit.Usagef("restart or remove the unreachable members first",
			"removing %s would lose quorum: only %d of the remaining %d voters are reachable", id, reachable, voters)
	default:
		return []string{
			"it is a voter, and is " + state,
			fmt.Sprintf("%s will remain, %d of them reachable", output.Pluralize(voters, "voter"), reachable),
			"the cluster will tolerate " + output.Pluralize(tolerance, "further failure"),
		}, nil
	}
}
