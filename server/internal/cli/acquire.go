package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// withdrawLimit bounds how long Ctrl-C takes while a lock is being acquired.
const withdrawLimit = 2 * time.Second

func itoa(i int) string { return strconv.Itoa(i) }

// acquireFlags are the flags that say how a lock is acquired; `acquire` and `lock` share them.
type acquireFlags struct {
	wait      time.Duration
	ttl       time.Duration
	shared    bool
	mode      string
	lease     time.Duration
	maxHold   time.Duration
	lockDelay time.Duration
	priority  int32
	metadata  string
	noReentry bool
	parents   []holdfast.GrantRef // from the environment
}

func (f *acquireFlags) register(cmd *cobra.Command, wait string) {
	flags := cmd.Flags()
	flags.DurationVarP(&f.wait, "wait", "w", f.wait, wait)
	flags.DurationVar(&f.ttl, "ttl", f.ttl, "how long the lock outlives its client, 1s to 24h")
	flags.BoolVarP(&f.shared, "shared", "s", false, "hold it together with other shared holders")
	flags.StringVar(&f.mode, "mode", "X", "mode: X, S, IS, IX or SIX (--shared is --mode S)")
	flags.DurationVar(&f.lease, "lease", 0, "a lease of its own, 100ms to 30d, besides the ttl")
	flags.DurationVar(&f.maxHold, "max-hold", 0, "longest hold whatever is renewed, 100ms to 30d")
	flags.DurationVar(&f.lockDelay, "lock-delay", 0,
		"how long the name stays shut if the holder dies, up to 60s")
	flags.Int32Var(&f.priority, "priority", 0, "-100 to 100; higher goes first")
	flags.StringVar(&f.metadata, "metadata", "", "text shown to those who look (default who and where)")
	flags.BoolVar(&f.noReentry, "no-reentry", false, "wait for enclosing 'holdfast lock' commands like an unrelated caller")
	cmd.MarkFlagsMutuallyExclusive("shared", "mode")
	cmd.PreRunE = func(*cobra.Command, []string) error { return f.readParents() }
}

func (f *acquireFlags) parsedMode() (holdfastv1.Mode, error) {
	if f.shared {
		return holdfastv1.Mode_MODE_SHARED, nil
	}
	for m := range holdfastv1.Mode_name {
		if mode := holdfastv1.Mode(m); m != 0 && strings.EqualFold(modeName(mode), f.mode) {
			return mode, nil
		}
	}
	return 0, usageError("modes are X (exclusive), S (shared), IS, IX and SIX", "mode %q is not one", f.mode)
}

func newAcquireCommand(a *app) *cobra.Command {
	f := &acquireFlags{ttl: 30 * time.Second}
	cmd := &cobra.Command{
		Use:   "acquire NAME...",
		Short: "Acquire a lock and leave it held",
		Long: `Acquire a lock and leave it held, without a session: it ends with 'release', or
when the ttl has passed without a 'renew'. Several names are acquired all at once
or not at all. For a command that runs under a lock use 'lock', which renews by
itself and stops the command when the lock is lost.

Prints the grant reference (for 'release' and 'renew') and the fencing token (for
the resource). Exit code 75 if the lock was not got in time.`,
		Example: `  holdfast acquire orders/42                       # try once
  holdfast acquire orders/42 --wait 5s --ttl 1m
  holdfast acquire orders/42 stock/7 --wait 5s     # both or neither
  grant=$(holdfast acquire orders/42 -o json | jq -r .ref)`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			mode, err := f.parsedMode()
			if err != nil {
				return err
			}
			request := f.request(a, names, mode)
			ctx, stop := untilInterrupted(cmd.Context())
			defer stop()
			return a.acquire(ctx, request)
		},
	}
	f.register(cmd, "how long to wait for it, up to 24h (default: try once)")
	return cmd
}

