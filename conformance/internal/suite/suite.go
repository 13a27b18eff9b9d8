// Package suite runs all cases with all casts, and keeps what came of them.
package suite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// Config is what to run.
type Config struct {
	Cases    []*story.Case
	SDKs     map[string][]string // how to start the driver of each SDK
	Nodes    []int               // 1, 3 or both
	Binary   string              // of the server
	Server   string              // base URL of a foreign server instead
	Scale    float64
	Jobs     int
	Pairs    bool // all ordered pairs of SDKs, on the first of Nodes that a case is for
	Repeat   int
	Known    map[string]Known // by SDK
	Console  io.Writer
	Terminal bool // the console is one, and lines can be written over
}

// Status of a performance.
type Status string

// Statuses.
const (
	Passed      Status = "passed"
	Failed      Status = "failed"
	KnownFailed Status = "known"       // it failed, and is in the list of its SDK
	Unsupported Status = "unsupported" // a flavour that cannot do it, where another one can
)

// Performance is one case with one cast.
type Performance struct {
	ID      string   `json:"id"`
	Area    string   `json:"area"`
	Name    string   `json:"name"`
	Clauses []string `json:"clauses"`
	Nodes   int      `json:"nodes"`
	Cast    []string `json:"cast"`
	Status  Status   `json:"status"`
	Took    float64  `json:"seconds"`
	Failure string   `json:"failure,omitempty"`
	Story   []string `json:"story,omitempty"`
	Wire    []string `json:"wire,omitempty"`
	History []string `json:"history,omitempty"`

	c       *story.Case
	cast    []engine.Role
	refused engine.Role // with Unsupported: who
}

// Report is what came of a run.
type Report struct {
	Started      time.Time      `json:"started"`
	Seconds      float64        `json:"seconds"`
	SDKs         []string       `json:"sdks"`
	Versions     []string       `json:"versions"`
	Performances []*Performance `json:"performances"`
	Skipped      []string       `json:"skipped,omitempty"` // cases that nobody could play, and why
	Faults       []string       `json:"faults,omitempty"`  // of the run as a whole
}

// OK says whether all is as it should be.
func (r *Report) OK() bool { return len(r.Faults) == 0 && r.Count(Failed) == 0 }

// Count counts performances.
func (r *Report) Count(s Status) int {
	n := 0
	for _, p := range r.Performances {
		if p.Status == s {
			n++
		}
	}
	return n
}

// run is one run under way.
type run struct {
	cfg    Config
	report *Report
	infos  []*pb.Driver // of each SDK
	shared map[engine.Role]*driver.Driver
	idle   map[string][]*driver.Driver // those for one case at a time, while they have none
	stage  map[int]*servers.Cluster
	prefix string

	mu       sync.Mutex
	next     int
	done     int
	underWay int
}

// Run runs everything. An error means that it could not.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	r := &run{cfg: cfg, report: &Report{Started: time.Now()}, shared: map[engine.Role]*driver.Driver{},
		idle: map[string][]*driver.Driver{}, stage: map[int]*servers.Cluster{}, prefix: fmt.Sprintf("c%05d", rand.IntN(100_000))}
	defer r.end()
	if err := r.startDrivers(ctx); err != nil {
		return nil, err
	}
	plan := r.plan()
	if len(r.report.Performances) == 0 {
		r.report.Faults = append(r.report.Faults, "none of the cases can be performed in this run")
	}
	for _, nodes := range cfg.Nodes {
		if err := r.startServers(ctx, nodes); err != nil {
			return nil, err
		}
	}
	r.warmDrivers(ctx)
	few := max(1, cfg.Jobs/4)
	var waiting sync.WaitGroup // what has processes of its own mostly waits for their leases and elections
	waiting.Go(func() { r.perform(ctx, plan.harsh, few) })
	r.perform(ctx, plan.gentle, cfg.Jobs)
	waiting.Wait()
	r.perform(ctx, plan.heavy, few)
	if ctx.Err() == nil {
		r.closeDrivers()
		r.checkRefusals()
		r.checkKnown()
	} else {
		r.cutShort()
	}
	r.report.Seconds = time.Since(r.report.Started).Seconds()
	return r.report, nil
}

// cutShort leaves in the report what was performed.
func (r *run) cutShort() {
	all := len(r.report.Performances)
	r.report.Performances = slices.DeleteFunc(r.report.Performances, func(p *Performance) bool { return p.Status == "" })
	r.report.Faults = append(r.report.Faults,
		fmt.Sprintf("the run was cut short: %d of %d were performed", len(r.report.Performances), all))
}

func (r *run) startDrivers(ctx context.Context) error {
	for name := range r.cfg.SDKs {
		r.report.SDKs = append(r.report.SDKs, name)
	}
	slices.Sort(r.report.SDKs)
	for _, name := range r.report.SDKs {
		t, err := r.start(ctx, name)
		if err != nil {
			return err
		}
		r.infos = append(r.infos, t.Info)
		r.shared[engine.Role{SDK: name, Flavor: t.Info.GetFlavors()[0]}] = t // the others are started when they get warm
		r.report.Versions = append(r.report.Versions, fmt.Sprintf("%s %s (%s)", name, t.Info.GetVersion(),
			strings.Join(t.Info.GetFlavors(), ", ")))
	}
	return nil
}

