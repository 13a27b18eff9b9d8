// Package engine executes one conformance case. It sends the steps of each actor to a driver,
// injects faults, and checks the expectations of the steps and the invariants in invariants.go.
package engine

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/checker"
	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/proxy"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// defaultTimeout applies to steps without a within condition. It is multiplied by Env.Scale.
const defaultTimeout = scenario.DefaultTimeout

// clockResolution is the tolerance on lower time bounds. Cluster time counts whole milliseconds
// (HF-2.6).
const clockResolution = time.Millisecond

// Variant is one flavor of one SDK, such as python/async.
type Variant struct {
	SDK    string
	Flavor string
}

func (r Variant) String() string { return r.SDK + "/" + r.Flavor }

// Env is the environment in which a case runs.
type Env struct {
	Servers   *servers.Cluster
	Namespace string
	Scale     float64                                               // multiplier for timeouts
	Driver    func(actor string, r Variant) (*driver.Driver, error) // may return a shared driver
}

// execution is the state of one run of a case. Steps run sequentially; mu guards the fields below
// it, which are shared with watchEndedGrants.
type execution struct {
	testCase *scenario.Case
	env      Env
	ctx      context.Context

	history      *checker.History
	functions    checker.Functions
	actors       map[string]*actor
	vars         map[string]*value
	resources    map[string]fencedResource // simulated fenced resources, by name
	timerStart   time.Time
	start        time.Time
	lastHandleID int

	mu            sync.Mutex
	log           []string
	violations    []string
	checks        sync.WaitGroup
	eventsChecked int // events processed by watchEndedGrants
	pendingChecks int // handle checks in flight
	handles       []*value
}

// actor is one SDK client, with its driver and its proxies.
type actor struct {
	name     string
	variant  Variant
	driver   *driver.Driver
	link     *proxy.Link
	identity *identity // nil unless the case is secure
	client   string
	opened   bool
	closed   time.Time // when Close returned
	killed   bool
	paused   bool
	frozen   bool // its link was frozen, so calls may arrive after Close
}

// value is the content of a scenario variable: a handle, a pending command, a stream, a number or a
// JSON response.
type value struct {
	name    string
	actor   *actor
	thread  string
	handle  string // name of the handle in the driver protocol
	state   *pb.Handle
	pending *driver.Pending
	number  int64
	json    string // response of a call step
	step    *scenario.Step

	mu           sync.Mutex
	events       []receivedEvent
	changed      chan struct{}
	lossExpected bool // losing this handle does not fail the case
}

// receivedEvent is a driver event. Each event can satisfy only one step.
type receivedEvent struct {
	*pb.Event
	at   time.Time
	used bool
}

func (v *value) addEvent(e *pb.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.events = append(v.events, receivedEvent{Event: e, at: time.Now()})
	close(v.changed)
	v.changed = make(chan struct{})
}

// awaitEvent consumes the first unused event that matches. It returns nil if ctx ends first.
// Stream items are ordered, so consuming one also consumes all earlier items. The notifications of a
// handle can be consumed in any order.
func (v *value) awaitEvent(ctx context.Context, match func(*pb.Event) bool) *receivedEvent {
	for {
		v.mu.Lock()
		for i := range v.events {
			if e := &v.events[i]; !e.used && match(e.Event) {
				e.used = true
				if e.GetKind() == pb.EventKind_EVENT_KIND_ROW {
					for j := range i {
						v.events[j].used = true
					}
				}
				v.mu.Unlock()
				return e
			}
		}
		changed := v.changed
		v.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Result is the outcome of one run of a case.
type Result struct {
	Err         error // nil if the case passed
	Unsupported []string
	Took        time.Duration
	Steps       []string // executed steps and their results
	History     []string // lock events reported by the server
	Wire        []string // RPCs recorded by the proxies
}

// UnsupportedError indicates that a driver returned UNSUPPORTED for a step.
type UnsupportedError struct{ Variant Variant }

func (u UnsupportedError) Error() string { return "not supported by " + u.Variant.String() }

// Run executes a case once, with assignment[i] as the SDK variant of c.Actors[i].
func Run(ctx context.Context, c *scenario.Case, assignment []Variant, env Env) Result {
	ex := &execution{testCase: c, env: env, ctx: ctx, actors: map[string]*actor{}, vars: map[string]*value{},
		resources: map[string]fencedResource{}, start: time.Now()}
	ex.timerStart = ex.start
	err := ex.runSteps(assignment)
	r := Result{Err: err, Took: time.Since(ex.start), Steps: ex.log}
	if ex.history != nil {
		ex.history.Stop()
		r.History = ex.history.Lines()
	}
	r.Wire = ex.traceLines()
	for _, a := range ex.actors {
		if a.link != nil {
			a.link.Close()
		}
		if a.identity != nil {
			a.identity.close()
		}
	}
	return r
}

func (ex *execution) runSteps(assignment []Variant) error {
	var urls []string
	for _, n := range ex.env.Servers.AllNodes() {
		urls = append(urls, n.URL)
	}
	var err error
	if ex.history, err = checker.Follow(ex.ctx, ex.env.Servers.Nodes[0].Client, urls, ex.env.Namespace); err != nil {
		return err
	}
	watched := make(chan struct{})
	watching, stop := context.WithCancel(ex.ctx)
	go func() {
		defer close(watched)
		ex.watchEndedGrants(watching)
	}()
	defer func() {
		stop()
		<-watched
	}()
	for i, name := range ex.testCase.Actors {
		if err := ex.addActor(name, assignment[i]); err != nil {
			return err
		}
	}
	for _, s := range ex.testCase.Steps {
		if err := ex.step(s); err != nil {
			ex.cleanUp()
			return fmt.Errorf("%s:%d: %s: %w", ex.testCase.File, s.Line, s.Text, err)
		}
	}
	return ex.finish()
}

// addActor sets up an actor's driver and proxies. The client is opened by the actor's first step.
func (ex *execution) addActor(name string, variant Variant) error {
	d, err := ex.env.Driver(name, variant)
	if err != nil {
		return err
	}
	var dnsName string
	if slices.ContainsFunc(ex.testCase.Steps, func(s *scenario.Step) bool { return s.Actor == name && s.Opt("dns") != "" }) {
		dnsName = proxy.NewName()
	}
	tlsSetup, err := ex.tlsOf(name, dnsName)
	if err != nil {
		return err
	}
	backends, err := ex.backendsOf(name)
	if err != nil {
		return err
	}
	link, err := proxy.NewLink(backends, dnsName, tlsSetup, ex.env.Servers.Security.ClientTLS())
	if err != nil {
		return err
	}
	ex.actors[name] = &actor{name: name, variant: variant, driver: d, link: link, client: ex.env.Namespace + "." + name}
	if ex.testCase.Secure {
		return ex.addIdentity(ex.actors[name])
	}
	return nil
}

// tlsOf returns the TLS setup requested by the actor's open step, or nil for plaintext.
func (ex *execution) tlsOf(actor, dnsName string) (*proxy.TLS, error) {
	for _, s := range ex.testCase.Steps {
		if kind := s.Opt("tls"); s.Actor == actor && kind != "" {
			return proxy.NewTLS(kind, dnsName)
		}
	}
	return nil, nil
}

func (ex *execution) logf(format string, args ...any) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	ex.log = append(ex.log, fmt.Sprintf("%7.3fs  ", time.Since(ex.start).Seconds())+fmt.Sprintf(format, args...))
}

func (ex *execution) addViolation(format string, args ...any) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	ex.violations = append(ex.violations, fmt.Sprintf(format, args...))
}

