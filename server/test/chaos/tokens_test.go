package chaos

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
)

func TestFallingTokensAreDetected(t *testing.T) {
	acquire := func(request uint64, call, returned time.Duration, grant model.GrantInfo) check.Attempt {
		return check.Attempt{Command: model.Command{Kind: "Acquire", Session: 1, Request: request}, Call: call, Return: returned,
			Status: check.Completed, Result: model.Result{Grant: grant}}
	}
	token := func(n int64) model.GrantInfo { return model.GrantInfo{ID: n, Token: n, Depth: 1} }
	var queued model.GrantInfo
	lowOutcome := []check.OutcomeEvent{{Session: 1, Request: 2, Return: 50, Result: model.Result{Grant: token(6)}}}
	for name, c := range map[string]struct {
		attempts []check.Attempt
		outcomes []check.OutcomeEvent
		falls    bool
	}{
		"higher":           {attempts: []check.Attempt{acquire(2, 30, 40, token(8))}},
		"lower":            {attempts: []check.Attempt{acquire(2, 30, 40, token(6))}, falls: true},
		"equal":            {attempts: []check.Attempt{acquire(2, 30, 40, token(7))}, falls: true},
		"concurrent":       {attempts: []check.Attempt{acquire(2, 15, 40, token(6))}},
		"repeated request": {attempts: []check.Attempt{acquire(1, 30, 40, token(7))}},
		"re-entry":         {attempts: []check.Attempt{acquire(2, 30, 40, model.GrantInfo{ID: 7, Token: 7, Depth: 2})}},
		"nested re-entry":  {attempts: []check.Attempt{acquire(2, 30, 40, model.GrantInfo{ID: 8, Token: 7, Depth: 1})}},
		"queued earlier":   {attempts: []check.Attempt{acquire(2, 1, 2, queued)}, outcomes: lowOutcome},
		"queued later":     {attempts: []check.Attempt{acquire(2, 30, 40, queued)}, outcomes: lowOutcome, falls: true},
	} {
		err := checkTokensRise(issuedTokens(append(c.attempts, acquire(1, 10, 20, token(7))), c.outcomes))
		if (err != nil) != c.falls {
			t.Errorf("%s: got %v, want an error: %v", name, err, c.falls)
		}
	}
}