func (r *run) start(ctx context.Context, sdk string) (*driver.Driver, error) {
	t, err := driver.Start(ctx, sdk, r.cfg.SDKs[sdk])
	if err == nil {
		t.Info.Sdk = sdk
	}
	return t, err
}

func (r *run) startServers(ctx context.Context, nodes int) (err error) {
	if r.cfg.Server != "" {
		r.stage[nodes] = servers.Foreign(r.cfg.Server)
		return nil
	}
	r.stage[nodes], err = servers.Start(ctx, r.cfg.Binary, nodes)
	return err
}

// plan is what to perform: what shares servers and drivers, what has its own, and what needs the machine.
type plan struct{ gentle, harsh, heavy []*Performance }

func (r *run) plan() plan {
	var p plan
	for _, c := range r.cfg.Cases {
		if len(engine.Casts(c, r.infos, false)) == 0 {
			r.report.Skipped = append(r.report.Skipped, c.ID()+": no SDK offers "+strings.Join(append(c.Extra, c.Flavor), " "))
			continue
		}
		if c.Own && r.cfg.Server != "" {
			r.report.Skipped = append(r.report.Skipped, c.ID()+": it does harm to servers")
			continue
		}
		if c.Nodes != 0 && !slices.Contains(r.cfg.Nodes, c.Nodes) {
			r.report.Skipped = append(r.report.Skipped, fmt.Sprintf("%s: it is for %d nodes", c.ID(), c.Nodes))
			continue
		}
		for range max(1, r.cfg.Repeat) {
			pairs := r.cfg.Pairs
			for _, nodes := range r.cfg.Nodes {
				if c.Nodes != 0 && c.Nodes != nodes {
					continue
				}
				for _, cast := range engine.Casts(c, r.infos, pairs) {
					part := &p.gentle
					if c.Heavy {
						part = &p.heavy
					} else if c.Own || c.Alone {
						part = &p.harsh
					}
					*part = append(*part, newPerformance(c, nodes, cast))
				}
				pairs = false // who meets whom and on how many nodes are two things: each flavour is enough here
			}
		}
	}
	r.report.Performances = slices.Concat(p.gentle, p.harsh, p.heavy) // as the cases stand in their files
	spread(p.gentle)
	spread(p.harsh)
	spread(p.heavy)
	return p
}

// spread mixes performances, the same way every time: sixteen side by side of the case that has five hundred
// calls wait, or that all have one SDK in each part, would be a test of the machine.
func spread(all []*Performance) {
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
}

func newPerformance(c *story.Case, nodes int, cast []engine.Role) *Performance {
	p := &Performance{ID: c.ID(), Area: c.Area, Name: c.Name, Clauses: c.Clauses, Nodes: nodes, c: c, cast: cast}
	for i, role := range cast {
		p.Cast = append(p.Cast, c.Actors[i]+"="+role.String())
	}
	return p
}

func (r *run) perform(ctx context.Context, all []*Performance, jobs int) {
	queue := make(chan *Performance)
	var workers sync.WaitGroup
	for range jobs {
		workers.Go(func() {
			for p := range queue {
				for ; p != nil; p = r.instead(p) {
					r.one(ctx, p)
				}
			}
		})
	}
	for _, p := range all {
		if ctx.Err() != nil {
			break
		}
		queue <- p
	}
	close(queue)
	workers.Wait()
}

// caseLimit bounds a case that hangs.
const caseLimit = 3 * time.Minute

func (r *run) one(whole context.Context, p *Performance) {
	ctx, cancel := context.WithTimeoutCause(whole, time.Duration(float64(caseLimit)*r.cfg.Scale),
		fmt.Errorf("the case is not over after %s", caseLimit))
	defer cancel()
	r.begin(ctx, p)
	result := r.stageFor(ctx, p)
	r.mu.Lock()
	r.underWay--
	r.mu.Unlock()
	if whole.Err() != nil {
		return // cut short, which says nothing about the case
	}
	p.Took = result.Took.Seconds()
	var refused engine.Unsupported
	switch {
	case result.Err == nil:
		p.Status = Passed
	case errors.As(result.Err, &refused):
		p.Status = Unsupported
		p.refused = refused.Role
		p.Failure = result.Err.Error()
	default:
		p.Status = Failed
		if r.known(p) {
			p.Status = KnownFailed
		}
		p.Failure = result.Err.Error()
		p.Story, p.Wire, p.History = result.Story, result.Wire, result.History
	}
	r.tell(p)
}

// instead is the same performance with another flavour in the place of the one that could not do it, or nil:
// the SDKs of that cast have not met.
func (r *run) instead(p *Performance) *Performance {
	if p.Status != Unsupported || len(p.cast) == 1 {
		return nil
	}
	cast := slices.Clone(p.cast)
	for i, role := range cast {
		if role == p.refused {
			cast[i] = r.usual(role.SDK)
		}
	}
	if slices.Equal(cast, p.cast) {
		return nil
	}
	next := newPerformance(p.c, p.Nodes, cast)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Performances = append(r.report.Performances, next)
	return next
}

