package crash

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// oracle checks mutual exclusion and fencing token order as workers enter and leave their critical
// sections. It is safe for concurrent use.
type oracle struct {
	mu         sync.Mutex
	acked      int64            // highest token returned to any client
	tokens     map[int64]string // the worker that received each token
	registers  map[string]*register
	grants     map[string]int // grant counts by the first segment of the lock name
	violations []string
}

// register is the resource protected by one lock. It tracks the highest token of any access and of
// any write (HF-6.4).
type register struct {
	writer        string
	readers       map[string]bool
	maxToken      int64
	maxWriteToken int64
}

func newOracle() *oracle {
	return &oracle{tokens: make(map[int64]string), registers: make(map[string]*register),
		grants: make(map[string]int)}
}

// violationf records a violation.
func (o *oracle) violationf(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.violationLocked(format, args...)
}

func (o *oracle) violationLocked(format string, args ...any) {
	o.violations = append(o.violations, fmt.Sprintf(format, args...))
}

// floor returns the highest token acknowledged so far. A request first sent after this call must
// receive a higher token, for any lock name.
func (o *oracle) floor() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.acked
}

// entered records a grant. The floor must have been read before the request was sent.
func (o *oracle) entered(worker string, names []string, shared bool, token, floor int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	kind, _, _ := strings.Cut(names[0], "/")
	o.grants[kind]++
	if token <= floor {
		o.violationLocked("%s got token %d after %d was issued", worker, token, floor)
	}
	if other, ok := o.tokens[token]; ok {
		o.violationLocked("token %d was issued to %s and to %s", token, other, worker)
	}
	o.tokens[token] = worker
	o.acked = max(o.acked, token)
	for _, name := range names {
		o.enterLocked(worker, name, shared, token)
	}
}

func (o *oracle) enterLocked(worker, name string, shared bool, token int64) {
	r := o.registers[name]
	if r == nil {
		r = &register{readers: make(map[string]bool)}
		o.registers[name] = r
	}
	if r.writer != "" {
		o.violationLocked("%s: %s entered with token %d while %s was writing", name, worker, token, r.writer)
	}
	if token <= r.maxWriteToken {
		o.violationLocked("%s: %s entered with token %d after a write with %d", name, worker, token, r.maxWriteToken)
	}
	if !shared {
		if len(r.readers) > 0 {
			o.violationLocked("%s: %s began to write with token %d despite %d readers", name, worker, token, len(r.readers))
		}
		if token <= r.maxToken {
			o.violationLocked("%s: %s began to write with token %d after %d was seen", name, worker, token, r.maxToken)
		}
		r.writer, r.maxWriteToken = worker, token
	} else {
		r.readers[worker] = true
	}
	r.maxToken = max(r.maxToken, token)
}

// leave records the end of a critical section. Call it before sending the release.
func (o *oracle) leave(worker string, names []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range names {
		r := o.registers[name]
		delete(r.readers, worker)
		if r.writer == worker {
			r.writer = ""
		}
	}
}

func (o *oracle) allViolations() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.violations
}

// count returns the number of grants for names whose first segment is kind.
func (o *oracle) count(kind string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.grants[kind]
}

func TestOracleDetectsViolations(t *testing.T) {
	a := []string{"a"}
	for name, c := range map[string]struct {
		history func(*oracle)
		want    string
	}{
		"valid history": {func(o *oracle) {
			o.entered("p", a, false, 5, 0)
			o.leave("p", a)
			o.entered("q", a, true, 6, 5)
			o.entered("r", a, true, 7, 5)
			o.leave("q", a)
			o.leave("r", a)
			o.entered("p", a, false, 9, 7)
		}, ""},
		"two holders": {func(o *oracle) {
			o.entered("p", a, false, 5, 0)
			o.entered("q", a, false, 6, 0)
		}, "entered with token 6 while p was writing"},
		"writer overlaps reader": {func(o *oracle) {
			o.entered("p", a, true, 5, 0)
			o.entered("q", a, false, 6, 0)
		}, "began to write with token 6 despite 1 readers"},
		"stale token": {func(o *oracle) {
			o.entered("p", a, false, 5, 0)
			o.leave("p", a)
			o.entered("q", a, false, 4, 0)
		}, "entered with token 4 after a write with 5"},
		"token below the floor": {func(o *oracle) {
			o.entered("p", []string{"b"}, false, 5, 0)
			o.entered("q", a, false, 4, o.floor())
		}, "got token 4 after 5 was issued"},
		"duplicate token": {func(o *oracle) {
			o.entered("p", []string{"b"}, false, 5, 0)
			o.entered("q", a, false, 5, 0)
		}, "token 5 was issued to p and to q"},
	} {
		o := newOracle()
		c.history(o)
		got := strings.Join(o.allViolations(), "\n")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: violations = %q, want %q", name, got, c.want)
		}
	}
}
