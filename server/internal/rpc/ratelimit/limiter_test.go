package ratelimit

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
)

const (
	namespace = "jobs"
	worker    = "token:worker"
	scheduler = "token:scheduler"
	outsider  = "token:outsider"
	burst     = 2
	ttl       = 30_000
)

var namespaceRate = policy.Quota{Namespace: namespace, Rate: 10, Burst: burst}

// fixture is a Limiter in front of a real lock table, in which worker has a session.
type fixture struct {
	*Limiter
	t       *testing.T
	table   locktable.Table
	load    *overload.Controller
	session lockcmd.SessionID
	request uint64
}

func run(t *testing.T, test func(f *fixture), quotas ...policy.Quota) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, table: locktable.New(), load: idle()}
		f.Limiter = New(func() *policy.Policy { return f.table.AdmissionState().Policy }, func(read func(locktable.Table)) { read(f.table) })
		f.setQuotas(quotas...)
		f.session = f.apply(open(worker))[0].Session
		test(f)
		if len(f.inFlight) != 0 || len(f.streams) != 0 {
			t.Errorf("leaked counts: %v, %v", f.inFlight, f.streams)
		}
	})
}

func (f *fixture) setQuotas(quotas ...policy.Quota) {
	role := policy.Role{
		Name: "jobs", Subjects: []string{worker, scheduler}, Rules: []policy.Rule{{Actions: []string{"lock"}, Namespace: namespace}},
	}
	if r := f.apply(&lockcmd.SetPolicy{Policy: policy.Document{Roles: []policy.Role{role}, Quotas: quotas}})[0]; r.Outcome != lockcmd.Done {
		f.t.Fatalf("SetPolicy: %+v", r)
	}
}

// apply bypasses the Limiter.
func (f *fixture) apply(commands ...lockcmd.Command) []lockcmd.Result {
	return f.table.Apply(lockcmd.Batch{Index: f.table.Index() + 1, Commands: commands}).Results
}

// idle returns the controller of a node without any queueing delay.
func idle() *overload.Controller { return overload.New(func() time.Duration { return 0 }) }

func (f *fixture) begin() *overload.Call { return f.load.Begin("", 1, 0) }

// send applies the admitted commands and checks their number.
func (f *fixture) send(want int, commands ...lockcmd.Command) Ticket {
	f.t.Helper()
	ticket := f.Admit(commands, f.begin())
	f.Finish(ticket, f.apply(ticket.Admitted...))
	if len(ticket.Admitted) != want {
		f.t.Errorf("admitted %d of %d commands, starting with %s; want %d", len(ticket.Admitted), len(commands), commands[0].Kind(), want)
	}
	return ticket
}

func open(principal string) lockcmd.Command {
	return &lockcmd.OpenSession{Principal: principal, Namespace: namespace, TTL: ttl}
}

func (f *fixture) caller() lockcmd.Caller {
	f.request++
	return lockcmd.Caller{Principal: worker, Session: f.session, Request: f.request}
}

func (f *fixture) acquire(name, owner string) *lockcmd.Acquire {
	return &lockcmd.Acquire{Caller: f.caller(), Owner: owner, Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}, WaitLimit: ttl}
}

func (f *fixture) newAcquire() lockcmd.Command { return f.acquire(fmt.Sprint(f.request), "") }

func (f *fixture) grant() lockcmd.GrantID { return f.apply(f.newAcquire())[0].Grant.ID }

func (f *fixture) release(grant lockcmd.GrantID) lockcmd.Command {
	return &lockcmd.Release{Caller: f.caller(), Grant: grant}
}

func times(n int, command func() lockcmd.Command) (commands []lockcmd.Command) {
	for range n {
		commands = append(commands, command())
	}
	return commands
}

// drain empties the namespace's buckets for both new and redundant commands.
func (f *fixture) drain() {
	f.t.Helper()
	f.send(burst, times(burst+1, f.newAcquire)...)
	f.send(burst, times(burst+1, func() lockcmd.Command { return f.release(1 << 40) })...)
}

// HF-16.3: a batch larger than the burst makes progress, and retry_after is exact.
func TestOperationsAreCounted(t *testing.T) {
	run(t, func(f *fixture) {
		batch := times(5, f.newAcquire)
		var delays []int64
		for _, rejection := range f.send(burst, batch...).Rejections {
			delays = append(delays, rejection.GetRetryAfter().AsDuration().Milliseconds())
		}
		if want := []int64{0, 0, 100, 200, 200}; !slices.Equal(delays, want) {
			f.t.Errorf("retry after %v ms, want %v", delays, want)
		}
		<-time.After(99 * time.Millisecond)
		f.send(0, batch[2:]...)
		<-time.After(time.Millisecond)
		f.send(1, batch[2:]...)
		f.setQuotas(policy.Quota{Namespace: "*", Rate: 1000})
		f.send(0, batch[3:]...)
		<-time.After(2 * time.Millisecond)
		f.send(2, batch[3:]...)
	}, namespaceRate)
}