// usual is the first flavour of an SDK, which can do the most.
func (r *run) usual(sdk string) engine.Role {
	i := slices.IndexFunc(r.infos, func(t *pb.Driver) bool { return t.GetSdk() == sdk })
	return engine.Role{SDK: sdk, Flavor: r.infos[i].GetFlavors()[0]}
}

// stageFor performs a case where it belongs: on the common servers, or on its own.
func (r *run) stageFor(ctx context.Context, p *Performance) engine.Result {
	r.mu.Lock()
	r.next++
	namespace := fmt.Sprintf("%s-%d", r.prefix, r.next)
	r.mu.Unlock()
	stage := engine.Stage{Servers: r.stage[p.Nodes], Namespace: namespace, Scale: r.cfg.Scale,
		Driver: func(_ string, role engine.Role) (*driver.Driver, error) { return r.common(ctx, role) }}
	if p.c.Own {
		own, err := servers.Start(ctx, r.cfg.Binary, p.Nodes)
		if err != nil {
			return engine.Result{Err: err}
		}
		defer own.Stop()
		stage.Servers = own
	}
	if !p.c.Alone {
		return engine.Perform(ctx, p.c, p.cast, stage)
	}
	var alone []*driver.Driver
	stage.Driver = func(_ string, role engine.Role) (*driver.Driver, error) {
		t, err := r.spare(ctx, role.SDK)
		if err != nil {
			return nil, err
		}
		alone = append(alone, t)
		warm(ctx, t, role.Flavor, stage.Servers)
		return t, nil
	}
	result := engine.Perform(ctx, p.c, p.cast, stage)
	for _, t := range alone {
		r.spared(t, result.Err == nil)
	}
	return result
}

// spare is a driver that no other case has meanwhile: one that another case has left, or a new one.
func (r *run) spare(ctx context.Context, sdk string) (*driver.Driver, error) {
	r.mu.Lock()
	if left := r.idle[sdk]; len(left) > 0 {
		t := left[len(left)-1]
		r.idle[sdk] = left[:len(left)-1]
		r.mu.Unlock()
		return t, nil
	}
	r.mu.Unlock()
	return r.start(ctx, sdk)
}

// spared keeps a driver for the next case, if all went well with it.
func (r *run) spared(t *driver.Driver, well bool) {
	if t.Gone() {
		return
	}
	if !well {
		t.Kill()
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.idle[t.Info.GetSdk()] = append(r.idle[t.Info.GetSdk()], t)
}

// common is the driver that cases share; each flavour of an SDK has one, since a process of Node or Python
// does one thing at a time. One that has ended, which the cases then under way have noticed, is replaced for
// the next ones.
func (r *run) common(ctx context.Context, role engine.Role) (*driver.Driver, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.shared[role]; t != nil && !t.Gone() {
		return t, nil
	}
	t, err := r.start(ctx, role.SDK)
	if err != nil {
		return nil, err
	}
	r.shared[role] = t
	return t, nil
}

// exitLimit is how long a driver may take to end: 5 s by the protocol.
func (r *run) exitLimit() time.Duration {
	return time.Duration(5 * r.cfg.Scale * float64(time.Second))
}

// closeDrivers ends all drivers, which has to go well.
func (r *run) closeDrivers() {
	for _, t := range r.drivers() {
		if err := t.Close(r.exitLimit()); err != nil {
			r.report.Faults = append(r.report.Faults, fmt.Sprintf("driver of %s: %v", t.Info.GetSdk(), err))
		}
	}
	clear(r.shared)
	clear(r.idle)
}

// drivers are those that wait for a case.
func (r *run) drivers() []*driver.Driver {
	return slices.Concat(slices.Collect(maps.Values(r.shared)), slices.Concat(slices.Collect(maps.Values(r.idle))...))
}

// end stops what still runs.
func (r *run) end() {
	for _, t := range r.drivers() {
		t.Kill()
	}
	for _, c := range r.stage {
		c.Stop()
	}
}

// tell shows progress.
func (r *run) tell(p *Performance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done++
	if p.Status == Failed {
		if r.cfg.Terminal {
			fmt.Fprint(r.cfg.Console, "\r")
		}
		fmt.Fprintf(r.cfg.Console, "FAILED %s [%s, %d node(s)]\n    %s\n", p.ID, strings.Join(p.Cast, " "), p.Nodes,
			strings.ReplaceAll(p.Failure, "\n", "\n    "))
	}
	all := len(r.report.Performances)
	switch {
	case r.cfg.Terminal:
		fmt.Fprintf(r.cfg.Console, "\r%d of %d ", r.done, all)
		if r.done == all {
			fmt.Fprintln(r.cfg.Console)
		}
	case r.done*10/all != (r.done-1)*10/all: // in a log every tenth is enough
		fmt.Fprintf(r.cfg.Console, "%d of %d\n", r.done, all)
	}
}
