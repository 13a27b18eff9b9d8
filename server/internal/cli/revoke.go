package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func newRevokeCommand(a *app) *cobra.Command {
	var reason string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "revoke",
		Short: "Forcibly end a grant or a session",
		Long: `Forcibly end another client's grant or session. The lock passes to the next waiter
immediately, unless the grant has a lock delay. The holder is notified, but it may still
have writes in flight, which only a fencing token check can reject.`,
		Example: `  holdfast revoke grant 35-7301948265530412877 --reason "stuck since noon"
  holdfast revoke session 7301948265530412877`,
	}
	helpOnly(cmd)
	cmd.PersistentFlags().StringVar(&reason, "reason", "", "explanation sent to the holder")
	cmd.AddCommand(&cobra.Command{
		Use: "grant GRANT", Short: "Revoke a grant by the reference that 'get' shows", Args: cobra.ExactArgs(1),
		Example: `  holdfast revoke grant 35-7301948265530412877`,
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := parseGrant(args[0])
			if err != nil {
				return err
			}
			if dryRun {
				return a.previewRevoke(cmd.Context(), grant.SessionID, grant.GrantID)
			}
			res, err := invoke(cmd.Context(), a, true,
				tolerateAlreadyEnded(func(ctx context.Context, n *nodeClient) (*holdfastv1.RevokeGrantResponse, error) {
					return n.admin.RevokeGrant(ctx, &holdfastv1.RevokeGrantRequest{
						GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: a.namespace, Reason: reason,
					})
				}))
			if err != nil {
				return err
			}
			return a.printResult(res, "revoked grant=%s", grant)
		},
	}, &cobra.Command{
		Use: "session SESSION", Short: "Revoke a session with all its grants and waiting requests", Args: cobra.ExactArgs(1),
		Example: `  holdfast revoke session 7301948265530412877`,
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := parseSession(args[0])
			if err != nil {
				return err
			}
			if dryRun {
				return a.previewRevoke(cmd.Context(), id, 0)
			}
			res, err := invoke(cmd.Context(), a, true,
				tolerateAlreadyEnded(func(ctx context.Context, n *nodeClient) (*holdfastv1.RevokeSessionResponse, error) {
					return n.admin.RevokeSession(ctx, &holdfastv1.RevokeSessionRequest{SessionId: id, Namespace: a.namespace, Reason: reason})
				}))
			if err != nil {
				return err
			}
			return a.printResult(res, "revoked session=%d", id)
		},
	})
	for _, sub := range cmd.Commands() {
		sub.Flags().BoolVar(&dryRun, "dry-run", false, "only show who would lose locks and who would be next")
	}
	cmd.AddCommand(newRevokePrincipalCommand(a, &reason))
	return cmd
}

// previewRevoke prints the effect of revoking a grant, or the whole session if grant is 0 (HF-9.9).
func (a *app) previewRevoke(ctx context.Context, session uint64, grant int64) error {
	res, err := invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.PreviewRevokeResponse, error) {
		return n.browse.PreviewRevoke(ctx, &holdfastv1.PreviewRevokeRequest{SessionId: session, GrantId: grant, Namespace: a.namespace})
	})
	if err != nil {
		return err
	}
	if a.format == outputJSON {
		return printJSON(a.stdout, res)
	}
	t := newTable(a.stdout, "EFFECT", "AFTER", "LOCK", "OWNER")
	for _, lost := range res.GetLost() {
		h := lost.GetHolder()
		t.row("loses", "0s", formatClaims(h.GetGrant().GetClaims()), ownerName(h.GetSessionId(), h.GetOwner())+formatWho(h))
	}
	for _, p := range slices.Concat(res.GetNext(), res.GetAborted()) {
		w, effect := p.GetWaiter(), strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(p.GetOutcome().String(), "OUTCOME_"), "_", " "))
		t.row(effect, formatDuration(p.GetDelay()), formatClaims(w.GetClaims()), ownerName(w.GetSessionId(), w.GetOwner())+formatWho(w))
	}
	if err := t.flush(); err != nil {
		return err
	}
	next := "and grant " + pluralize(int(res.GetNextTotal()), "waiting request")
	if res.GetIncomplete() {
		next = "and involves too many others to predict who is next"
	}
	fmt.Fprintf(a.stdout, "\nNothing was changed. The revocation would end %s %s.\n", pluralize(int(res.GetLostTotal()), "grant"), next)
	if !res.GetAllowed() {
		fmt.Fprintln(a.stdout, "You are not allowed to perform it.")
	}
	return nil
}