// HF-16.3: both quotas apply, and a rejected operation uses neither.
func TestPrincipalAndNamespaceRates(t *testing.T) {
	run(t, func(f *fixture) {
		if got := f.send(1, times(9, f.newAcquire)...).Rejections[1]; !strings.Contains(got.GetMessage(), worker) {
			f.t.Errorf("got %v, want the principal's limit", got)
		}
		f.send(1, open(scheduler))
		f.send(0, open(scheduler))
		f.send(0, open("")) // without authentication
	}, namespaceRate, policy.Quota{Principal: worker, Rate: 1})
}

// HF-16.4: with empty buckets, a tenant can still keep and give up what it has.
func TestLegitimateCommandsAreExempt(t *testing.T) {
	run(t, func(f *fixture) {
		grant := f.apply(times(5, func() lockcmd.Command { return f.acquire("a", "holder") })...)[0].Grant.ID
		waiter, victim := f.acquire("a", "waiter"), f.grant()
		f.apply(waiter)
		f.drain()
		f.send(3, f.newAcquire(), &lockcmd.Renew{Caller: f.caller(), Grant: grant}, f.newAcquire(),
			&lockcmd.Cancel{Caller: waiter.Caller}, &lockcmd.Convert{Caller: f.caller(), Grant: grant, Mode: lockcmd.S})
		f.send(0, &lockcmd.Convert{Caller: f.caller(), Grant: grant, Mode: lockcmd.X})
		f.send(5, times(5, func() lockcmd.Command { return f.release(grant) })...)
		f.send(1, &lockcmd.RevokeGrant{Principal: policy.AdminPrincipal, Session: f.session, Grant: victim})
		f.send(1, &lockcmd.RenewSession{Principal: worker, Session: f.session})
		f.send(1, &lockcmd.CloseSession{Principal: worker, Session: f.session})
		f.send(1, &lockcmd.SetPolicy{Principal: policy.AdminPrincipal})
	}, namespaceRate)
}

// HF-16.4: a retry or cancellation of an admitted acquire is exempt, before and after it is applied.
func TestRetriesAreExempt(t *testing.T) {
	run(t, func(f *fixture) {
		applied, inFlight := f.acquire("a", ""), f.acquire("b", "")
		f.apply(applied)
		defer f.Finish(f.Admit([]lockcmd.Command{inFlight}, f.begin()), nil)
		<-time.After(time.Second)
		f.drain()
		f.send(2, &lockcmd.Cancel{Caller: inFlight.Caller}, inFlight)
		f.send(retryLimit.burst, times(10, func() lockcmd.Command { return applied })...)
		f.send(1, &lockcmd.Cancel{Caller: applied.Caller})
	}, namespaceRate)
}

// HF-16.5: the exemptions cannot be used to flood the log.
func TestRedundantCommandsAreLimited(t *testing.T) {
	run(t, func(f *fixture) {
		grant := f.grant()
		f.drain()
		flood := func(want int, command func() lockcmd.Command) {
			f.t.Helper()
			f.send(want, times(100, command)...)
		}
		flood(renewalsPerPeriod, func() lockcmd.Command { return &lockcmd.RenewSession{Principal: worker, Session: f.session} })
		flood(renewalsPerPeriod, func() lockcmd.Command { return &lockcmd.Renew{Caller: f.caller(), Grant: grant} })
		flood(0, func() lockcmd.Command { return &lockcmd.Cancel{Caller: f.caller()} })
		flood(0, func() lockcmd.Command { return &lockcmd.Convert{Caller: f.caller(), Grant: grant, Mode: lockcmd.X} })
		flood(0, func() lockcmd.Command { return &lockcmd.Convert{Caller: f.caller(), Grant: grant, Mode: lockcmd.None} })
		flood(1+spareCleanups, func() lockcmd.Command { return f.release(grant) })
		reused := f.caller()
		flood(1+retryLimit.burst, func() lockcmd.Command { return &lockcmd.Release{Caller: reused, Grant: f.grant()} })

		ticket := f.Admit(times(100, func() lockcmd.Command { return f.release(f.grant()) }), f.begin())
		f.apply(&lockcmd.RenewSession{Principal: worker, Session: f.session, Acked: f.request})
		f.Finish(ticket, f.apply(ticket.Admitted...)) // all stale
		f.send(0, f.release(f.grant()))
		f.send(1, &lockcmd.RevokeSession{Principal: policy.AdminPrincipal, Session: f.session})
	}, namespaceRate)
}

