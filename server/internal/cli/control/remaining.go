package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

// A command that takes locks away reads them again afterwards. It fails with a list of what remains, so that
// a script cannot mistake a partial result for free names.

const (
	// maxRemainingLines is the length of that list.
	maxRemainingLines = 20
	// recheckInterval separates the reads of a command that waits for names to become free.
	recheckInterval = 250 * time.Millisecond
	// unlistedHint is for what a lock's truncated lists omit (HF-9.1).
	unlistedHint = "repeat the command once the first holders and tombstones in 'holdfast get NAME' have gone"
	// successorHint is for the grants that outlast a decision about another grant.
	successorHint = "repeat the command for these grants, or run 'holdfast freeze' and 'holdfast request-release' on the name"
	// successorSummary introduces the list of those grants.
	successorSummary = "the client may still hold its locks through other grants"
)

// remaining collects what still blocks the names. The zero value is empty.
type remaining struct {
	lines, hints []string
	total        int
	grants       map[int64]bool
}

func (r *remaining) add(hint, format string, args ...any) {
	r.total++
	if r.total <= maxRemainingLines {
		r.lines = append(r.lines, fmt.Sprintf(format, args...))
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
	r.addGrant(h.GetGrant().GetId(), hint, "%s is held by grant=%s%s", output.ClaimsShort(h.GetGrant().GetClaims()),
		output.GrantRef(h.GetGrant().GetId(), h.GetSessionId()), output.Who(h))
}

// addTombstones adds the matching tombstones of sorted locks, each under its last name and not an ancestor.
// The hints name the namespace, because the same name may have tombstones in another.
func (r *remaining) addTombstones(locks []*holdfastv1.Lock, namespace, where string, matches func(*holdfastv1.Tombstone) bool) {
	command := "holdfast clear NAME"
	if namespace != "" {
		command += " -n " + output.ShellQuote(namespace)
	}
	for _, l := range slices.Backward(locks) {
		for _, ts := range l.GetTombstones() {
			kind, hint := "lock delay", "wait for the lock delays, or end them with: "+command+" --lock-delays"
			if ts.GetMinHold() {
				kind, hint = "minimum hold", "end the minimum holds with: "+command
			}
			if matches(ts) {
				r.addGrant(ts.GetGrantId(), hint, "%s has a %s for another %s%s", l.GetName(), kind, output.Duration(ts.GetExpiresIn()), where)
			}
		}
	}
}

// list returns the first lines, and the number of the others.
func (r *remaining) list() []string {
	if r.total > len(r.lines) {
		return append(r.lines, fmt.Sprintf("and %d more", r.total-len(r.lines)))
	}
	return r.lines
}

// err returns nil if nothing remains.
func (r *remaining) err(summary string) error {
	if r.total == 0 {
		return nil
	}
	message := summary + ":\n  " + strings.Join(r.list(), "\n  ")
	return &exit.Error{Code: exit.Failed, Multiline: true, Message: message, Hint: strings.Join(r.hints, "; ")}
}

func getLock(ctx context.Context, env *cmdutil.Env, name string) (*holdfastv1.GetLockResponse, error) {
	return cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).GetLock, &holdfastv1.GetLockRequest{Name: name, Namespace: env.Namespace})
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
// subtree. It reports those that are not listed to left, and the ancestors that it may not read to denied.
func subtreeLocksAbove(ctx context.Context, env *cmdutil.Env, name string, left, denied *remaining) (locks []*holdfastv1.Lock, err error) {
	for _, ancestor := range ancestorsOf(name) {
		res, err := getLock(ctx, env, ancestor)
		if cmdutil.IsDenied(err) {
			denied.add("the check needs the read action on those names", "%s may have a subtree lock", ancestor)
			continue
		}
		if err != nil {
			return nil, err
		}
		l := res.GetLock()
		l.Holders = slices.DeleteFunc(l.Holders, func(h *holdfastv1.Holder) bool { return isIntention(h.GetMode()) })
		l.Tombstones = slices.DeleteFunc(l.Tombstones, func(ts *holdfastv1.Tombstone) bool { return isIntention(ts.GetMode()) })
		if unlisted := int(l.GetSubtreeLocksTotal()) - len(l.GetHolders()) - len(l.GetTombstones()); unlisted > 0 {
			left.add(unlistedHint, "%s has %s that could not be listed", ancestor, output.Pluralize(unlisted, "subtree lock"))
		}
		locks = append(locks, l)
	}
	return locks, nil
}

