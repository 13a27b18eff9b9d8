package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

// A command that takes locks away reads them again afterwards. It fails with a list of what remains, so that
// a script cannot mistake a partial result for free names.

const (
	// maxRemainingLines is the length of that list.
	maxRemainingLines = 20
	// recheckInterval separates the reads of a command that waits for names to become free.
	recheckInterval = 250 * time.Millisecond
)

// remaining collects what still blocks the names. The zero value is empty.
type remaining struct {
	lines, hints []string
	total        int
	grants       map[int64]bool
}

func (r *remaining) add(hint, format string, args ...any) {
	if r.total++; r.total <= maxRemainingLines {
		r.lines = append(r.lines, "  "+fmt.Sprintf(format, args...))
	}
	if !slices.Contains(r.hints, hint) {
		r.hints = append(r.hints, hint)
	}
}

// addGrant is add for a holder or tombstone, which is listed once although it appears on several locks.
func (r *remaining) addGrant(id int64, hint, format string, args ...any) {
	if r.grants == nil {
		r.grants = map[int64]bool{}
	}
	if !r.grants[id] {
		r.grants[id] = true
		r.add(hint, format, args...)
	}
}

func (r *remaining) addHolder(h *holdfastv1.Holder, hint string) {
	r.addGrant(h.GetGrant().GetId(), hint, "%s is held by grant=%s%s", formatClaimsShort(h.GetGrant().GetClaims()),
		grantRef(h.GetGrant().GetId(), h.GetSessionId()), formatWho(h))
}

// addTombstones adds the matching tombstones of sorted locks, each under its last name and not an ancestor.
func (r *remaining) addTombstones(locks []*holdfastv1.Lock, where string, matches func(*holdfastv1.Tombstone) bool) {
	for _, l := range slices.Backward(locks) {
		for _, ts := range l.GetTombstones() {
			kind, hint := "lock delay", "wait for the lock delays, or end them with: holdfast clear NAME --lock-delays"
			if ts.GetMinHold() {
				kind, hint = "minimum hold", "end the minimum holds with: holdfast clear NAME"
			}
			if matches(ts) {
				r.addGrant(ts.GetGrantId(), hint, "%s has a %s for another %s%s", l.GetName(), kind, formatDuration(ts.GetExpiresIn()), where)
			}
		}
	}
}

// err returns nil if nothing remains.
func (r *remaining) err(summary string) error {
	if r.total == 0 {
		return nil
	}
	message := summary + ":\n" + strings.Join(r.lines, "\n")
	if r.total > len(r.lines) {
		message += fmt.Sprintf("\n  and %d more", r.total-len(r.lines))
	}
	return &exitError{code: exitFailed, multiline: true, message: message, hint: strings.Join(r.hints, "; ")}
}

func waitToRecheck(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(recheckInterval):
		return nil
	}
}

func (a *app) getLock(ctx context.Context, name string) (*holdfastv1.GetLockResponse, error) {
	return invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.GetLockResponse, error) {
		return n.locks.GetLock(ctx, &holdfastv1.GetLockRequest{Name: name, Namespace: a.namespace})
	})
}

func isDenied(err error) bool {
	return errorDetail(err).GetReason() == holdfastv1.ErrorReason_ERROR_REASON_PERMISSION_DENIED
}

func isIntention(m holdfastv1.Mode) bool {
	return m == holdfastv1.Mode_MODE_INTENTION_SHARED || m == holdfastv1.Mode_MODE_INTENTION_EXCLUSIVE
}

// ancestorsOf returns the ancestors of a name from the top.
func ancestorsOf(name string) (ancestors []string) {
	for end := range len(name) {
		if name[end] == '/' {
			ancestors = append(ancestors, name[:end])
		}
	}
	return ancestors
}

