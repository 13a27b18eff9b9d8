package locks

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// withdrawTimeout bounds each cleanup call after Ctrl-C interrupts an acquire.
const withdrawTimeout = 2 * time.Second

// acquireFlags holds the flags shared by `acquire` and `lock`.
type acquireFlags struct {
	permitFlags
	wait      time.Duration
	ttl       time.Duration
	shared    bool
	mode      string
	lease     time.Duration
	minHold   time.Duration
	maxHold   time.Duration
	lockDelay time.Duration
	priority  int32
	metadata  string
	noReentry bool
	parents   lineage

	declare          []string
	declaration      *holdfastv1.Declaration    // from declare or HOLDFAST_DECLARATION
	declarations     map[string]json.RawMessage // for the command, by namespace
	notifyContention bool                       // only for `lock`
}

func (f *acquireFlags) register(env *cmdutil.Env, cmd *cobra.Command, waitUsage string) {
	flags := cmd.Flags()
	flags.DurationVarP(&f.wait, "wait", "w", f.wait, waitUsage)
	flags.DurationVar(&f.ttl, "ttl", f.ttl, "session TTL: how long the lock survives without renewal (1s to 24h)")
	flags.BoolVarP(&f.shared, "shared", "s", false, "acquire a shared lock (same as --mode S)")
	flags.StringVar(&f.mode, "mode", "X", "lock mode: X, S, IS, IX or SIX")
	flags.DurationVar(&f.lease, "lease", 0, "per-lock lease, in addition to the session TTL (100ms to 30d)")
	flags.DurationVar(&f.minHold, "min-hold", 0,
		"keep the lock taken for this long, even if the holder ends sooner (up to 30d; 0 uses the lock policy's min_hold)")
	flags.DurationVar(&f.maxHold, "max-hold", 0, "maximum hold time, regardless of renewals (100ms to 30d)")
	flags.DurationVar(&f.lockDelay, "lock-delay", 0,
		"how long the lock stays unavailable if the holder fails (up to 60s)")
	flags.Int32Var(&f.priority, "priority", 0, "queue priority from -100 to 100; higher values are granted first")
	flags.StringVar(&f.metadata, "metadata", "", "description shown by 'ls' and 'get' (default: command, host and PID)")
	flags.StringArrayVar(&f.declare, "declare", nil,
		"avoid deadlocks by declaring each lock of the job, as NAME, NAME=MODE or NAME=TAKE/PERMITS (repeatable)")
	flags.BoolVar(&f.noReentry, "no-reentry", false, "wait for enclosing 'holdfast lock' commands like an unrelated caller")
	cmd.MarkFlagsMutuallyExclusive("shared", "mode")
	f.registerPermits(cmd)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		return cmp.Or(f.checkPermits(cmd), f.readParents(env), f.readDeclaration(cmp.Or(env.Namespace, "default")))
	}
}

// readParents sets f.parents from the environment, unless --no-reentry was given.
func (f *acquireFlags) readParents(env *cmdutil.Env) error {
	f.parents = newLineage(env)
	if f.noReentry {
		return nil
	}
	return f.parents.inherit()
}

func (f *acquireFlags) parsedMode() (holdfastv1.Mode, error) {
	if f.take > 0 {
		return holdfastv1.Mode_MODE_INTENTION_EXCLUSIVE, nil
	}
	if f.shared {
		return holdfastv1.Mode_MODE_SHARED, nil
	}
	for m := range holdfastv1.Mode_name {
		if mode := holdfastv1.Mode(m); m != 0 && strings.EqualFold(output.ModeName(mode), f.mode) {
			return mode, nil
		}
	}
	return 0, exit.Usagef("valid modes are X (exclusive), S (shared), IS, IX and SIX", "invalid mode %q", f.mode)
}

