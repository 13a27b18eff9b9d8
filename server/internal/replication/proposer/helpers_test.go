package proposer_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer/logtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeTable records commands and stamps, and returns Done for every command.
type fakeTable struct {
	t           lockcmd.Millis
	hasDeadline bool
	backlog     int // number of batches needed to drain the backlog
	maxCommands int // if not 0, further commands of a batch are throttled; -1 throttles all
	commands    []lockcmd.Command
	stamps      []lockcmd.Millis // cluster time after each batch
}

func (l *fakeTable) Time() lockcmd.Millis { return l.t }

func (l *fakeTable) NextDeadline() (lockcmd.Millis, bool) { return l.t + 1000, l.hasDeadline }

func (l *fakeTable) SemanticsVersion() uint32 { return 3 }

// MustWait treats names that start with "taken" as held.
func (l *fakeTable) MustWait(c *lockcmd.Acquire) bool {
	return strings.HasPrefix(c.Claims[0].Name, "taken")
}

func (l *fakeTable) Apply(b lockcmd.Batch) lockcmd.Effects {
	l.t = max(l.t, b.Stamp)
	l.stamps = append(l.stamps, l.t)
	l.commands = append(l.commands, b.Commands...)
	e := lockcmd.Effects{Index: b.Index, Time: l.t}
	if l.backlog > 0 {
		l.backlog--
		e.Backlog = l.backlog > 0
	}
	for i, c := range b.Commands {
		r := lockcmd.Result{At: lockcmd.Index{Entry: b.Index, Offset: uint32(i)}, Outcome: lockcmd.Done}
		if release, ok := c.(*lockcmd.Release); ok {
			r.Grant.ID = release.Grant
		}
		if l.maxCommands != 0 && i >= l.maxCommands {
			r = lockcmd.Result{At: r.At, Outcome: lockcmd.Rejected, Rejection: lockcmd.Throttled}
		}
		e.Results = append(e.Results, r)
	}
	return e
}

const latency = 2 * time.Millisecond

// fixture is a proposer on an in-memory log, running in virtual time.
type fixture struct {
	*testing.T
	*proposer.Proposer
	log   *logtest.Log
	table *fakeTable
}

// asFollower runs f with a proposer that is not the leader yet.
func asFollower(t *testing.T, cfg proposer.Config, f func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		r := &fixture{T: t, table: &fakeTable{}}
		cfg.NodeID = "n1"
		cfg.MinPipelineCommands = cmp.Or(cfg.MinPipelineCommands, 1) // two commands fill the pipeline
		r.Proposer = proposer.New(cfg)
		r.log = logtest.New(r.table, r.Proposer, latency)
		r.Start(r.log)
		f(r)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r.Close(ctx)
		r.log.Close()
	})
}

// asLeader runs f with a proposer that is the leader and has no entries in flight.
func asLeader(t *testing.T, cfg proposer.Config, f func(*fixture)) {
	asFollower(t, cfg, func(r *fixture) {
		r.log.Lead()
		time.Sleep(10 * latency)
		f(r)
	})
}

// release returns a command whose result echoes n as the grant ID.
func release(session, n int) lockcmd.Command {
	return &lockcmd.Release{
		Caller: lockcmd.Caller{Session: lockcmd.SessionID(session)}, Grant: lockcmd.GrantID(n),
	}
}

func releases(session, from, n int) []lockcmd.Command {
	var commands []lockcmd.Command
	for i := range n {
		commands = append(commands, release(session, from+i))
	}
	return commands
}

// acquire returns an exclusive acquire with the given wait limit.
func acquire(session int, name string, wait lockcmd.Millis) lockcmd.Command {
	return &lockcmd.Acquire{
		Caller: lockcmd.Caller{Session: lockcmd.SessionID(session)}, WaitLimit: wait,
		Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}},
	}
}

// outcome records the return values of Submit and the time at which it returned.
type outcome struct {
	response proposer.Response
	err      error
	at       time.Time
}

// submit calls Submit in a goroutine and waits until it returns or blocks.
func (r *fixture) submit(ctx context.Context, session int, commands ...lockcmd.Command) <-chan outcome {
	done := make(chan outcome, 1)
	go func() {
		a, err := r.Submit(ctx, proposer.Batch{Session: lockcmd.SessionID(session), Commands: commands})
		done <- outcome{a, err, time.Now()}
	}()
	synctest.Wait()
	return done
}

func (r *fixture) wantErr(o outcome, want error) {
	r.Helper()
	if !errors.Is(o.err, want) {
		r.Fatalf("error = %v, want %v", o.err, want)
	}
}

func (r *fixture) wantOK(o outcome) {
	r.Helper()
	if o.err != nil {
		r.Fatal(o.err)
	}
}

// sizes returns the number of commands in each non-empty proposed entry.
func (r *fixture) sizes() []int {
	var sizes []int
	for _, e := range r.log.Proposed() {
		if len(e.Commands) > 0 {
			sizes = append(sizes, len(e.Commands))
		}
	}
	return sizes
}

// commands returns the applied commands in order.
func (r *fixture) commands() (commands []lockcmd.Command) {
	r.log.View(func(proposer.Table) { commands = slices.Clone(r.table.commands) })
	return commands
}

// stamps returns the cluster time after each batch.
func (r *fixture) stamps() (stamps []lockcmd.Millis) {
	r.log.View(func(proposer.Table) { stamps = slices.Clone(r.table.stamps) })
	return stamps
}

// now returns the current cluster time.
func (r *fixture) now() (t lockcmd.Millis) {
	r.log.View(func(proposer.Table) { t = r.table.t })
	return t
}

// set modifies the table under the log's mutex.
func (r *fixture) set(f func(*fakeTable)) {
	r.log.View(func(proposer.Table) { f(r.table) })
}
