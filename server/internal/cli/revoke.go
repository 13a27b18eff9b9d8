package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func newRevokeCommand(a *app) *cobra.Command {
	var reason string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "revoke",
		Short: "Forcibly end a grant or a session",
		Long: `Forcibly end another client's grant or session. The lock passes to the next waiter
immediately, unless the grant has a lock delay. The holder is notified, but it may still
have writes in flight, which only a fencing token check can reject.

If the client still holds the same names through other grants, such as nested ones, the
command lists them and exits with 1.`,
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
			// Only the preview has the grant's claims. Its failure must not prevent the revocation.
			preview, previewErr := a.fetchPreview(cmd.Context(), grant.SessionID, grant.GrantID)
			res, err := invoke(cmd.Context(), a, true,
				tolerateAlreadyEnded(func(ctx context.Context, n *nodeClient) (*holdfastv1.RevokeGrantResponse, error) {
					return n.admin().RevokeGrant(ctx, &holdfastv1.RevokeGrantRequest{
						GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: a.namespace, Reason: reason,
					})
				}))
			if err != nil {
				return err
			}
			if err := a.printResult(res, "%s grant=%s", revokedOrEnded(res.GetStamp()), grant); err != nil {
				return err
			}
			return a.checkRevoked(cmd.Context(), preview, previewErr)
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
			preview, previewErr := a.fetchPreview(cmd.Context(), id, 0)
			res, err := invoke(cmd.Context(), a, true,
				tolerateAlreadyEnded(func(ctx context.Context, n *nodeClient) (*holdfastv1.RevokeSessionResponse, error) {
					return n.admin().RevokeSession(ctx, &holdfastv1.RevokeSessionRequest{SessionId: id, Namespace: a.namespace, Reason: reason})
				}))
			if err != nil {
				return err
			}
			if err := a.printResult(res, "%s session=%d", revokedOrEnded(res.GetStamp()), id); err != nil {
				return err
			}
			return a.checkRevoked(cmd.Context(), preview, previewErr)
		},
	})
	for _, sub := range cmd.Commands() {
		sub.Flags().BoolVar(&dryRun, "dry-run", false, "only show who would lose locks and who would be next")
	}
	cmd.AddCommand(newRevokePrincipalCommand(a, &reason))
	return cmd
}

// revokedOrEnded describes the result of a revocation. It has no stamp if a retry found that the target had ended,
// which its holder may have caused.
func revokedOrEnded(stamp *holdfastv1.Stamp) string {
	if stamp == nil {
		return "revoked or already ended"
	}
	return "revoked"
}

func (a *app) fetchPreview(ctx context.Context, session uint64, grant int64) (*holdfastv1.PreviewRevokeResponse, error) {
	return invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.PreviewRevokeResponse, error) {
		return n.browse().PreviewRevoke(ctx, &holdfastv1.PreviewRevokeRequest{SessionId: session, GrantId: grant, Namespace: a.namespace})
	})
}

// previewRevoke prints the effect of revoking a grant, or the whole session if grant is 0 (HF-9.9).
func (a *app) previewRevoke(ctx context.Context, session uint64, grant int64) error {
	res, err := a.fetchPreview(ctx, session, grant)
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
