package control

import (
	"cmp"
	"context"
	"fmt"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const (
	// maxDrainPasses bounds how often the holders of a frozen prefix are listed and asked. Only grants that predate the
	// freeze can be re-entered (HF-28.7), so the second pass finds the last grants that have not inherited the request.
	maxDrainPasses = 3
	// maxLockDelay is the longest lock delay that a client can ask for (HF-4.11).
	maxLockDelay = time.Minute
)

// drain is a release request for the holders at and below a prefix.
type drain struct {
	*cmdutil.Env
	prefix  string
	request *holdfastv1.RequestReleaseRequest
	asked   map[int64]bool
	denied  error // of the last grant that the caller may not revoke
}

func (d *drain) list(ctx context.Context) (*holdfastv1.ListLocksResponse, error) {
	return d.FetchLocks(ctx, &holdfastv1.ListLocksRequest{Namespace: d.Namespace, Prefix: d.prefix})
}

// run asks the holders. If the request has a deadline, it fails unless that ends everything which blocks the prefix.
func (d *drain) run(ctx context.Context, wait bool) error {
	listed, err := d.list(ctx)
	if err != nil {
		return err
	}
	if err := d.ask(ctx, listed, func(*holdfastv1.Lock, *holdfastv1.Holder) bool { return true }); err != nil {
		return err
	}
	if len(d.asked) == 0 && d.prefix == "" {
		fmt.Fprintln(d.Stderr, "no holders", d.InNamespace())
	} else if len(d.asked) == 0 {
		fmt.Fprintln(d.Stderr, "no holders at or below", output.Printable(d.prefix), d.InNamespace())
	}
	if d.request.GetRevokeAfter() == nil {
		var left remaining
		addUnlistedHolders(&left, listed)
		return cmp.Or(left.err("not every holder was asked"), d.denied)
	}
	var deadline int64
	for pass := 1; ; pass++ {
		listed, err = d.list(ctx)
		if err != nil {
			return err
		}
		deadline = listed.GetStamp().GetTimeMs() + d.request.GetRevokeAfter().AsDuration().Milliseconds()
		if pass == maxDrainPasses {
			break
		}
		// Without a freeze, a new holder may be a waiter whose turn has come.
		before := len(d.asked)
		err = d.ask(ctx, listed, func(l *holdfastv1.Lock, h *holdfastv1.Holder) bool { return isFrozen(l) && !isRevokedBy(h, deadline) })
		if err != nil {
			return err
		}
		if len(d.asked) == before {
			break
		}
	}
	return d.verify(ctx, listed, deadline, wait)
}

// ask sends the request to the matching holders that have not had it. One failure does not stop the others,
// because a caller with partial access is also denied a grant that has just ended (HF-15.2).
func (d *drain) ask(ctx context.Context, listed *holdfastv1.ListLocksResponse, matches func(*holdfastv1.Lock, *holdfastv1.Holder) bool) error {
	for _, l := range listed.GetLocks() {
		for _, h := range l.GetHolders() {
			if d.asked[h.GetGrant().GetId()] || !matches(l, h) {
				continue
			}
			d.asked[h.GetGrant().GetId()] = true
			d.request.GrantId, d.request.SessionId = h.GetGrant().GetId(), h.GetSessionId()
			_, err := requestRelease(ctx, d.Env, d.request)
			if cmdutil.IsDenied(err) {
				d.denied = err
			} else if err != nil && apierror.Detail(err).GetReason() != holdfastv1.ErrorReason_ERROR_REASON_NOT_HOLDER {
				return err
			}
		}
	}
	return nil
}

// verify fails if something blocks the prefix beyond the deadline. With wait, it returns once the prefix is free.
func (d *drain) verify(ctx context.Context, listed *holdfastv1.ListLocksResponse, deadline int64, wait bool) error {
	visible, err := isAllowed(ctx, d.Env, policy.Read, d.Namespace, d.prefix)
	if err != nil {
		return err
	}
	for {
		var left remaining
		if !visible {
			left.add("the check needs the read action on those names", "%s may have holders that you cannot see", output.Prefix(d.prefix))
		}
		above, err := subtreeLocksAbove(ctx, d.Env, d.prefix, &left, &left)
		if err != nil {
			return err
		}
		free := true
		for _, l := range listed.GetLocks() {
			free = addHolders(&left, l, deadline, "run 'holdfast freeze' on the prefix, and repeat the command") && free
		}
		for _, l := range above {
			free = addHolders(&left, l, deadline, "ask the holders above the prefix with --grant") && free
		}
		addUnlistedHolders(&left, listed)
		left.addUnlistedTombstones(listed.GetLocks(), "")
		left.addTombstones(append(above, listed.GetLocks()...), d.Namespace, "", func(ts *holdfastv1.Tombstone) bool {
			end := listed.GetStamp().GetTimeMs() + ts.GetExpiresIn().AsDuration().Milliseconds()
			return ts.GetMinHold() && end > deadline || end > deadline+(maxLockDelay+time.Second).Milliseconds()
		})
		if err := left.err(output.Prefix(d.prefix) + " will not be free after the deadline"); err != nil {
			if d.denied != nil {
				exit.From(err).Code, exit.From(err).Hint = exit.Denied, exit.DeniedHint
			}
			return err
		}
		if free && wait && d.Format == output.Text {
			fmt.Fprintln(d.Stdout, "drained", output.Prefix(d.prefix), d.InNamespace())
		}
		if free || !wait {
			return nil
		}
		if !sleep.For(ctx, recheckInterval) {
			return ctx.Err()
		}
		listed, err = d.list(ctx)
		if err != nil {
			return err
		}
	}
}

// addHolders adds the holders of a lock that outlast the deadline, and reports whether the lock is free now.
func addHolders(left *remaining, l *holdfastv1.Lock, deadline int64, hint string) (free bool) {
	for _, h := range l.GetHolders() {
		if outlasts(h, deadline) {
			left.addHolder(h, hint)
		}
	}
	return len(l.GetHolders())+len(l.GetTombstones()) == 0
}

// addUnlistedHolders adds the locks whose truncated list of holders omits a grant that no other lock shows.
func addUnlistedHolders(left *remaining, listed *holdfastv1.ListLocksResponse) {
	seen, holders := map[int64]bool{}, map[string]int{}
	for _, l := range listed.GetLocks() {
		for _, h := range l.GetHolders() {
			if seen[h.GetGrant().GetId()] {
				continue
			}
			seen[h.GetGrant().GetId()] = true
			names := map[string]bool{}
			for _, c := range h.GetGrant().GetClaims() {
				for _, name := range append(ancestorsOf(c.GetName()), c.GetName()) {
					names[name] = true
				}
			}
			for name := range names {
				holders[name]++
			}
		}
	}
	for _, l := range listed.GetLocks() {
		if unlisted := int(l.GetHoldersTotal()) - holders[l.GetName()]; unlisted > 0 && len(l.GetHolders()) < int(l.GetHoldersTotal()) {
			left.add(unlistedHint, "%s has %s that could not be listed", l.GetName(), output.Pluralize(unlisted, "holder"))
		}
	}
}