func newAcquireCommand(env *cmdutil.Env) *cobra.Command {
	f := &acquireFlags{ttl: 30 * time.Second}
	cmd := &cobra.Command{
		Use:   "acquire NAME...",
		Short: "Acquire a lock and leave it held",
		Long: `Acquire a lock and exit, leaving it held until 'holdfast release' is called or the
TTL passes without 'holdfast renew'. Multiple names are acquired atomically.

Prints the grant reference, which 'release' and 'renew' take as their argument, and
the fencing token. Exits with 75 if another client still has the lock after --wait,
and with 69 if a freeze, a move or a recovery keeps it from being granted.

To run a command under a lock that is renewed automatically, use 'holdfast lock'.
'holdfast lock --under GRANT' does so with the grant that this command prints.`,
		Example: `  holdfast acquire orders/42                       # try once
  holdfast acquire orders/42 --wait 5s --ttl 1m
  holdfast acquire orders/42 stock/7 --wait 5s     # both or neither
  grant=$(holdfast acquire orders/42 -o json | jq -r .ref)`,
		Args: cobra.MinimumNArgs(1),
		RunE: cmdutil.Interruptible(func(ctx context.Context, cmd *cobra.Command, names []string) error {
			mode, err := f.parsedMode()
			if err := cmp.Or(err, f.checkNames(names)); err != nil {
				return err
			}
			if !cmd.Flags().Changed("metadata") {
				f.metadata = cmdutil.ProcessMetadata("acquire")
			}
			for deadline := time.Now().Add(f.wait); ; f.wait = max(time.Until(deadline), 0) {
				if err := runAcquire(ctx, env, names, f.request(env, names, mode)); !f.parents.excuse(ctx, env, err) {
					return err
				}
			}
		}),
	}
	f.register(env, cmd, "maximum time to wait for the lock, up to 24h (default: try once)")
	return cmd
}

func (f *acquireFlags) request(env *cmdutil.Env, names []string, mode holdfastv1.Mode) *holdfastv1.AcquireRequest {
	request := &holdfastv1.AcquireRequest{
		Wait: cmdutil.OptionalDuration(f.wait), Ttl: durationpb.New(f.ttl), Priority: f.priority,
		Lease: cmdutil.OptionalDuration(f.lease), MaxHold: cmdutil.OptionalDuration(f.maxHold), MinHold: cmdutil.OptionalDuration(f.minHold),
		LockDelay: cmdutil.OptionalDuration(f.lockDelay), Metadata: f.metadata, Namespace: env.Namespace, Declaration: f.declaration,
	}
	for _, p := range f.parents.entered {
		request.Parents = append(request.Parents, &holdfastv1.GrantRef{GrantId: p.GrantID, SessionId: p.SessionID})
	}
	for _, name := range names {
		request.Claims = append(request.Claims, &holdfastv1.Claim{
			Name: name, Mode: mode, Permits: uint32(f.permits), Take: uint32(f.take), Numbered: f.numbered,
		})
	}
	return request
}

// runAcquire sends the request and prints the result.
func runAcquire(ctx context.Context, env *cmdutil.Env, names []string, request *holdfastv1.AcquireRequest) error {
	if err := env.CheckOneCluster(ctx, cmdutil.ClusterCheckGrace); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // interrupted during the check: there is nothing to withdraw
		return err
	}
	stopNotice := watchForGracePeriod(ctx, env, request)
	res, err := acquireWithRetry(ctx, env, request)
	stopNotice()
	if err != nil {
		return err
	}
	if res.GetOutcome() != holdfastv1.Outcome_OUTCOME_GRANTED {
		return reportNotAcquired(env, strings.Join(names, " "), res)
	}
	g := res.GetGrant()
	ref := output.GrantRef(g.GetId(), res.GetSessionId())
	if env.Format == output.JSON {
		object, err := output.MarshalJSON(res)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(env.Stdout, "%s,\"ref\":%q}\n", object[:len(object)-1], ref) // append "ref" to the object
		return err
	}
	fmt.Fprintf(env.Stdout, "granted %s grant=%s token=%d expires_in=%s",
		output.ClaimsShort(g.GetClaims()), ref, g.GetToken(), output.Duration(g.GetExpiresIn()))
	for _, c := range g.GetClaims() {
		if len(c.GetSlots()) > 0 {
			fmt.Fprint(env.Stdout, " slot=", output.Slots(c.GetSlots()))
		}
	}
	fmt.Fprintln(env.Stdout)
	return nil
}

