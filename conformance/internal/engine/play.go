// Package engine performs cases: it has drivers do what the actors of a story do, and judges what
// comes of it.
package engine

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/judge"
	"github.com/holdfast-dev/holdfast/conformance/internal/proxy"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// patience is how long an answer is waited for where a case says nothing. It scales.
const patience = 20 * time.Second

// grain is what a lower bound may be undercut by: cluster time counts whole milliseconds (HF-2.6).
const grain = time.Millisecond

// Role is who plays an actor.
type Role struct {
	SDK    string
	Flavor string
}

func (r Role) String() string { return r.SDK + "/" + r.Flavor }

// Stage is where a case is performed.
type Stage struct {
	Servers   *servers.Cluster
	Namespace string
	Scale     float64                                            // of upper bounds
	Driver    func(actor string, r Role) (*driver.Driver, error) // may be one that others use too
}

// play is one performance of a case.
type play struct {
	c     *story.Case
	stage Stage
	ctx   context.Context

	history *judge.History
	actors  map[string]*actor
	vars    map[string]*value
	marks   map[string]mark // of the fenced register
	clock   time.Time
	start   time.Time
	named   int

	mu       sync.Mutex
	said     []string
	breaches []string
	checks   sync.WaitGroup
	looked   int // events that were looked at for beliefs
	asking   int // questions about them that are not answered yet
	handles  []*value
}

// actor is a client of one driver.
type actor struct {
	name   string
	role   Role
	t      *driver.Driver
	link   *proxy.Link
	client string
	opened bool
	closed time.Time // when Close was answered
	dead   bool      // its process was killed
	paused bool
	frozen bool // what it sent may arrive long after
}

// value is what a variable stands for: a handle, a command that waits, a stream, or a number.
type value struct {
	name    string
	actor   *actor
	work    string
	handle  string // name in the driver
	state   *pb.Handle
	pending *driver.Pending
	number  int64
	json    string // answer of a call to the service
	step    *story.Step

	mu       sync.Mutex
	events   []seen
	changed  chan struct{}
	expected bool // the story knows that it is lost
}

// seen is an event with the time at which it came.
type seen struct {
	*pb.Event
	at   time.Time
	used bool
}

func (v *value) take(e *pb.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.events = append(v.events, seen{Event: e, at: time.Now()})
	close(v.changed)
	v.changed = make(chan struct{})
}

