package engine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// watchBeliefs asks a client about a handle whenever the servers have ended its grant by time or by a
// release: from then on it must not believe that it holds. The question is asked after the fact, so
// an answer "held" is wrong however slow everything is (HF-2.6, HF-11.2).
func (p *play) watchBeliefs(ctx context.Context) {
	defer p.checks.Wait()
	for mark := 0; ; mark++ {
		e := p.history.Find(ctx, mark, func(*v1.WatchLocksResponse) bool { return true })
		if e == nil {
			return
		}
		if e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_EXPIRED || e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_RELEASED {
			for _, v := range p.handlesOf(e.GetGrantId()) {
				p.count(&p.asking, +1)
				p.checks.Go(func() {
					defer p.count(&p.asking, -1)
					p.mustNotBelieve(ctx, v, e)
				})
			}
		}
		p.count(&p.looked, +1)
	}
}

func (p *play) count(what *int, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	*what += n
}

// askAll waits until the clients have been asked about everything that has happened so far: once they are
// closed they believe nothing.
func (p *play) askAll() {
	_ = p.catchUp() // it is tried again when the clients are closed, and then it counts
	events := p.history.Mark()
	for {
		p.mu.Lock()
		all := p.looked >= events && p.asking == 0
		p.mu.Unlock()
		if all || p.sleep(5*time.Millisecond) != nil {
			return
		}
	}
}

func (p *play) handlesOf(grant int64) []*value {
	p.mu.Lock()
	defer p.mu.Unlock()
	var found []*value
	for _, v := range p.handles {
		if v.state.GetGrantId() == grant {
			found = append(found, v)
		}
	}
	return found
}

func (p *play) mustNotBelieve(ctx context.Context, v *value, e *v1.WatchLocksResponse) {
	ctx, cancel := context.WithTimeout(ctx, p.scaled(patience))
	defer cancel()
	r, err := v.actor.t.Call(ctx, &pb.Command{Action: &pb.Command_Check{Check: &pb.Check{Handle: v.handle}}})
	if err != nil || !r.GetHandle().GetHeld() {
		return // it has ended, or it knows
	}
	p.breach("%s believed that it holds %s after grant %d had ended (%s)", v.actor.name, v.name, e.GetGrantId(),
		strings.TrimPrefix(e.GetEnded().String(), "END_REASON_"))
}

// finish closes what is open, and judges what must hold whatever the case.
func (p *play) finish() error {
	var faults []error
	for _, a := range p.actors {
		p.expectLossesBut(a)
		for _, r := range a.link.Unapplied() { // then the story has not shown what it is about
			faults = append(faults, fmt.Errorf("no call of %s has met the fault %s %s", a.name, r.Op, r.Action))
		}
		a.link.Clear()
		if a.paused {
			_ = a.t.Resume() // it is closed next, which tells
		}
	}
	p.askAll()
	for _, name := range p.c.Actors {
		a := p.actors[name]
		if !a.opened || a.dead || !a.closed.IsZero() {
			continue
		}
		r, err := p.call(a, &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: a.client}}})
		a.closed = time.Now()
		switch {
		case err != nil:
			faults = append(faults, fmt.Errorf("close of %s: %w", name, err))
		case r.GetReason() != "":
			faults = append(faults, fmt.Errorf("close of %s: %s", name, told(r)))
		}
	}
	if err := p.catchUp(); err != nil {
		faults = append(faults, err)
	}
	faults = append(faults, p.unexpectedLosses()...)
	faults = append(faults, p.inventions()...)
	if err := p.nothingLeft(); err != nil {
		faults = append(faults, err)
	}
	for _, a := range p.actors {
		if err := a.t.Fault(); err != nil {
			faults = append(faults, fmt.Errorf("%s broke the protocol: %w", a.name, err))
		}
		if a.link.Wild() {
			faults = append(faults, fmt.Errorf("%s calls without end", a.name))
		}
		for _, c := range a.link.Calls() {
			if !a.frozen && !a.closed.IsZero() && c.At.After(a.closed.Add(underWay)) {
				faults = append(faults, fmt.Errorf("%s called %s after it was closed", a.name, c.Method))
			}
		}
	}
	for _, text := range append(p.history.Broken(), p.breaches...) {
		faults = append(faults, errors.New(text))
	}
	return errors.Join(faults...)
}

// underWay is how long a call that was sent before a client was closed may take to arrive.
const underWay = 500 * time.Millisecond

// tidy closes what is open after a step that failed, for those who use the drivers next.
func (p *play) tidy() {
	for _, a := range p.actors {
		a.link.Clear()
		if a.paused {
			_ = a.t.Resume() // as well as may be
		}
		if !a.opened || a.dead || !a.closed.IsZero() {
			continue
		}
		p.expectLosses(a)
		_, _ = p.call(a, &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: a.client}}}) // the case has failed already
	}
}

// expectLossesBut is expectLosses for losses from now on: what was lost before is still judged.
func (p *play) expectLossesBut(a *actor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.handles {
		if v.actor == a && v.lostFor() == "" {
			v.expected = true
		}
	}
}

