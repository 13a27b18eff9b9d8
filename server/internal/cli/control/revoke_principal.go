package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

func newRevokePrincipalCommand(env *cmdutil.Env, reason *string) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "principal PRINCIPAL",
		Short: "Revoke all sessions of a principal",
		Long: `List the principal's sessions, ask for confirmation, and revoke them one by one. Revoke its
tokens or remove its roles first, or its clients will open new sessions.

If the principal still has a session, a minimum hold or a lock delay afterwards, the
command lists them and exits with 1.`,
		Example: `  holdfast revoke principal token:billing --all-namespaces --reason "token leaked"`,
		Args:    cobra.ExactArgs(1),
		RunE: cmdutil.Interruptible(func(ctx context.Context, _ *cobra.Command, args []string) error {
			if err := cmdutil.CheckSubjects("principal", args[0]); err != nil {
				return err
			}
			if !cmdutil.IsPrincipal(args[0]) {
				return exit.Usagef("use a principal that 'holdfast sessions' shows, such as token:billing", "invalid principal %q", args[0])
			}
			return revokePrincipal(ctx, env, args[0], all, *reason)
		}),
	}
	cmdutil.AddAllNamespacesFlag(cmd, &all)
	env.AddYesFlag(cmd)
	return cmd
}

// revokePrincipal fails if anything of the principal remains afterwards.
func revokePrincipal(ctx context.Context, env *cmdutil.Env, principal string, all bool, reason string) (err error) {
	namespaces := cmdutil.Namespaces{Names: []string{cmp.Or(env.Namespace, "default")}}
	scope := "namespace " + namespaces.Names[0] + " (see --all-namespaces)"
	if all {
		scope = "all namespaces"
		namespaces, err = allNamespaces(ctx, env)
		if err != nil {
			return err
		}
	}
	var left remaining
	// each skips the rest of another cluster after a failure, so that it does not protect the sessions in the others.
	failed := map[string]bool{}
	each := func(do func(namespace string) error) error {
		for _, namespace := range namespaces.Names {
			home := namespaces.Homes[namespace]
			if failed[home] {
				continue
			}
			if err := do(namespace); err != nil && (home == "" || ctx.Err() != nil) {
				return err
			} else if err != nil {
				failed[home] = true
				left.add("repeat the command for the clusters that failed", "any sessions in cluster %s: %s", output.Printable(home), output.Printable(exit.From(err).Message))
			}
		}
		return nil
	}
	var sessions []*holdfastv1.SessionInfo
	byNamespace := map[string][]*holdfastv1.SessionInfo{}
	if err := each(func(namespace string) (err error) {
		byNamespace[namespace], err = revocableSessionsOf(ctx, env, principal, namespace)
		sessions = append(sessions, byNamespace[namespace]...)
		return err
	}); err != nil {
		return err
	}
	if env.Format == output.Text {
		fmt.Fprintf(env.Stderr, "%s has %s in %s\n", output.Printable(principal), output.Pluralize(len(sessions), "session"), scope)
	}
	if err := confirmSessions(ctx, env, principal, sessions); err != nil {
		return err
	}
	if err := each(func(namespace string) error { return revokeSessions(ctx, env, byNamespace[namespace], reason) }); err != nil {
		return err
	}
	if err := each(func(namespace string) error {
		left.grants = nil // the IDs of different clusters can be equal
		return addRemainsOf(ctx, env, &left, principal, namespace)
	}); err != nil {
		return err
	}
	return left.err(output.Printable(principal) + " still blocks locks")
}

func revocableSessionsOf(ctx context.Context, env *cmdutil.Env, principal, namespace string) ([]*holdfastv1.SessionInfo, error) {
	own, err := sessionsOf(ctx, env, principal, namespace)
	if err != nil {
		return nil, err
	}
	// With partial access, the listing omits other principals' sessions.
	allowed, err := isAllowed(ctx, env, policy.Revoke, namespace, "")
	if !allowed {
		return nil, cmp.Or(err, exit.Errorf(exit.Denied, exit.DeniedHint, "revoking sessions requires the revoke action on the whole namespace %s", namespace))
	}
	return own, nil
}