func (f *acquireFlags) request(a *app, names []string, mode holdfastv1.Mode) *holdfastv1.AcquireRequest {
	request := &holdfastv1.AcquireRequest{
		Wait: optionalDuration(f.wait), Ttl: durationpb.New(f.ttl), Priority: f.priority,
		Lease: optionalDuration(f.lease), MaxHold: optionalDuration(f.maxHold),
		LockDelay: optionalDuration(f.lockDelay), Metadata: f.metadata, Namespace: a.namespace,
	}
	if request.Metadata == "" {
		request.Metadata = processMetadata("acquire")
	}
	for _, p := range f.parents {
		request.Parents = append(request.Parents, &holdfastv1.GrantRef{GrantId: p.GrantID, SessionId: p.SessionID})
	}
	for _, name := range names {
		request.Claims = append(request.Claims, &holdfastv1.Claim{Name: name, Mode: mode})
	}
	return request
}

func optionalDuration(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// acquire asks for the lock and prints what came of it.
func (a *app) acquire(ctx context.Context, request *holdfastv1.AcquireRequest) error {
	s, err := a.connectTo()
	if err != nil {
		return err
	}
	defer s.close()
	if err := a.checkOneCluster(ctx, clusterCheckGrace); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // interrupted during the check: there is nothing to withdraw
		return err
	}
	res, err := a.acquireOnce(ctx, s, request)
	if err != nil {
		return err
	}
	names := claimNames(request.GetClaims())
	if res.GetOutcome() != holdfastv1.Outcome_OUTCOME_GRANTED {
		return a.notGot(names, res)
	}
	g := res.GetGrant()
	ref := grantRef(g.GetId(), res.GetSessionId())
	if a.format == outputJSON {
		object, err := marshalJSON(res)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(a.stdout, "%s,\"ref\":%q}\n", object[:len(object)-1], ref) // the response plus one field
		return err
	}
	fmt.Fprintf(a.stdout, "granted %s grant=%s token=%d expires_in=%s\n",
		claimsWords(g.GetClaims()), ref, g.GetToken(), durationText(g.GetExpiresIn()))
	return nil
}

// acquireOnce repeats one acquire, under one nonce, until it has its outcome. A node that loses
// the call's connection cancels the wait (HF-4.12); that is not what the user asked for, so the
// request is made anew.
func (a *app) acquireOnce(ctx context.Context, s *service, request *holdfastv1.AcquireRequest,
) (*holdfastv1.AcquireResponse, error) {
	wait := request.GetWait().AsDuration()
	until := time.Now().Add(wait)
	for {
		request.Nonce = nonce()
		res, err := call(ctx, s, a.timeout+wait, true,
			func(ctx context.Context, n *node) (*holdfastv1.AcquireResponse, error) {
				return n.locks.Acquire(ctx, request)
			})
		if ctx.Err() != nil {
			s.withdraw(request)
		}
		left := time.Until(until)
		if err != nil || res.GetOutcome() != holdfastv1.Outcome_OUTCOME_CANCELLED || left <= 0 {
			return res, err
		}
		request = proto.CloneOf(request)
		request.Wait = durationpb.New(left)
	}
}

// withdraw gives back what an acquire may have got whose answer nobody waits for any more. The node cancels the
// wait of a call that breaks off, but keeps a grant that came first for the retry: this is one.
func (s *service) withdraw(request *holdfastv1.AcquireRequest) {
	res, err := call(context.Background(), s, withdrawLimit, true,
		func(ctx context.Context, n *node) (*holdfastv1.AcquireResponse, error) {
			return n.locks.Acquire(ctx, request)
		})
	if err != nil || res.GetOutcome() != holdfastv1.Outcome_OUTCOME_GRANTED {
		return
	}
	release := &holdfastv1.ReleaseRequest{GrantId: res.GetGrant().GetId(), SessionId: res.GetSessionId(), RequestId: requestID()}
	_, _ = call(context.Background(), s, withdrawLimit, true, // if it fails too, the ttl ends it
		func(ctx context.Context, n *node) (*holdfastv1.ReleaseResponse, error) {
			return n.locks.Release(ctx, release)
		})
}