func parseSession(s string) (uint64, error) {
	id, err := strconv.ParseUint(strings.TrimPrefix(s, "s"), 10, 64)
	if err != nil || id == 0 {
		return 0, usageError("list session IDs with: holdfast sessions", "invalid session ID %q", s)
	}
	return id, nil
}

func newRevokePrincipalCommand(a *app, reason *string) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "principal PRINCIPAL",
		Short: "Revoke all sessions of a principal",
		Long: `List the principal's sessions and revoke them one by one. Revoke its tokens or remove
its roles first, or its clients will open new sessions.`,
		Example: `  holdfast revoke principal token:billing --all-namespaces --reason "token leaked"`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !isPrincipal(args[0]) {
				return usageError("use a principal that 'holdfast sessions' shows, such as token:billing", "invalid principal %q", args[0])
			}
			ctx, stop := cancelOnInterrupt(cmd.Context())
			defer stop()
			return a.revokePrincipal(ctx, args[0], a.sessionNamespace(all), *reason)
		},
	}
	addAllNamespacesFlag(cmd, &all)
	return cmd
}

func (a *app) revokePrincipal(ctx context.Context, principal, namespace, reason string) error {
	scope := "all namespaces"
	if namespace != policy.Wildcard {
		scope = "namespace " + cmp.Or(namespace, "default") + " (see --all-namespaces)"
		if err := a.requireRevoke(ctx, namespace); err != nil {
			return err
		}
	}
	listed, err := a.fetchSessions(ctx, &holdfastv1.ListSessionsRequest{Namespace: namespace, PageSize: pageSize})
	if err != nil {
		return err
	}
	sessions := slices.DeleteFunc(listed.GetSessions(), func(s *holdfastv1.SessionInfo) bool { return s.GetPrincipal() != principal })
	if a.format == outputText {
		fmt.Fprintf(a.stderr, "%s has %s in %s\n", printable(principal), pluralize(len(sessions), "session"), scope)
	}
	return a.revokeSessions(ctx, sessions, reason)
}

// requireRevoke fails unless the caller may revoke in the whole namespace. With partial access, the
// listing would omit other principals' sessions, and the command would seem to have succeeded.
func (a *app) requireRevoke(ctx context.Context, namespace string) error {
	res, err := invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.CheckAccessResponse, error) {
		return n.auth.CheckAccess(ctx, &holdfastv1.CheckAccessRequest{Action: policy.Revoke.String(), Namespace: namespace})
	})
	if err == nil && !res.GetAllowed() {
		return exitErrorf(exitDenied, deniedHint, "revoking sessions requires the revoke action on the whole namespace")
	}
	return err
}

// revokeSessions skips the sessions that have ended since they were listed.
func (a *app) revokeSessions(ctx context.Context, sessions []*holdfastv1.SessionInfo, reason string) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.close()
	for _, s := range sessions {
		request := &holdfastv1.RevokeSessionRequest{SessionId: s.GetSessionId(), Namespace: s.GetNamespace(), Reason: reason}
		_, err := callWithRetry(ctx, c, a.timeout, true,
			tolerateAlreadyEnded(func(ctx context.Context, n *nodeClient) (*holdfastv1.RevokeSessionResponse, error) {
				return n.admin.RevokeSession(ctx, request)
			}))
		switch rejection := errorDetail(err).GetReason(); {
		case err == nil:
			_ = a.printResult(s, "revoked session=%d namespace=%s", s.GetSessionId(), s.GetNamespace()) // run reports write errors
		case rejection != holdfastv1.ErrorReason_ERROR_REASON_SESSION_EXPIRED &&
			rejection != holdfastv1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND:
			return err
		}
	}
	return nil
}
