package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func newRenewCommand(a *app) *cobra.Command {
	var lease, minHold time.Duration
	cmd := &cobra.Command{
		Use:   "renew GRANT",
		Short: "Renew a grant for another TTL",
		Long: `Renew a grant, identified by the reference that 'acquire' printed. This resets its
TTL and its lease, if it has one. Prints the time remaining until it expires.`,
		Example: `  holdfast renew 35-7301948265530412877`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := parseGrant(args[0])
			if err != nil {
				return err
			}
			request := &holdfastv1.RenewRequest{
				GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: a.namespace, RequestId: newRequestID(),
				Lease: optionalDuration(lease), MinHold: optionalDuration(minHold),
			}
			res, err := invoke(cmd.Context(), a, true,
				func(ctx context.Context, n *nodeClient) (*holdfastv1.RenewResponse, error) {
					return n.locks().Renew(ctx, request)
				})
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return printJSON(a.stdout, res)
			}
			fmt.Fprintf(a.stdout, "renewed grant=%s token=%d expires_in=%s\n", grant,
				res.GetGrant().GetToken(), formatDuration(res.GetGrant().GetExpiresIn()))
			return nil
		},
	}
	cmd.Flags().DurationVar(&lease, "lease", 0, "new duration of the grant's lease, if it has one")
	cmd.Flags().DurationVar(&minHold, "min-hold", 0, "new minimum hold, counted from now")
	return cmd
}

func newReleaseCommand(a *app) *cobra.Command {
	var waive bool
	cmd := &cobra.Command{
		Use:   "release GRANT",
		Short: "Release a grant",
		Long: `Release a grant by the reference that 'acquire' printed. The command fails and changes
nothing if the reference is mistyped, the grant has ended, or --namespace names another
namespace. To take a lock away from another client, use 'revoke'.`,
		Example: `  holdfast release 35-7301948265530412877`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := parseGrant(args[0])
			if err != nil {
				return err
			}
			request := &holdfastv1.ReleaseRequest{
				GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: a.namespace, RequestId: newRequestID(),
				WaiveMinHold: waive,
			}
			res, err := invoke(cmd.Context(), a, true,
				tolerateAlreadyEnded(func(ctx context.Context, n *nodeClient) (*holdfastv1.ReleaseResponse, error) {
					return n.locks().Release(ctx, request)
				}))
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return printJSON(a.stdout, res)
			}
			if res.GetDepth() > 0 {
				fmt.Fprintf(a.stdout, "released grant=%s, remaining depth %d\n", grant, res.GetDepth())
				return nil
			}
			fmt.Fprintf(a.stdout, "released grant=%s\n", grant)
			return nil
		},
	}
	cmd.Flags().BoolVar(&waive, "waive-min-hold", false, "free the lock at once, even if its minimum hold has not ended")
	return cmd
}

func parseGrant(s string) (holdfast.GrantRef, error) {
	ref, err := holdfast.ParseGrantRef(s)
	if err != nil {
		return ref, usageError("a grant ID or token alone is not enough; copy the whole reference from 'holdfast acquire' or 'holdfast get NAME'",
			"grant %q is not of the form GRANT-SESSION", s)
	}
	return ref, nil
}

// grantRef formats a reference that parseGrant accepts.
func grantRef(grant int64, session uint64) string {
	return holdfast.GrantRef{GrantID: grant, SessionID: session}.String()
}
