package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// reusePeriod is how long after its request a cached grant may be reused (HF-32.9).
const reusePeriod = time.Second

// lockUse is a period in which a program had a valid handle. The log has only grants, and a cached grant has many uses.
type lockUse struct {
	Client, Name          string
	Shared                bool
	Token                 int64
	Requested, Start, End time.Duration
}

func (u *lockUse) conflictsWith(other *lockUse) bool {
	covers := func(a, b *lockUse) bool { return strings.HasPrefix(b.Name+"/", a.Name+"/") }
	return (!u.Shared || !other.Shared) && (covers(u, other) || covers(other, u))
}

// checkUses checks exclusion and fencing from the clients' records alone. It returns the number of uses that repeated a grant.
//
//   - Conflicting uses do not overlap, and neither do the uses of one grant.
//   - A use has a higher token than every earlier use that conflicts with it, unless it has the same grant.
//   - A grant is reused only by its client, and only during the reuse period.
func checkUses(uses []lockUse) (reused int, _ error) {
	type claim struct {
		name   string
		shared bool
	}
	lastToEnd, highest := map[claim]*lockUse{}, map[claim]*lockUse{}
	firstOfGrant, lastOfGrant := map[int64]*lockUse{}, map[int64]*lockUse{}
	for _, u := range slices.SortedFunc(slices.Values(uses), func(a, b lockUse) int { return cmp.Compare(a.Start, b.Start) }) {
		own := claim{u.Name, u.Shared}
		for c, earlier := range lastToEnd {
			switch {
			case !u.conflictsWith(earlier):
			case u.Start < earlier.End:
				return reused, fmt.Errorf("uses overlap: %+v and %+v", *earlier, u)
			case u.Token < highest[c].Token:
				return reused, fmt.Errorf("tokens fell: %+v was followed by %+v", *highest[c], u)
			}
		}
		switch first, last := firstOfGrant[u.Token], lastOfGrant[u.Token]; {
		case first == nil:
			firstOfGrant[u.Token] = &u
		case first.Client != u.Client || (claim{first.Name, first.Shared}) != own:
			return reused, fmt.Errorf("different grants have one token: %+v and %+v", *first, u)
		case u.Start < last.End:
			return reused, fmt.Errorf("uses overlap: %+v and %+v", *last, u)
		case u.Requested > first.Start+reusePeriod:
			return reused, fmt.Errorf("a grant was reused too late: %+v was followed by %+v", *first, u)
		default:
			reused++
		}
		lastOfGrant[u.Token] = &u
		if lastToEnd[own] == nil || u.End > lastToEnd[own].End {
			lastToEnd[own] = &u
		}
		if highest[own] == nil || u.Token > highest[own].Token {
			highest[own] = &u
		}
	}
	return reused, nil
}

// lockUses returns the uses of all clients, except those that may have a grant which a fork has made the cluster forget.
func (r *round) lockUses() (uses []lockUse) {
	for _, c := range r.clients {
		c.mu.Lock()
		uses = append(uses, c.lockUses...)
		c.mu.Unlock()
	}
	for i, e := range r.epochs {
		if e.forked {
			uses = slices.DeleteFunc(uses, func(u lockUse) bool { return u.End >= r.epochs[i-1].to && u.Requested <= e.from+reusePeriod })
		}
	}
	return uses
}
