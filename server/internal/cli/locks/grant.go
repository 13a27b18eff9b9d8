package locks

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newRenewCommand(env *cmdutil.Env) *cobra.Command {
	var lease, minHold time.Duration
	cmd := &cobra.Command{
		Use:   "renew GRANT",
		Short: "Renew a grant for another TTL",
		Long: `Renew a grant, identified by the reference that 'acquire' printed. This resets its
TTL and its lease, if it has one. Prints the time remaining until it expires.`,
		Example: `  holdfast renew 1799049600250035-7301948265530412877`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := cmdutil.ParseGrant(args[0])
			if err != nil {
				return err
			}
			request := &holdfastv1.RenewRequest{
				GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: env.Namespace, RequestId: newRequestID(),
				Lease: cmdutil.OptionalDuration(lease), MinHold: cmdutil.OptionalDuration(minHold),
			}
			res, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).Renew, request)
			if err != nil {
				return err
			}
			if res.GetWasCached() { // HF-32.18
				return &exit.Error{Code: exit.Usage, Reason: string(holdfast.ErrInvalidArgument),
					Message: fmt.Sprintf("grant %s is cached, so its reference may name an earlier use", grant),
					Hint:    "acquire that lock without the cached option, if it has to be used by its reference"}
			}
			return env.PrintResult(res, "renewed grant=%s token=%d expires_in=%s", grant,
				res.GetGrant().GetToken(), output.Duration(res.GetGrant().GetExpiresIn()))
		},
	}
	cmd.Flags().DurationVar(&lease, "lease", 0, "new duration of the grant's lease, if it has one")
	cmd.Flags().DurationVar(&minHold, "min-hold", 0, "new minimum hold, counted from now")
	return cmd
}

func newReleaseCommand(env *cmdutil.Env) *cobra.Command {
	var waive bool
	cmd := &cobra.Command{
		Use:   "release GRANT",
		Short: "Release a grant",
		Long: `Release a grant by the reference that 'acquire' printed. The command fails and changes
nothing if the reference is mistyped, the grant has ended, or --namespace names another
namespace. To take a lock away from another client, use 'revoke'.`,
		Example: `  holdfast release 1799049600250035-7301948265530412877`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := cmdutil.ParseGrant(args[0])
			if err != nil {
				return err
			}
			request := &holdfastv1.ReleaseRequest{
				GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: env.Namespace, RequestId: newRequestID(),
				WaiveMinHold: waive, RefuseCached: true,
			}
			res, err := cmdutil.InvokeFunc(cmd.Context(), env, true, cmdutil.TolerateAlreadyEnded((*cmdutil.Node).Release, request))
			if err != nil {
				return err
			}
			if res.GetDepth() > 0 {
				return env.PrintResult(res, "released grant=%s, remaining depth %d", grant, res.GetDepth())
			}
			return env.PrintResult(res, "released grant=%s", grant)
		},
	}
	cmd.Flags().BoolVar(&waive, "waive-min-hold", false, "free the lock at once, even if its minimum hold has not ended")
	return cmd
}

// newRequestID returns an ID that lets the server deduplicate retries in an implicit session. It is
// random because separate CLI invocations cannot share a counter.
func newRequestID() uint64 { return rand.Uint64()>>2 | 1<<32 }