// scaled applies the time scale to a timeout.
func (ex *execution) scaled(d time.Duration) time.Duration {
	return time.Duration(float64(d) * ex.env.Scale)
}

// timeout returns the scaled within condition, or the scaled default timeout.
func (ex *execution) timeout(conds map[string]string) time.Duration {
	if text, ok := conds["within"]; ok {
		return ex.scaled(scenario.Duration(text))
	}
	return ex.scaled(defaultTimeout)
}

func (ex *execution) variable(name string) (*value, error) {
	v := ex.vars[name]
	if v == nil {
		return nil, fmt.Errorf("variable %s is not set", name)
	}
	return v, nil
}

// newValue allocates a unique handle name for a command and subscribes to its events.
func (ex *execution) newValue(a *actor, s *scenario.Step) *value {
	ex.lastHandleID++
	v := &value{actor: a, thread: s.Thread, step: s, handle: fmt.Sprintf("%s.%d", ex.env.Namespace, ex.lastHandleID),
		changed: make(chan struct{})}
	a.driver.OnHandle(v.handle, v.addEvent)
	return v
}

func (ex *execution) bind(name string, v *value) {
	if name == "" {
		return
	}
	v.name = name
	ex.vars[name] = v
}

// resolve returns the values that satisfy the condition field=text. The text may be a variable's
// field ($a.token), a bare variable (short for $a.field), an actor (any of its session IDs or
// principals) or a literal.
func (ex *execution) resolve(field, text string) ([]string, error) {
	if a := ex.actors[text]; a != nil && field == "session" {
		var ids []string
		for _, id := range a.link.Sessions() {
			ids = append(ids, strconv.FormatUint(id, 10))
		}
		return ids, nil
	}
	if a := ex.actors[text]; a != nil && field == "principal" {
		return []string{"token:" + a.client, "cert:" + a.client}, nil
	}
	if !strings.HasPrefix(text, "$") {
		return []string{text}, nil
	}
	name, path, dotted := strings.Cut(text, ".")
	if !dotted {
		path = field
	}
	v, err := ex.variable(name)
	if err != nil {
		return nil, err
	}
	s, err := v.field(path)
	return []string{s}, err
}

func (v *value) field(name string) (string, error) {
	if v.json != "" {
		return jsonField(v.json, name)
	}
	if v.state == nil && v.number != 0 {
		return strconv.FormatInt(v.number, 10), nil
	}
	switch name {
	case "token":
		return strconv.FormatInt(v.state.GetToken(), 10), nil
	case "grant", "converts":
		return strconv.FormatInt(v.state.GetGrantId(), 10), nil
	case "session":
		return strconv.FormatUint(v.state.GetSessionId(), 10), nil
	case "remaining":
		return strconv.FormatUint(uint64(v.state.GetRemainingMs()), 10), nil
	case "cursor":
		v.mu.Lock()
		defer v.mu.Unlock()
		for _, e := range slices.Backward(v.events) {
			if c := e.GetRow().GetCells()["cursor"]; c != "" && e.used {
				return c, nil
			}
		}
		return "", fmt.Errorf("stream %s has not delivered a cursor", v.name)
	}
	return "", fmt.Errorf("unknown field %q: must be one of token, grant, session, remaining, cursor", name)
}
