package control

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newRevokeCommand(env *cmdutil.Env) *cobra.Command {
	var reason string
	var dryRun bool
	cmd := cmdutil.Group(&cobra.Command{
		Use:   "revoke",
		Short: "Forcibly end grants or sessions",
		Long: `Forcibly end another client's grant or session. The lock passes to the next waiter
immediately, unless the grant has a lock delay. The holder is notified, but it may still
have writes in flight, which only a fencing token check can reject.

If the client still holds the same names through other grants, such as nested ones, the
command lists them and exits with 1.`,
		Example: `  holdfast revoke lock nightly-report --reason "stuck since noon"
  holdfast revoke grant 1799049600250035-7301948265530412877
  holdfast revoke session 7301948265530412877`,
	})
	cmd.PersistentFlags().StringVar(&reason, "reason", "", "explanation sent to the holder")
	cmd.AddCommand(&cobra.Command{
		Use: "grant GRANT", Short: "Revoke a grant by the reference that 'get' shows", Args: cobra.ExactArgs(1),
		Example: `  holdfast revoke grant 1799049600250035-7301948265530412877`,
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := cmdutil.ParseGrant(args[0])
			if err != nil {
				return err
			}
			if dryRun {
				return previewRevoke(cmd.Context(), env, grant.SessionID, grant.GrantID)
			}
			// Only the preview has the grant's claims. Its failure must not prevent the revocation.
			preview, previewErr := fetchPreview(cmd.Context(), env, grant.SessionID, grant.GrantID)
			if err := revokeGrant(cmd.Context(), env, grant, reason); err != nil {
				return err
			}
			return checkRevoked(cmd.Context(), env, preview, previewErr)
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
				return previewRevoke(cmd.Context(), env, id, 0)
			}
			preview, previewErr := fetchPreview(cmd.Context(), env, id, 0)
			request := &holdfastv1.RevokeSessionRequest{SessionId: id, Namespace: env.Namespace, Reason: reason}
			res, err := cmdutil.InvokeFunc(cmd.Context(), env, true, cmdutil.TolerateAlreadyEnded((*cmdutil.Node).RevokeSession, request))
			if err != nil {
				return err
			}
			if err := env.PrintResult(res, "%s session=%d", revokedOrEnded(res.GetStamp()), id); err != nil {
				return err
			}
			return checkRevoked(cmd.Context(), env, preview, previewErr)
		},
	})
	for _, sub := range cmd.Commands() {
		sub.Flags().BoolVar(&dryRun, "dry-run", false, "only show who would lose locks and who would be next")
	}
	cmd.AddCommand(newRevokeLockCommand(env, &reason), newRevokePrincipalCommand(env, &reason))
	return cmd
}

func revokeGrant(ctx context.Context, env *cmdutil.Env, grant holdfast.GrantRef, reason string) error {
	request := &holdfastv1.RevokeGrantRequest{GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: env.Namespace, Reason: reason}
	res, err := cmdutil.InvokeFunc(ctx, env, true, cmdutil.TolerateAlreadyEnded((*cmdutil.Node).RevokeGrant, request))
	if err != nil {
		return err
	}
	return env.PrintResult(res, "%s grant=%s", revokedOrEnded(res.GetStamp()), grant)
}

// revokedOrEnded describes the result of a revocation. It has no stamp if a retry found that the target had ended,
// which its holder may have caused.
func revokedOrEnded(stamp *holdfastv1.Stamp) string {
	if stamp == nil {
		return "revoked or already ended"
	}
	return "revoked"
}

func fetchPreview(ctx context.Context, env *cmdutil.Env, session uint64, grant int64) (*holdfastv1.PreviewRevokeResponse, error) {
	return cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).PreviewRevoke,
		&holdfastv1.PreviewRevokeRequest{SessionId: session, GrantId: grant, Namespace: env.Namespace})
}

// notAllowedNote ends the preview of a revocation that would be denied.
const notAllowedNote = "You are not allowed to perform it."

// previewRevoke prints the effect of revoking a grant, or the whole session if grant is 0 (HF-9.9).
func previewRevoke(ctx context.Context, env *cmdutil.Env, session uint64, grant int64) error {
	res, err := fetchPreview(ctx, env, session, grant)
	if err != nil {
		return err
	}
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, res)
	}
	if err := printEffects(env.Stdout, res); err != nil {
		return err
	}
	next := "and grant " + output.Pluralize(int(res.GetNextTotal()), "waiting request")
	if res.GetIncomplete() {
		next = "and involves too many others to predict who is next"
	}
	fmt.Fprintf(env.Stdout, "\nNothing was changed. The revocation would end %s %s.\n", output.Pluralize(int(res.GetLostTotal()), "grant"), next)
	if !res.GetAllowed() {
		fmt.Fprintln(env.Stdout, notAllowedNote)
	}
	return nil
}

func printEffects(w io.Writer, res *holdfastv1.PreviewRevokeResponse) error {
	t := output.NewTable(w, "EFFECT", "AFTER", "LOCK", "OWNER")
	for _, lost := range res.GetLost() {
		h := lost.GetHolder()
		t.Row("loses", "0s", output.Claims(h.GetGrant().GetClaims()), output.OwnerName(h.GetSessionId(), h.GetOwner())+output.Who(h))
	}
	for _, p := range slices.Concat(res.GetNext(), res.GetAborted()) {
		w := p.GetWaiter()
		t.Row(output.Outcome(p.GetOutcome()), output.Duration(p.GetDelay()), output.Claims(w.GetClaims()), output.OwnerName(w.GetSessionId(), w.GetOwner())+output.Who(w))
	}
	return t.Flush()
}

func parseSession(s string) (uint64, error) {
	id, err := strconv.ParseUint(strings.TrimPrefix(s, "s"), 10, 64)
	if err != nil || id == 0 {
		return 0, exit.Usagef("list session IDs with: holdfast sessions", "invalid session ID %q", s)
	}
	return id, nil
}