func confirmSessions(ctx context.Context, env *cmdutil.Env, principal string, sessions []*holdfastv1.SessionInfo) error {
	if len(sessions) == 0 {
		return nil
	}
	var lost remaining
	for _, s := range sessions {
		lost.add("", "session %d in namespace %s, with %s and %s [%s]", s.GetSessionId(), s.GetNamespace(),
			output.Pluralize(int(s.GetGrants()), "grant"), output.Pluralize(int(s.GetWaiting()), "waiting request"), s.GetMetadata())
	}
	return env.Confirm(ctx, "revoke the sessions of "+principal, lost.list()...)
}

// allNamespaces is like Env.AllNamespaces, but fails instead of omitting a namespace.
func allNamespaces(ctx context.Context, env *cmdutil.Env) (all cmdutil.Namespaces, err error) {
	// Unlike ListNamespaces, this fails if the caller cannot see every namespace.
	_, err = cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).ListSessions, &holdfastv1.ListSessionsRequest{Namespace: policy.Wildcard, PageSize: 1})
	if err != nil {
		return all, err
	}
	all, err = env.AllNamespaces(ctx, false)
	return all, cmp.Or(err, all.Incomplete)
}

func sessionsOf(ctx context.Context, env *cmdutil.Env, principal, namespace string) ([]*holdfastv1.SessionInfo, error) {
	var sessions []*holdfastv1.SessionInfo
	request := &holdfastv1.ListSessionsRequest{Namespace: namespace, PageSize: cmdutil.PageSize}
	_, err := env.EachSessionPage(ctx, request, func(page *holdfastv1.ListSessionsResponse) error {
		sessions = append(sessions, page.GetSessions()...)
		return nil
	})
	return slices.DeleteFunc(sessions, func(s *holdfastv1.SessionInfo) bool { return s.GetPrincipal() != principal }), err
}

// addRemainsOf adds the principal's new sessions and its tombstones. It first waits for the backlog to remove the
// revoked grants (HF-2.3a), because they may leave lock delays.
func addRemainsOf(ctx context.Context, env *cmdutil.Env, left *remaining, principal, namespace string) error {
	for {
		listed, err := env.FetchLocks(ctx, &holdfastv1.ListLocksRequest{Namespace: namespace})
		if err != nil {
			return err
		}
		sessions, err := sessionsOf(ctx, env, principal, namespace)
		if err != nil {
			return err
		}
		for _, s := range sessions {
			left.add("revoke its tokens or remove its roles, and repeat the command", "session %d is open in namespace %s", s.GetSessionId(), namespace)
		}
		holds := slices.ContainsFunc(listed.GetLocks(), func(l *holdfastv1.Lock) bool {
			return slices.ContainsFunc(l.GetHolders(), func(h *holdfastv1.Holder) bool { return h.GetPrincipal() == principal })
		})
		if len(sessions) > 0 || !holds {
			left.addTombstones(listed.GetLocks(), namespace, " in namespace "+namespace,
				func(ts *holdfastv1.Tombstone) bool { return ts.GetPrincipal() == principal })
			left.addUnlistedTombstones(listed.GetLocks(), " in namespace "+namespace)
			return nil
		}
		if !sleep.For(ctx, recheckInterval) {
			return ctx.Err()
		}
	}
}

func isAllowed(ctx context.Context, env *cmdutil.Env, action policy.Action, namespace, name string) (bool, error) {
	res, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).CheckAccess,
		&holdfastv1.CheckAccessRequest{Action: action.String(), Namespace: namespace, Name: name})
	return res.GetAllowed(), err
}

// revokeSessions skips the sessions that have ended since they were listed.
func revokeSessions(ctx context.Context, env *cmdutil.Env, sessions []*holdfastv1.SessionInfo, reason string) error {
	for _, s := range sessions {
		request := &holdfastv1.RevokeSessionRequest{SessionId: s.GetSessionId(), Namespace: s.GetNamespace(), Reason: reason}
		res, err := cmdutil.CallWithRetry(ctx, env, env.Timeout, cmdutil.TolerateAlreadyEnded((*cmdutil.Node).RevokeSession, request))
		switch rejection := apierror.Detail(err).GetReason(); {
		case err == nil:
			_ = env.PrintResult(s, "%s session=%d namespace=%s", revokedOrEnded(res.GetStamp()), s.GetSessionId(), s.GetNamespace()) // the root command reports write errors
		case rejection != holdfastv1.ErrorReason_ERROR_REASON_SESSION_EXPIRED &&
			rejection != holdfastv1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND:
			return err
		}
	}
	return nil
}
