package chaos

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
)

// overload runs a crowd in a client process of its own for longer than the session TTL, and then kills that
// process. Whether the crowd saturates the nodes depends on the host, so the report says what happened.
func overload(r *round) (func() error, error) {
	start, leader := now(), r.leader()
	if err := r.startClient(fmt.Sprintf("c%d", len(r.clients)+1), "--crowd", fmt.Sprint(r.config.Crowd)); err != nil {
		return nil, err
	}
	crowd := r.clients[len(r.clients)-1]
	r.hideClient(crowd)
	return func() error {
		time.Sleep(ttl + 2*time.Second)
		_ = crowd.cmd.Process.Kill()
		<-crowd.done
		lostSession := func(c *clientProcess) bool {
			return c != crowd && c.hasAttempt(func(a check.Attempt) bool { return a.Call > start && a.Result.Rejection == "SESSION_EXPIRED" })
		}
		for effect, happened := range map[string]bool{
			"the crowd was granted locks":     crowd.hasAttempt(func(a check.Attempt) bool { return a.Result.Outcome == "GRANTED" }),
			"calls of the crowd were refused": crowd.hasAttempt(func(a check.Attempt) bool { return a.Status == check.NotDone }),
			"another client lost its session": slices.ContainsFunc(r.clients, lostSession),
			"the leader changed":              r.leader() != leader,
		} {
			if happened {
				r.countEffect("overload: " + effect)
			}
		}
		return nil
	}, nil
}

func (c *clientProcess) hasAttempt(matches func(check.Attempt) bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, call := range c.calls {
		if slices.ContainsFunc(call.Attempts, matches) {
			return true
		}
	}
	return false
}
