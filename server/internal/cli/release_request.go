package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func newRequestReleaseCommand(a *app) *cobra.Command {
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
  holdfast request-release --grant 35-7301948265530412877`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("revoke-after") && revokeAfter == 0 {
				return usageError("to end a grant immediately, use: holdfast revoke grant", "--revoke-after must be at least 100ms")
			}
			if wait && (revokeAfter == 0 || cmd.Flags().Changed("grant")) {
				return usageError("", "--wait needs --revoke-after, and PREFIX or --all")
			}
			request.Namespace, request.RevokeAfter = a.namespace, optionalDuration(revokeAfter)
			ctx, stop := cancelOnInterrupt(cmd.Context())
			defer stop()
			if !cmd.Flags().Changed("grant") {
				prefix, err := prefixArgument(args, all)
				if err != nil {
					return err
				}
				if strings.HasSuffix(prefix, "*") {
					return usageError("use a lock name, which matches itself and all names below it", "prefix: %q ends with *", prefix)
				}
				return (&drain{app: a, prefix: prefix, request: request, asked: map[int64]bool{}}).run(ctx, wait)
			}
			if all || len(args) > 0 {
				return usageError("", "--grant cannot be combined with PREFIX or --all")
			}
			ref, err := parseGrant(grant)
			if err != nil {
				return err
			}
			request.GrantId, request.SessionId = ref.GrantID, ref.SessionID
			res, err := a.requestRelease(ctx, request)
			if err != nil || revokeAfter == 0 {
				return err
			}
			var left remaining
			deadline := res.GetStamp().GetTimeMs() + revokeAfter.Milliseconds()
			if err := a.addSuccessors(ctx, &left, res.GetGrant(), ref.SessionID, res.GetStamp(), deadline); err != nil {
				return err
			}
			return left.err(successorSummary)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "ask every holder in the namespace")
	cmd.Flags().StringVar(&grant, "grant", "", "ask only the holder of this grant `reference`")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "explanation sent to the holders")
	cmd.Flags().DurationVar(&revokeAfter, "revoke-after", 0, "revoke the grants after this time (100ms to 30d; default: never)")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the names are free")
	return cmd
}

func (a *app) requestRelease(ctx context.Context, request *holdfastv1.RequestReleaseRequest) (*holdfastv1.RequestReleaseResponse, error) {
	res, err := callWithRetry(ctx, a, a.timeout, func(ctx context.Context, n *nodeClient) (*holdfastv1.RequestReleaseResponse, error) {
		return n.admin().RequestRelease(ctx, request)
	})
	if err != nil {
		return nil, err
	}
	return res, a.printResult(res, "requested release of %s grant=%s%s", formatClaimsShort(res.GetGrant().GetClaims()),
		grantRef(request.GetGrantId(), request.GetSessionId()), formatRevocation(res.GetGrant(), res.GetStamp()))
}

// formatRevocation returns ", revoked in 5s" if the grant's release request has a deadline.
func formatRevocation(g *holdfastv1.Grant, now *holdfastv1.Stamp) string {
	deadline := g.GetReleaseRequested().GetDeadlineMs()
	if deadline == 0 {
		return ""
	}
	return fmt.Sprintf(", revoked in %s", roundDuration(time.Duration(max(deadline-now.GetTimeMs(), 0))*time.Millisecond))
}

// printControls prints a lock's freeze, and the minimum holds and release requests of its holders.
func (a *app) printControls(l *holdfastv1.Lock, now *holdfastv1.Stamp) {
	if f := l.GetFreeze(); f != nil {
		fmt.Fprintf(a.stdout, "\nfreeze of %s: %s\n", formatPrefix(f.GetPrefix()), printable(f.GetReason()))
	}
	for _, h := range l.GetHolders() {
		g := h.GetGrant()
		if h.GetMinHoldLeft() != nil {
			fmt.Fprintf(a.stdout, "\ngrant %d has %s of its minimum hold remaining\n", g.GetId(), formatDuration(h.GetMinHoldLeft()))
		}
		if n := g.GetReleaseRequested(); n != nil {
			fmt.Fprintf(a.stdout, "\ngrant %d was asked to release (%s)%s\n", g.GetId(),
				joinDetails(formatEnum(n.GetCause().String(), "RELEASE_CAUSE_"), printable(n.GetReason())), formatRevocation(g, now))
		}
	}
}

// signalValue is a flag that names a signal, such as TERM or SIGUSR1.
type signalValue syscall.Signal

func (s *signalValue) String() string { return unix.SignalName(syscall.Signal(*s)) }
func (s *signalValue) Type() string   { return "signal" }

func (s *signalValue) Set(name string) error {
	if *s = signalValue(unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG"))); *s == 0 {
		return errors.New("must be the name of a signal, such as TERM or USR1")
	}
	return nil
}
