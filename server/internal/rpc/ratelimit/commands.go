package ratelimit

import (
	"time"

	"golang.org/x/time/rate"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
)

// Allowances within which commands are exempt from rate limits (HF-16.4).
const (
	renewalsPerPeriod = 12 // SDKs send 3
	maxRenewalPeriod  = time.Minute
	// spareCleanups covers a command that has been applied, but whose Ticket is not finished yet.
	spareCleanups = 1
)

var (
	retryLimit  = limit{perSecond: rate.Every(time.Minute), burst: 3} // per request
	misuseLimit = limit{perSecond: 0.1, burst: 10}                    // per session; see Finish
)

// target identifies what a command acts on.
type target struct {
	kind    string // of the command; empty for a request, which several kinds can refer to
	session lockcmd.SessionID
	id      uint64 // of a grant or request
	name    string // lock name, or qualified nonce
}

// Ticket is the decision about the commands of one call.
type Ticket struct {
	// Admitted are the commands to propose, in their original order.
	Admitted []lockcmd.Command
	// Rejections has one element per original command, which is nil if the command was admitted. The
	// slice itself is nil if all were.
	Rejections []*v1.Error

	keys []target // in Limiter.inFlight
}

// Admit decides which commands of a call may be proposed (HF-16.3). They must have the same sender
// and session. The caller must pass the Ticket to Finish.
//
// An overloaded node refuses the same commands as a rate limit that has been reached (HF-10.10).
func (l *Limiter) Admit(commands []lockcmd.Command, load *overload.Call) Ticket {
	p := l.policy()
	principal, groups := commands[0].Sender()
	if principal == "" && !l.hasRates(p) && !load.Refuses() {
		return Ticket{Admitted: commands}
	}
	call := &call{Limiter: l, load: load, quotas: p, principal: principal, Ticket: Ticket{Admitted: commands}}
	l.view(func(t locktable.Table) {
		defer call.unlock()
		access := t.AdmissionState().Policy.For(principal, groups)
		for i, command := range commands {
			call.record(commands, i, call.admit(command, view.Classify(t, command, access)))
		}
	})
	return call.Ticket
}

// Finish reports that the admitted commands are no longer in flight. results may be nil.
//
// A release with a stale request ID leaves its grant in place. A client that makes its IDs stale
// while they are in flight could thus repeat exempt releases forever, so it loses the exemption.
func (l *Limiter) Finish(ticket Ticket, results []lockcmd.Result) {
	if len(ticket.keys) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range ticket.keys {
		l.inFlight.decrement(key)
	}
	for i := range results {
		if _, acquire := ticket.Admitted[i].(*lockcmd.Acquire); !acquire && results[i].Rejection == lockcmd.StaleRequest {
			now := time.Now()
			bucket, _ := l.misuse.get(results[i].Session, misuseLimit, now)
			bucket.AllowN(now, 1)
		}
	}
}

// call holds the state of Admit. It locks the Limiter only once a limit applies.
type call struct {
	*Limiter
	Ticket
	load                      *overload.Call
	quotas                    *policy.Policy
	principal, namespace      string
	writes, redundant, denied gate
	now                       time.Time // zero until the Limiter is locked
}

func (c *call) lock() {
	if c.now.IsZero() {
		c.mu.Lock()
		c.now = time.Now()
	}
}

func (c *call) unlock() {
	if !c.now.IsZero() {
		c.mu.Unlock()
	}
}

func (t *Ticket) record(commands []lockcmd.Command, i int, rejection *v1.Error) {
	if rejection != nil && t.Rejections == nil {
		t.Admitted, t.Rejections = commands[:i:i], make([]*v1.Error, len(commands))
	}
	if rejection != nil {
		t.Rejections[i] = rejection
	} else if t.Rejections != nil {
		t.Admitted = append(t.Admitted, commands[i])
	}
}