// notGot prints who is in the way and returns the error that leaves with 75.
func (a *app) notGot(names string, res *holdfastv1.AcquireResponse) error {
	if a.format == outputJSON {
		if err := printJSON(a.stdout, res); err != nil {
			return err
		}
		return exitWith(exitNotGot)
	}
	message := fmt.Sprintf("%s: %s", names, outcomeWords(res.GetOutcome()))
	if d := res.GetDetail(); d != "" {
		message += " (" + d + ")"
	}
	for _, b := range res.GetBlockers() {
		fmt.Fprintf(a.stderr, "  %s\n", blockerText(b))
	}
	if more := int(res.GetBlockersTotal()) - len(res.GetBlockers()); more > 0 {
		fmt.Fprintf(a.stderr, "  and %d more\n", more)
	}
	if c := res.GetCycle(); c != nil {
		fmt.Fprintf(a.stderr, "  %s\n", cycleText(c))
	}
	held := names // `get` takes one name, and of several not all are held
	if blockers := res.GetBlockers(); len(blockers) > 0 {
		held = blockers[0].GetName()
	}
	hint := "raise --wait, or see who holds it: holdfast get " + held
	if res.GetOutcome() == holdfastv1.Outcome_OUTCOME_DEADLOCK_VICTIM {
		hint = "release what you hold, and try again"
	}
	return failure(exitNotGot, hint, "%s", message)
}

func claimNames(claims []*holdfastv1.Claim) string {
	names := make([]string, len(claims))
	for i, c := range claims {
		names[i] = c.GetName()
	}
	return strings.Join(names, " ")
}

// claimsWords lists names, each with its mode where that is not the usual one.
func claimsWords(claims []*holdfastv1.Claim) string {
	parts := make([]string, len(claims))
	for i, c := range claims {
		parts[i] = printable(c.GetName())
		if m := modeName(c.GetMode()); m != "X" {
			parts[i] += "(" + m + ")"
		}
	}
	return strings.Join(parts, " ")
}

func newRenewCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "renew GRANT",
		Short: "Renew a grant, so that it lives for another ttl",
		Long: `Renew a grant by the reference that 'acquire' printed: its ttl begins anew,
and so does its lease if it has one. Prints how long it may be relied on.`,
		Example: `  holdfast renew 35-7301948265530412877`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := parseGrant(args[0])
			if err != nil {
				return err
			}
			request := &holdfastv1.RenewRequest{
				GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: a.namespace, RequestId: requestID(),
			}
			res, err := callService(cmd.Context(), a, true,
				func(ctx context.Context, n *node) (*holdfastv1.RenewResponse, error) {
					return n.locks.Renew(ctx, request)
				})
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return printJSON(a.stdout, res)
			}
			fmt.Fprintf(a.stdout, "renewed grant=%s token=%d expires_in=%s\n", grant,
				res.GetGrant().GetToken(), durationText(res.GetGrant().GetExpiresIn()))
			return nil
		},
	}
}

func newReleaseCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "release GRANT",
		Short: "Release a grant",
		Long: `Release a grant by the reference that 'acquire' printed. The command fails and changes
nothing if the reference is mistyped, the grant has ended, or --namespace names another
namespace. To end what somebody else holds, use 'revoke'.`,
		Example: `  holdfast release 35-7301948265530412877`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			grant, err := parseGrant(args[0])
			if err != nil {
				return err
			}
			request := &holdfastv1.ReleaseRequest{
				GrantId: grant.GrantID, SessionId: grant.SessionID, Namespace: a.namespace, RequestId: requestID(),
			}
			res, err := callService(cmd.Context(), a, true,
				ending(func(ctx context.Context, n *node) (*holdfastv1.ReleaseResponse, error) {
					return n.locks.Release(ctx, request)
				}))
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return printJSON(a.stdout, res)
			}
			if res.GetDepth() > 0 {
				fmt.Fprintf(a.stdout, "released grant=%s, held %d times more\n", grant, res.GetDepth())
				return nil
			}
			fmt.Fprintf(a.stdout, "released grant=%s\n", grant)
			return nil
		},
	}
}

// callService makes one call within the --timeout.
func callService[Res any](ctx context.Context, a *app, repeatable bool,
	do func(context.Context, *node) (Res, error),
) (Res, error) {
	var zero Res
	s, err := a.connectTo()
	if err != nil {
		return zero, err
	}
	defer s.close()
	ctx, stop := untilInterrupted(ctx)
	defer stop()
	return call(ctx, s, a.timeout, repeatable, do)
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

func parseSession(s string) (uint64, error) {
	id, err := strconv.ParseUint(strings.TrimPrefix(s, "s"), 10, 64)
	if err != nil || id == 0 {
		return 0, usageError("session ids are numbers; 'holdfast sessions' shows them", "session %q is not a number", s)
	}
	return id, nil
}