// addUnlistedTombstones adds the locks whose truncated list omits a tombstone that no other lock shows.
func (r *remaining) addUnlistedTombstones(locks []*holdfastv1.Lock, where string) {
	below := map[string]map[int64]bool{} // the listed tombstones at and below each lock with a truncated list
	for _, l := range locks {
		if len(l.GetTombstones()) < int(l.GetTombstonesTotal()) {
			below[l.GetName()] = map[int64]bool{}
		}
	}
	for _, l := range locks {
		for _, name := range append(ancestorsOf(l.GetName()), l.GetName()) {
			for i := 0; below[name] != nil && i < len(l.GetTombstones()); i++ {
				below[name][l.GetTombstones()[i].GetGrantId()] = true
			}
		}
	}
	for _, l := range locks {
		if listed := below[l.GetName()]; listed != nil && len(listed) < int(l.GetTombstonesTotal()) {
			r.add(unlistedHint, "%s has %s that could not be listed%s", l.GetName(), output.Pluralize(int(l.GetTombstonesTotal())-len(listed), "tombstone"), where)
		}
	}
}

// outlasts reports whether a holder's grant is neither ending (HF-2.3a) nor revoked by a cluster time.
func outlasts(h *holdfastv1.Holder, deadline int64) bool {
	return h.GetGrant().GetExpiresIn().AsDuration() != 0 && !isRevokedBy(h, deadline)
}

// isRevokedBy reports whether a release request ends the holder's grant no later than a cluster time.
func isRevokedBy(h *holdfastv1.Holder, deadline int64) bool {
	at := h.GetGrant().GetReleaseRequested().GetDeadlineMs()
	return at != 0 && at <= deadline
}

// checkRevoked fails if the client keeps a name of the grants in a preview, which have since been revoked.
func checkRevoked(ctx context.Context, env *cmdutil.Env, preview *holdfastv1.PreviewRevokeResponse, previewErr error) error {
	if previewErr != nil {
		return exit.Errorf(exit.Failed, "check with: holdfast get NAME", "cannot tell whether the client has other grants: %v", previewErr)
	}
	var left remaining
	for _, lost := range preview.GetLost() {
		if err := addSuccessors(ctx, env, &left, lost.GetHolder().GetGrant(), lost.GetHolder().GetSessionId(), preview.GetStamp(), 0); err != nil {
			return err
		}
	}
	if unchecked := int(preview.GetLostTotal()) - len(preview.GetLost()); unchecked > 0 {
		left.add("to end the client's other sessions too, use: holdfast revoke principal", "%s may have nested grants", output.Pluralize(unchecked, "further grant"))
	}
	return left.err(successorSummary)
}

// addSuccessors adds the grants through which the client of g keeps one of its names beyond a cluster time. It got
// them before it was asked or revoked, because later ones inherit the deadline (HF-28.12).
func addSuccessors(ctx context.Context, env *cmdutil.Env, left *remaining, g *holdfastv1.Grant, session uint64, decided *holdfastv1.Stamp, deadline int64) error {
	for _, c := range g.GetClaims() {
		above, err := subtreeLocksAbove(ctx, env, c.GetName(), left, new(remaining))
		if err != nil {
			return err
		}
		res, err := getLock(ctx, env, c.GetName())
		if err != nil {
			return err
		}
		if unlisted := int(res.GetLock().GetHoldersTotal()) - len(res.GetLock().GetHolders()); unlisted > 0 {
			left.add(successorHint, "%s has %s that could not be listed", c.GetName(), output.Pluralize(unlisted, "holder"))
		}
		for _, l := range append(above, res.GetLock()) {
			for _, h := range l.GetHolders() {
				nested := h.GetGrant().GetToken() == g.GetToken() || slices.Contains(h.GetParentGrantIds(), g.GetId())
				// Two grants of a session that are held together, one of them exclusively, have one owner or scope.
				together := h.GetSessionId() == session && res.GetStamp().GetTimeMs()-h.GetAge().AsDuration().Milliseconds() < decided.GetTimeMs()
				exclusive := c.GetMode() == holdfastv1.Mode_MODE_EXCLUSIVE || h.GetMode() == holdfastv1.Mode_MODE_EXCLUSIVE
				if (nested || together && exclusive) && h.GetGrant().GetId() != g.GetId() && outlasts(h, deadline) {
					left.addHolder(h, successorHint)
				}
			}
		}
	}
	return nil
}

// isFrozen reports whether a freeze covers the lock itself, and not only a name below it.
func isFrozen(l *holdfastv1.Lock) bool {
	return l.GetFreeze() != nil && lockname.InSubtree(l.GetName(), l.GetFreeze().GetPrefix())
}
