package control

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newRequestReleaseCommand(env *cmdutil.Env) *cobra.Command {
	var all, wait bool
	var grant string
	var revokeAfter time.Duration
	request := &holdfastv1.RequestReleaseRequest{}
	cmd := &cobra.Command{
		Use:   "request-release PREFIX | request-release --grant GRANT",
		Short: "Ask holders to release their locks",
		Long: `Ask the current holders of PREFIX and of the names below it to release their locks.
With --revoke-after, the cluster revokes each grant that is still held by then. A request
cannot be withdrawn, and its deadline cannot be postponed.

Run 'holdfast freeze' first to keep new holders out. With --revoke-after, the command
lists what would still block PREFIX after the deadline, and then exits with 1. With
--wait, it exits with 0 only once PREFIX is free, including its lock delays.`,
		Example: `  holdfast request-release db --reason "schema migration" --revoke-after 2m --wait
  holdfast request-release --grant 1799049600250035-7301948265530412877`,
		Args: cobra.MaximumNArgs(1),
		RunE: cmdutil.Interruptible(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("revoke-after") && revokeAfter == 0 {
				return exit.Usagef("to end a grant immediately, use: holdfast revoke grant", "--revoke-after must be at least 100ms")
			}
			if wait && (revokeAfter == 0 || cmd.Flags().Changed("grant")) {
				return exit.Usagef("", "--wait needs --revoke-after, and PREFIX or --all")
			}
			request.Namespace, request.RevokeAfter = env.Namespace, cmdutil.OptionalDuration(revokeAfter)
			if !cmd.Flags().Changed("grant") {
				prefix, err := prefixArgument(args, all)
				if err != nil {
					return err
				}
				if strings.HasSuffix(prefix, "*") {
					return exit.Usagef("use a lock name, which matches itself and all names below it", "prefix: %q ends with *", prefix)
				}
				return (&drain{Env: env, prefix: prefix, request: request, asked: map[int64]bool{}}).run(ctx, wait)
			}
			if all || len(args) > 0 {
				return exit.Usagef("", "--grant cannot be combined with PREFIX or --all")
			}
			ref, err := cmdutil.ParseGrant(grant)
			if err != nil {
				return err
			}
			request.GrantId, request.SessionId = ref.GrantID, ref.SessionID
			res, err := requestRelease(ctx, env, request)
			if err != nil || revokeAfter == 0 {
				return err
			}
			var left remaining
			deadline := res.GetStamp().GetTimeMs() + revokeAfter.Milliseconds()
			if err := addSuccessors(ctx, env, &left, res.GetGrant(), ref.SessionID, res.GetStamp(), deadline); err != nil {
				return err
			}
			return left.err(successorSummary)
		}),
	}
	cmd.Flags().BoolVar(&all, "all", false, "ask every holder in the namespace")
	cmd.Flags().StringVar(&grant, "grant", "", "ask only the holder of this grant `reference`")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "explanation sent to the holders")
	cmd.Flags().DurationVar(&revokeAfter, "revoke-after", 0, "revoke the grants after this time (100ms to 30d; default: never)")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the names are free")
	return cmd
}

func requestRelease(ctx context.Context, env *cmdutil.Env, request *holdfastv1.RequestReleaseRequest) (*holdfastv1.RequestReleaseResponse, error) {
	res, err := cmdutil.CallWithRetry(ctx, env, env.Timeout, cmdutil.Bind((*cmdutil.Node).RequestRelease, request))
	if err != nil {
		return nil, err
	}
	return res, env.PrintResult(res, "requested release of %s grant=%s%s", output.ClaimsShort(res.GetGrant().GetClaims()),
		output.GrantRef(request.GetGrantId(), request.GetSessionId()), output.Revocation(res.GetGrant(), res.GetStamp()))
}