// acquireWithRetry sends an acquire until it has a final outcome. Transport retries reuse the
// nonce, so the server deduplicates them. If the server cancelled the wait because the connection
// broke (HF-4.12) or the namespace moved (HF-11.31), a new request is sent for the remaining wait time.
func acquireWithRetry(ctx context.Context, env *cmdutil.Env, request *holdfastv1.AcquireRequest,
) (*holdfastv1.AcquireResponse, error) {
	wait := request.GetWait().AsDuration()
	deadline := time.Now().Add(wait)
	for {
		request.Nonce = rand.Text()
		res, err := cmdutil.CallWithRetry(ctx, env, env.Timeout+wait, cmdutil.Bind((*cmdutil.Node).Acquire, request))
		if ctx.Err() != nil {
			withdraw(env, request)
		}
		remaining := time.Until(deadline)
		if cmp.Or(res.GetEnded(), apierror.Detail(err).GetEnded()) == holdfastv1.EndReason_END_REASON_MOVED {
			remaining = max(remaining, 0)
		} else if err != nil || res.GetOutcome() != holdfastv1.Outcome_OUTCOME_CANCELLED || remaining <= 0 {
			return res, err
		}
		request = proto.CloneOf(request)
		request.Wait = durationpb.New(remaining)
	}
}

// withdraw releases the lock if an interrupted acquire was granted. The server cancels the wait
// when a call is aborted, but it keeps a grant made before the abort. Resending the request with
// the same nonce reveals that grant.
func withdraw(env *cmdutil.Env, request *holdfastv1.AcquireRequest) {
	res, err := cmdutil.CallWithRetry(context.Background(), env, withdrawTimeout, cmdutil.Bind((*cmdutil.Node).Acquire, request))
	if err != nil || res.GetOutcome() != holdfastv1.Outcome_OUTCOME_GRANTED {
		return
	}
	release := &holdfastv1.ReleaseRequest{
		GrantId: res.GetGrant().GetId(), SessionId: res.GetSessionId(), RequestId: newRequestID(), WaiveMinHold: true,
		Namespace: request.GetNamespace(),
	}
	_, _ = cmdutil.CallWithRetry(context.Background(), env, withdrawTimeout, // on failure, the grant expires with its TTL
		cmdutil.Bind((*cmdutil.Node).Release, release))
}

// exitCodeOf returns the exit code for an outcome other than GRANTED. Scripts take exit.NotAcquired as proof
// that another client does the work, so only contention has that code.
func exitCodeOf(outcome holdfastv1.Outcome) int {
	switch outcome {
	case holdfastv1.Outcome_OUTCOME_HELD, holdfastv1.Outcome_OUTCOME_WAIT_LIMIT_REACHED, holdfastv1.Outcome_OUTCOME_DEADLOCK_VICTIM:
		return exit.NotAcquired
	case holdfastv1.Outcome_OUTCOME_SUSPENDED:
		return exit.Unavailable
	default:
		return exit.Failed
	}
}

// reportNotAcquired prints the blockers and returns an error with the outcome's exit code.
func reportNotAcquired(env *cmdutil.Env, names string, res *holdfastv1.AcquireResponse) error {
	if env.Format == output.JSON {
		if err := output.PrintJSON(env.Stdout, res); err != nil {
			return err
		}
		return exit.With(exitCodeOf(res.GetOutcome()))
	}
	message := fmt.Sprintf("%s: %s", names, output.Outcome(res.GetOutcome()))
	if d := res.GetDetail(); d != "" {
		message += " (" + d + ")"
	}
	for _, b := range res.GetBlockers() {
		fmt.Fprintf(env.Stderr, "  %s\n", output.Blocker(b))
	}
	if more := int(res.GetBlockersTotal()) - len(res.GetBlockers()); more > 0 {
		fmt.Fprintf(env.Stderr, "  and %d more\n", more)
	}
	if c := res.GetCycle(); c != nil {
		fmt.Fprintf(env.Stderr, "  %s\n", output.Cycle(c))
	}
	blockedName := names // `get` takes a single name, so prefer one that is actually held
	if blockers := res.GetBlockers(); len(blockers) > 0 && blockers[0].GetName() != redact.Name {
		blockedName = blockers[0].GetName()
	}
	var hint string
	switch res.GetOutcome() {
	case holdfastv1.Outcome_OUTCOME_DEADLOCK_VICTIM:
		hint = "release your other locks and retry"
	case holdfastv1.Outcome_OUTCOME_SUSPENDED:
		hint = exit.SuspendedHint(res.GetRetryAfter().AsDuration())
	default:
	}
	return &exit.Error{Code: exitCodeOf(res.GetOutcome()), Message: message, Hint: hint, BlockedOn: blockedName}
}