func (c *call) admit(command lockcmd.Command, class view.Classification) *v1.Error {
	switch {
	case class.Class == view.ClassAdmin: // A bad quota must not prevent its own correction.
		return nil
	case class.Class == view.ClassDenied:
		if refusal := c.load.RefuseWork(); refusal != nil {
			return refusal
		}
		if c.denied == nil {
			c.denied = deniedGate(c.principal)
		}
		c.lock()
		return c.pass(c.denied, c.now)
	case c.namespace == "":
		c.namespace = class.Namespace
		c.writes = quotaGate(c.quotas, writes, c.principal, c.namespace)
	}
	if len(c.writes) == 0 && !c.load.Refuses() {
		return nil
	}
	c.lock()
	request, identified := c.requestOf(command)
	_, cancel := command.(*lockcmd.Cancel)
	// The table does not know yet about a request that is still in flight.
	if identified && c.inFlight[request] > 0 && class.Class != view.ClassRenewal &&
		!(cancel && class.Class == view.ClassCleanup) {
		class.Class = view.ClassRetry
	}
	rejection := c.charge(command, class, request)
	if rejection == nil && identified {
		c.markInFlight(request)
	}
	return rejection
}

// charge takes a token for a command unless it is exempt. Redundant commands have their own buckets,
// so a tenant that is acquiring at its limit can still, for example, release a lock that has expired.
func (c *call) charge(command lockcmd.Command, class view.Classification, request target) *v1.Error {
	if class.Class != view.ClassWork && c.exempt(command, class, request) {
		return nil
	}
	refuse := c.load.RefuseWork
	if _, opens := command.(*lockcmd.OpenSession); opens {
		refuse = c.load.RefuseSession
	}
	if refusal := refuse(); refusal != nil {
		return refusal
	}
	if class.Class == view.ClassWork {
		return c.pass(c.writes, c.now)
	}
	if c.redundant == nil {
		c.redundant = quotaGate(c.quotas, redundant, c.principal, c.namespace)
	}
	return c.pass(c.redundant, c.now)
}

// exempt reports whether a command is within the allowance of its target, and uses that allowance.
func (c *call) exempt(command lockcmd.Command, class view.Classification, request target) bool {
	switch key := targetOf(command); class.Class {
	case view.ClassRenewal:
		period := min(time.Duration(class.Period)*time.Millisecond, maxRenewalPeriod)
		// If the set is full, the renewal is admitted: a lost lock is worse than a redundant command.
		bucket, _ := c.renewals.get(key, limit{rate.Every(period / renewalsPerPeriod), renewalsPerPeriod}, c.now)
		return bucket.AllowN(c.now, 1)
	case view.ClassRetry:
		request.kind = command.Kind()
		bucket, stored := c.retries.get(request, retryLimit, c.now)
		return stored && bucket.AllowN(c.now, 1)
	case view.ClassCleanup:
		// Only commands with a request ID can be stale. A session must not obstruct its revocation.
		misused := request.id != 0 && c.misuse.tokens(key.session, misuseLimit, c.now) < 1
		if misused || c.inFlight[key] > class.Repeats+spareCleanups {
			return false
		}
		c.markInFlight(key)
		return true
	}
	return false
}

func (c *call) markInFlight(key target) {
	c.inFlight[key]++
	c.keys = append(c.keys, key)
}

// targetOf returns the session, grant, claim or wait that a renewal or cleanup acts on.
func targetOf(command lockcmd.Command) target {
	subject := command.Subject()
	if subject.Grant != 0 {
		return target{command.Kind(), subject.Session, uint64(subject.Grant), subject.Name}
	}
	return target{kind: command.Kind(), session: subject.Session, id: subject.Request}
}

// requestOf returns the key by which the lock table deduplicates a command, if there is one.
func (c *call) requestOf(command lockcmd.Command) (request target, identified bool) {
	subject := command.Subject()
	if cancel, ok := command.(*lockcmd.Cancel); ok && cancel.Session == 0 {
		subject.Nonce = cancel.Nonce
	}
	if subject.Nonce == "" {
		return target{session: subject.Session, id: subject.Request}, subject.Request != 0
	}
	kind := "acquire"
	if _, ok := command.(*lockcmd.OpenSession); ok {
		kind = "open" // The two kinds of nonce are independent.
	}
	return target{name: kind + " " + c.namespace + " " + c.principal + "\x00" + subject.Nonce}, true
}
