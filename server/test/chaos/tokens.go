package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
)

// issuedToken is the token of a new grant, which was issued between from and to.
type issuedToken struct {
	token    int64
	from, to time.Duration
}

// issuedTokens returns the tokens that acquires have received, except by re-entry. A repeated request may return the
// result of an earlier attempt, so from is the time of the first one.
func issuedTokens(attempts []check.Attempt, outcomes []check.OutcomeEvent) (tokens []issuedToken) {
	type request struct{ session, id uint64 }
	firstCall := map[request]time.Duration{}
	for _, a := range attempts {
		key := request{a.Command.Session, a.Command.Request}
		if first, ok := firstCall[key]; a.Command.Kind == "Acquire" && key.session != 0 && (!ok || a.Call < first) {
			firstCall[key] = a.Call
		}
	}
	add := func(key request, grant model.GrantInfo, received time.Duration) {
		reentered := grant.Depth != 1 || grant.Token < grant.ID // a nested grant has its own ID, and its parent's token
		if first, ok := firstCall[key]; ok && grant.Token != 0 && !reentered {
			tokens = append(tokens, issuedToken{grant.Token, first, received})
		}
	}
	for _, a := range attempts {
		if a.Status == check.Completed {
			add(request{a.Command.Session, a.Command.Request}, a.Result.Grant, a.Return)
		}
	}
	for _, o := range outcomes {
		add(request{o.Session, o.Request}, o.Result.Grant, o.Return)
	}
	return tokens
}

// checkTokensRise checks that a lock that was requested after another was granted has a higher token (HF-6.1). It uses
// only what the clients saw, so it holds across recoveries, reverted disks and wrong clocks.
func checkTokensRise(tokens []issuedToken) error {
	received := slices.SortedFunc(slices.Values(tokens), func(a, b issuedToken) int { return cmp.Compare(a.to, b.to) })
	var highest issuedToken
	for _, t := range slices.SortedFunc(slices.Values(tokens), func(a, b issuedToken) int { return cmp.Compare(a.from, b.from) }) {
		for ; len(received) > 0 && received[0].to < t.from; received = received[1:] {
			if received[0].token > highest.token {
				highest = received[0]
			}
		}
		if t.token <= highest.token {
			return fmt.Errorf("tokens fell: %d was received at %v, and a request at %v got %d", highest.token, highest.to, t.from, t.token)
		}
	}
	return nil
}