// find waits for an event that fits and was not used yet; nil if ctx ended first.
func (v *value) find(ctx context.Context, fits func(*pb.Event) bool) *seen {
	for {
		v.mu.Lock()
		for i := range v.events {
			if e := &v.events[i]; !e.used && fits(e.Event) {
				e.used = true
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

// Result is what came of a performance.
type Result struct {
	Err         error // nil if it passed
	Unsupported []string
	Took        time.Duration
	Story       []string // what happened, as lines
	History     []string // what the servers say
	Wire        []string // what the clients called
}

// Unsupported says that an actor cannot do what the case asks.
type Unsupported struct{ Role Role }

func (u Unsupported) Error() string { return u.Role.String() + " does not support it" }

// Perform performs a case once.
func Perform(ctx context.Context, c *story.Case, cast []Role, stage Stage) Result {
	p := &play{c: c, stage: stage, ctx: ctx, actors: map[string]*actor{}, vars: map[string]*value{},
		marks: map[string]mark{}, start: time.Now()}
	p.clock = p.start
	err := p.perform(cast)
	r := Result{Err: err, Took: time.Since(p.start), Story: p.said}
	if p.history != nil {
		p.history.Stop()
		r.History = p.history.Lines()
	}
	r.Wire = p.wireLines()
	for _, a := range p.actors {
		if a.link != nil {
			a.link.Close()
		}
	}
	return r
}

func (p *play) perform(cast []Role) error {
	var urls []string
	for _, n := range p.stage.Servers.Nodes {
		urls = append(urls, n.URL)
	}
	var err error
	if p.history, err = judge.Follow(p.ctx, urls, p.stage.Namespace); err != nil {
		return err
	}
	watched := make(chan struct{})
	watching, stop := context.WithCancel(p.ctx)
	go func() {
		defer close(watched)
		p.watchBeliefs(watching)
	}()
	defer func() {
		stop()
		<-watched
	}()
	for i, name := range p.c.Actors {
		if err := p.enter(name, cast[i]); err != nil {
			return err
		}
	}
	for _, s := range p.c.Steps {
		if err := p.step(s); err != nil {
			p.tidy()
			return fmt.Errorf("%s:%d: %s: %w", p.c.File, s.Line, s.Text, err)
		}
	}
	return p.finish()
}

// enter prepares an actor; its client is opened by its first step.
func (p *play) enter(name string, role Role) error {
	t, err := p.stage.Driver(name, role)
	if err != nil {
		return err
	}
	secured, err := p.tlsOf(name)
	if err != nil {
		return err
	}
	backends, err := p.backendsOf(name)
	if err != nil {
		return err
	}
	link, err := proxy.NewLink(backends, secured)
	if err != nil {
		return err
	}
	p.actors[name] = &actor{name: name, role: role, t: t, link: link, client: p.stage.Namespace + "." + name}
	return nil
}

// tlsOf gives the TLS with which an actor is going to be opened; nil if none.
func (p *play) tlsOf(actor string) (*proxy.TLS, error) {
	for _, s := range p.c.Steps {
		if kind := s.Opt("tls"); s.Actor == actor && kind != "" {
			return proxy.NewTLS(kind)
		}
	}
	return nil, nil
}

func (p *play) say(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.said = append(p.said, fmt.Sprintf("%7.3fs  ", time.Since(p.start).Seconds())+fmt.Sprintf(format, args...))
}

func (p *play) breach(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.breaches = append(p.breaches, fmt.Sprintf(format, args...))
}

// scaled is an upper bound as this run allows it.
func (p *play) scaled(d time.Duration) time.Duration {
	return time.Duration(float64(d) * p.stage.Scale)
}

// within is the time in which something has to happen: the condition's, or patience.
func (p *play) within(conds map[string]string) time.Duration {
	if text, ok := conds["within"]; ok {
		return p.scaled(story.Duration(text))
	}
	return p.scaled(patience)
}

func (p *play) variable(name string) (*value, error) {
	v := p.vars[name]
	if v == nil {
		return nil, fmt.Errorf("%s has no value", name)
	}
	return v, nil
}

// newValue makes a value for something that an actor begins.
func (p *play) newValue(a *actor, s *story.Step) *value {
	p.named++
	v := &value{actor: a, work: s.Work, step: s, handle: fmt.Sprintf("%s.%d", p.stage.Namespace, p.named),
		changed: make(chan struct{})}
	a.t.OnHandle(v.handle, v.take)
	return v
}

func (p *play) bind(name string, v *value) {
	if name == "" {
		return
	}
	v.name = name
	p.vars[name] = v
}

// resolve turns the right side of a condition into text: $a.token, $a (the field that is asked for),
// A (for sessions), or the text itself.
func (p *play) resolve(field, text string) ([]string, error) {
	if a := p.actors[text]; a != nil && field == "session" {
		var ids []string
		for _, id := range a.link.Sessions() {
			ids = append(ids, strconv.FormatUint(id, 10))
		}
		return ids, nil
	}
	if !strings.HasPrefix(text, "$") {
		return []string{text}, nil
	}
	name, of, dotted := strings.Cut(text, ".")
	if !dotted {
		of = field
	}
	v, err := p.variable(name)
	if err != nil {
		return nil, err
	}
	s, err := v.field(of)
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
	case "left":
		return strconv.FormatUint(uint64(v.state.GetRemainingMs()), 10), nil
	case "cursor":
		v.mu.Lock()
		defer v.mu.Unlock()
		for _, e := range slices.Backward(v.events) {
			if c := e.GetRow().GetCells()["cursor"]; c != "" && e.used {
				return c, nil
			}
		}
		return "", fmt.Errorf("%s has told no cursor", v.name)
	}
	return "", fmt.Errorf("%q is no field of a handle: token, grant, session, left, cursor", name)
}
