package cli

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func newRevokeCommand(a *app) *cobra.Command {
	var reason string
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
	return cmd
}

func parseSession(s string) (uint64, error) {
	id, err := strconv.ParseUint(strings.TrimPrefix(s, "s"), 10, 64)
	if err != nil || id == 0 {
		return 0, usageError("list session IDs with: holdfast sessions", "invalid session ID %q", s)
	}
	return id, nil
}
