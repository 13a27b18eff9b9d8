package ratelimit

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
)

// severeDelay is far above the queueing delay from which a node refuses all new work.
const severeDelay = 5 * time.Second

// setDelay gives all further calls a queueing delay that has already lasted for a while. They count as the
// calls of the busiest principal, whoever sends them.
func (f *fixture) setDelay(delay time.Duration) {
	f.load = overload.New(func() time.Duration { return delay })
	for range 100 {
		time.Sleep(50 * time.Millisecond)
		f.load.Begin("", 1, 0)
	}
}

// HF-10.10: an overloaded node refuses new work, with or without a quota or authentication.
func TestOverloadRefusesNewWork(t *testing.T) {
	for _, quotas := range [][]policy.Quota{nil, {{Namespace: namespace, Rate: 1000}}} {
		run(t, func(f *fixture) {
			shared := f.acquire("shared", "")
			shared.Claims[0].Mode = lockcmd.S
			grant := f.apply(shared)[0].Grant.ID
			f.setDelay(severeDelay)
			for name, command := range map[string]lockcmd.Command{
				"session":           open(worker),
				"anonymous session": open(""),
				"acquire":           f.newAcquire(),
				"upgrade":           &lockcmd.Convert{Caller: f.caller(), Grant: grant, Mode: lockcmd.X},
				"redundant release": f.release(1 << 40),
				"denied session":    open(outsider),
			} {
				ticket := f.send(0, command)
				for _, err := range ticket.Rejections {
					if err.GetReason() != apierror.RateLimited || IsThrottled(err) || err.GetRetryAfter().AsDuration() <= 0 {
						f.t.Errorf("%s: got %v, want RATE_LIMITED with a retry time and without a limit", name, err)
					}
				}
			}
		}, quotas...)
	}
}

// HF-10.10: there is a range of delays at which sessions are refused, and acquires are not.
func TestOverloadRefusesSessionsFirst(t *testing.T) {
	run(t, func(f *fixture) {
		for delay := time.Millisecond; delay < severeDelay; delay += delay / 4 {
			f.setDelay(delay)
			if ticket := f.Admit([]lockcmd.Command{open(worker)}, f.begin()); ticket.Rejections != nil {
				f.send(1, f.newAcquire())
				return
			}
		}
		f.t.Error("no session was refused")
	})
}

// HF-10.10: under overload, a client can still keep and give up what it has, and an operator can intervene.
func TestOverloadAdmitsExemptCommands(t *testing.T) {
	run(t, func(f *fixture) {
		held := f.acquire("a", "holder")
		grant := f.apply(held)[0].Grant.ID
		waiter, victim := f.acquire("a", "waiter"), f.grant()
		f.apply(waiter)
		other := f.apply(open(scheduler))[0].Session
		f.setDelay(severeDelay)
		f.send(0, f.newAcquire())
		for _, command := range []lockcmd.Command{
			&lockcmd.RenewSession{Principal: worker, Session: f.session},
			&lockcmd.Renew{Caller: f.caller(), Grant: grant},
			held, waiter, // retries
			&lockcmd.Cancel{Caller: waiter.Caller},
			&lockcmd.Convert{Caller: f.caller(), Grant: grant, Mode: lockcmd.S},
			f.release(grant),
			&lockcmd.RevokeGrant{Principal: policy.AdminPrincipal, Session: f.session, Grant: victim},
			&lockcmd.RevokeSession{Principal: policy.AdminPrincipal, Session: other},
			&lockcmd.CloseSession{Principal: worker, Session: f.session},
			&lockcmd.Freeze{Principal: policy.AdminPrincipal, Namespace: namespace, Prefix: "a"},
			&lockcmd.SetPolicy{Principal: policy.AdminPrincipal},
		} {
			f.send(1, command)
		}
	})
}

// HF-10.10: an overload refusal has no effect, so it takes no token from the tenant's quota.
func TestOverloadRefusalTakesNoToken(t *testing.T) {
	run(t, func(f *fixture) {
		f.setDelay(severeDelay)
		f.send(0, times(burst, f.newAcquire)...)
		f.load = idle()
		f.send(burst, times(burst, f.newAcquire)...)
	}, namespaceRate)
}