// lostFor is why a handle was lost, as far as its SDK has told.
func (v *value) lostFor() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, e := range v.events {
		if e.GetKind() == pb.EventKind_EVENT_KIND_LOST {
			return e.GetLost()
		}
	}
	return ""
}

// unexpectedLosses are handles that were lost though the story does not say so.
func (p *play) unexpectedLosses() []error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var faults []error
	for _, v := range p.handles {
		if reason := v.lostFor(); reason != "" && !v.expected && !slices.Contains(p.c.Unjudged, "losses") {
			faults = append(faults, fmt.Errorf("%s of %s was lost (%s), which the story does not say", v.name, v.actor.name, reason))
		}
	}
	return faults
}

// inventions are handles that no server has given.
func (p *play) inventions() []error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var faults []error
	for _, v := range p.handles {
		if !p.history.Gave(v.state.GetGrantId(), v.state.GetToken()) {
			faults = append(faults, fmt.Errorf("%s has grant %d with token %d, which the servers have not given", v.actor.name,
				v.state.GetGrantId(), v.state.GetToken()))
		}
	}
	return faults
}

// catchUp waits until the history has all that has happened so far: it takes a lock of its own, and waits
// until that is told.
func (p *play) catchUp() error {
	ctx, cancel := context.WithTimeout(p.ctx, p.scaled(patience))
	defer cancel()
	err := errors.New("no node answers")
	for ctx.Err() == nil {
		for _, n := range p.stage.Servers.Nodes {
			if n.Paused() {
				continue
			}
			attempt, stop := context.WithTimeout(ctx, 3*time.Second)
			var taken *v1.AcquireResponse
			if taken, err = take(attempt, n.URL, p.stage.Namespace); err == nil {
				err = p.history.Reach(ctx, taken.GetGrant().GetId(), taken.GetStamp().GetIndex())
			}
			stop()
			if err == nil {
				return nil
			}
		}
		_ = p.sleep(20 * time.Millisecond) // the next round ends if the time is over
	}
	return fmt.Errorf("what the servers say is not known to its end: %w", err)
}

// take takes a lock that no case has, and gives it back.
func take(ctx context.Context, url, namespace string) (*v1.AcquireResponse, error) {
	c := holdfastv1connect.NewLockServiceClient(http.DefaultClient, url)
	taken, err := c.Acquire(ctx, &v1.AcquireRequest{Namespace: namespace, Name: "conformance/end", Ttl: durationpb.New(time.Second)})
	if err != nil {
		return nil, err
	}
	grant := taken.GetGrant().GetId()
	if grant == 0 {
		return nil, fmt.Errorf("it got %s", taken.GetOutcome())
	}
	_, err = c.Release(ctx, &v1.ReleaseRequest{GrantId: grant, SessionId: taken.GetSessionId()})
	return taken, err
}

// nothingLeft sees that no session, grant or wait is left after all clients were closed.
func (p *play) nothingLeft() error {
	if slices.Contains(p.c.Unjudged, "left") {
		return nil
	}
	for _, a := range p.actors {
		if a.dead {
			return nil // its session ends by its ttl
		}
	}
	ctx, cancel := context.WithTimeout(p.ctx, p.scaled(5*time.Second))
	defer cancel()
	var fault error // as of the last time that they could be read
	for {
		rows, err := p.serverRows(ctx, []string{"sessions"})
		switch {
		case err == nil && len(rows) == 0:
			return nil
		case err == nil:
			fault = fmt.Errorf("sessions are left after all clients were closed:\n%s", rowsText(rows))
		case fault == nil:
			fault = fmt.Errorf("what is left cannot be read: %w", err)
		}
		select {
		case <-ctx.Done():
			return fault
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// wireLines is what all actors called, in order.
func (p *play) wireLines() []string {
	type timed struct {
		at   time.Time
		line string
	}
	var all []timed
	for _, a := range p.actors {
		if a.link == nil {
			continue
		}
		for _, c := range a.link.Calls() {
			var ops []string
			for _, o := range c.Ops {
				ops = append(ops, o.String())
			}
			text := fmt.Sprintf("%7.3fs  %s -> %s %s", c.At.Sub(p.start).Seconds(), a.name, c.Node, c.Method)
			if c.Session != 0 {
				text += fmt.Sprintf(" (session %d)", c.Session)
			}
			text += ": " + strings.Join(ops, ", ")
			if c.Harm != "" {
				text += " [" + c.Harm + "]"
			}
			text += fmt.Sprintf(" => %s after %s", c.Answer, round(c.Took))
			if !c.Done {
				text = strings.TrimSuffix(text, " after 0s") + " (goes on)"
			}
			all = append(all, timed{c.At, text})
		}
	}
	slices.SortFunc(all, func(a, b timed) int { return a.at.Compare(b.at) })
	var lines []string
	for _, t := range all {
		lines = append(lines, t.line)
	}
	return lines
}