// HF-16.5: denials are limited with or without a quota, and cost only their sender.
func TestAcquiresWithDeniedNamesAreLimited(t *testing.T) {
	allowed, denied := lockcmd.Claim{Name: "a", Mode: lockcmd.X}, lockcmd.Claim{Name: "b", Mode: lockcmd.X}
	for name, change := range map[string]func(c *lockcmd.Acquire, used lockcmd.Caller){
		"declared": func(c *lockcmd.Acquire, _ lockcmd.Caller) {
			c.Declaration = &lockcmd.Declaration{ID: "job", Claims: []lockcmd.Claim{allowed, denied}}
		},
		"declared without a session": func(c *lockcmd.Acquire, _ lockcmd.Caller) {
			c.Caller, c.Namespace, c.TTL = lockcmd.Caller{Principal: worker}, namespace, ttl
			c.Declaration = &lockcmd.Declaration{ID: "job", Claims: []lockcmd.Claim{allowed, denied}}
		},
		"reused request ID": func(c *lockcmd.Acquire, used lockcmd.Caller) { c.Caller, c.Claims = used, []lockcmd.Claim{denied} },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				rule := policy.Rule{Actions: []string{"lock"}, Namespace: namespace, Prefix: allowed.Name}
				first, c := f.acquire(allowed.Name, ""), f.acquire(allowed.Name, "")
				f.apply(first, &lockcmd.SetPolicy{Policy: policy.Document{
					Roles: []policy.Role{{Name: "a", Subjects: []string{worker}, Rules: []policy.Rule{rule}}},
				}})
				change(c, first.Caller)
				f.send(deniedLimit.burst, slices.Repeat([]lockcmd.Command{c}, deniedLimit.burst+1)...)
			})
		})
	}
}

// HF-16.5
func TestDenialsAreLimited(t *testing.T) {
	for _, quotas := range [][]policy.Quota{nil, {namespaceRate}} {
		run(t, func(f *fixture) {
			stolen := lockcmd.Caller{Principal: outsider, Session: f.session}
			for _, command := range []lockcmd.Command{
				open(outsider),
				&lockcmd.Acquire{Caller: lockcmd.Caller{Principal: outsider}, Namespace: namespace, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}},
				&lockcmd.Cancel{Caller: lockcmd.Caller{Principal: outsider}, Namespace: namespace, Nonce: "n"},
				&lockcmd.Release{Caller: stolen, Grant: f.grant()},
				&lockcmd.RenewSession{Principal: outsider, Session: f.session + 1000},
				&lockcmd.RevokeSession{Principal: outsider, Session: f.session},
				&lockcmd.SetPolicy{Principal: outsider},
			} {
				f.send(deniedLimit.burst, slices.Repeat([]lockcmd.Command{command}, deniedLimit.burst+1)...)
				f.send(burst, times(burst, f.newAcquire)...)
				<-time.After(time.Minute)
			}
		}, quotas...)
	}
}

// HF-16.6
func TestReadsAreLimited(t *testing.T) {
	run(t, func(f *fixture) {
		f.drain()
		for i := range deniedLimit.burst + 1 {
			if err := f.AdmitRead(outsider, namespace, false); (err == nil) != (i < deniedLimit.burst) {
				f.t.Fatalf("denied read %d: %v", i, err)
			}
		}
		for i := range burst + 1 {
			if err := f.AdmitRead(worker, namespace, true); IsThrottled(err) != (i == burst) {
				f.t.Errorf("read %d: %v", i, err)
			}
		}
	}, namespaceRate)
}

// HF-16.7, HF-16.8
func TestStreamsAreLimited(t *testing.T) {
	run(t, func(f *fixture) {
		var releases []func()
		for i, principal := range []string{worker, worker, scheduler, scheduler} {
			release, err := f.OpenWatch(principal, namespace)
			releases = append(releases, release)
			if (err.GetReason() == apierror.QuotaExceeded) != (i%2 == 1) {
				f.t.Errorf("watch %d: %v", i, err)
			}
		}
		for i, principal := range append(slices.Repeat([]string{outsider}, maxEventStreams+1), worker) {
			release, err := f.OpenEvents(principal, f.session)
			releases = append(releases, release)
			if (err != nil) != (i == maxEventStreams) {
				f.t.Errorf("event stream %d: %v", i, err)
			}
		}
		for _, release := range releases {
			if release != nil {
				release()
			}
		}
	}, policy.Quota{Namespace: namespace, MaxWatches: 2}, policy.Quota{Principal: worker, MaxWatches: 1})
}

// HF-16.9
func TestFailedAuthenticationsAreCountedByNetwork(t *testing.T) {
	run(t, func(f *fixture) {
		for i := range authenticationLimit.burst + 1 {
			if got := f.AuthenticationFailed(fmt.Sprintf("[2001:db8::%x]:%d", i, i)); got != (i == authenticationLimit.burst) {
				f.t.Fatalf("failure %d: delay = %t", i, got)
			}
		}
		if f.AuthenticationFailed("192.0.2.1:1") {
			f.t.Error("another address was delayed")
		}
	})
}

func TestStateIsBounded(t *testing.T) {
	run(t, func(f *fixture) {
		for i := range maxBuckets + 100 {
			f.AdmitRead("", fmt.Sprint(i), true)
		}
		if len(f.tenants) != maxBuckets || f.AdmitRead("", "0", true) == nil {
			f.t.Errorf("got %d buckets, want %d including the first", len(f.tenants), maxBuckets)
		}
		<-time.After(time.Second)
		if f.AdmitRead("", "new", true) != nil || f.AdmitRead("", "new", true) == nil {
			f.t.Error("a new tenant did not replace a full bucket")
		}
	}, policy.Quota{Namespace: "*", Rate: 1})
}