// subtreeLocksAbove returns the ancestors of a name, with only the holders and tombstones that cover their whole
// subtree. It reports the ancestors that it cannot examine to left.
func (a *app) subtreeLocksAbove(ctx context.Context, name string, left *remaining) (locks []*holdfastv1.Lock, err error) {
	for _, ancestor := range ancestorsOf(name) {
		res, err := a.getLock(ctx, ancestor)
		if isDenied(err) {
			left.add("the check needs the read action on those names", "%s may have a subtree lock", ancestor)
			continue
		}
		if err != nil {
			return nil, err
		}
		l := res.GetLock()
		if mayHideSubtreeLock(l) {
			left.add("inspect them with: holdfast explain NAME", "%s has too many holders to rule out a subtree lock", ancestor)
		}
		l.Holders = slices.DeleteFunc(l.Holders, func(h *holdfastv1.Holder) bool { return isIntention(h.GetMode()) })
		l.Tombstones = slices.DeleteFunc(l.Tombstones, func(ts *holdfastv1.Tombstone) bool { return isIntention(ts.GetMode()) })
		locks = append(locks, l)
	}
	return locks, nil
}

// mayHideSubtreeLock reports whether a holder that is not listed could have the mode S, SIX or X. These conflict
// with the IX of another owner unless the grants are nested, and a grant has far fewer parents than a list has holders.
func mayHideSubtreeLock(l *holdfastv1.Lock) bool {
	if len(l.GetHolders()) == int(l.GetHoldersTotal()) {
		return false
	}
	writers := map[string]bool{}
	for _, h := range l.GetHolders() {
		if h.GetMode() == holdfastv1.Mode_MODE_INTENTION_EXCLUSIVE {
			writers[ownerName(h.GetSessionId(), h.GetOwner())] = true
		}
	}
	return len(writers) < 2
}

// isRevokedBy reports whether a release request ends the holder's grant no later than a cluster time.
func isRevokedBy(h *holdfastv1.Holder, deadline int64) bool {
	at := h.GetGrant().GetReleaseRequested().GetDeadlineMs()
	return at != 0 && at <= deadline
}

// checkSuccessors fails if the client of a grant keeps one of its names beyond a cluster time, through another
// grant that it got before it was asked or revoked. Later ones inherit the deadline (HF-28.12).
func (a *app) checkSuccessors(ctx context.Context, g *holdfastv1.Grant, session uint64, decided *holdfastv1.Stamp, deadline int64) error {
	var left remaining
	for _, c := range g.GetClaims() {
		above, err := a.subtreeLocksAbove(ctx, c.GetName(), new(remaining))
		if err != nil {
			return err
		}
		res, err := a.getLock(ctx, c.GetName())
		if err != nil {
			return err
		}
		for _, l := range append(above, res.GetLock()) {
			for _, h := range l.GetHolders() {
				nested := h.GetGrant().GetToken() == g.GetToken() || slices.Contains(h.GetParentGrantIds(), g.GetId())
				// Two grants of a session that are held together, one of them exclusively, have one owner or scope.
				together := h.GetSessionId() == session && res.GetStamp().GetTimeMs()-h.GetAge().AsDuration().Milliseconds() < decided.GetTimeMs()
				exclusive := c.GetMode() == holdfastv1.Mode_MODE_EXCLUSIVE || h.GetMode() == holdfastv1.Mode_MODE_EXCLUSIVE
				if (nested || together && exclusive) && h.GetGrant().GetId() != g.GetId() && !isRevokedBy(h, deadline) {
					left.addHolder(h, "repeat the command for these grants, or run 'holdfast freeze' and 'holdfast request-release' on the name")
				}
			}
		}
	}
	return left.err("the client also holds its locks through other grants")
}

// isFrozen reports whether a freeze covers the lock itself, and not only a name below it.
func isFrozen(l *holdfastv1.Lock) bool {
	return l.GetFreeze() != nil && lockname.InSubtree(l.GetName(), l.GetFreeze().GetPrefix())
}
