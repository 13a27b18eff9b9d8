package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/checker"
	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// watchEndedGrants checks that a handle is no longer valid once the server reports its grant as
// expired or released (HF-2.6, HF-11.2). The handle is checked after the event, so a slow machine
// cannot cause a false failure.
func (ex *execution) watchEndedGrants(ctx context.Context) {
	defer ex.checks.Wait()
	for offset := 0; ; offset++ {
		e := ex.history.Find(ctx, offset, func(*v1.WatchLocksResponse) bool { return true })
		if e == nil {
			return
		}
		if e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_EXPIRED || e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_RELEASED {
			for _, v := range ex.handlesOf(e.GetGrantId()) {
				ex.addToCounter(&ex.pendingChecks, +1)
				ex.checks.Go(func() {
					defer ex.addToCounter(&ex.pendingChecks, -1)
					ex.checkNotHeld(ctx, v, e)
				})
			}
		}
		ex.addToCounter(&ex.eventsChecked, +1)
	}
}

func (ex *execution) addToCounter(counter *int, n int) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	*counter += n
}

// awaitHandleChecks waits until watchEndedGrants has processed all events so far. It must run
// before the clients are closed, because closing invalidates every handle.
func (ex *execution) awaitHandleChecks() {
	_ = ex.catchUp() // finish repeats this and reports the error
	events := ex.history.Len()
	for {
		ex.mu.Lock()
		done := ex.eventsChecked >= events && ex.pendingChecks == 0
		ex.mu.Unlock()
		if done || ex.sleep(5*time.Millisecond) != nil {
			return
		}
	}
}

func (ex *execution) handlesOf(grant int64) []*value {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	var found []*value
	for _, v := range ex.handles {
		if v.state.GetGrantId() == grant {
			found = append(found, v)
		}
	}
	return found
}

func (ex *execution) checkNotHeld(ctx context.Context, v *value, e *v1.WatchLocksResponse) {
	ctx, cancel := context.WithTimeout(ctx, ex.scaled(defaultTimeout))
	defer cancel()
	r, err := v.actor.driver.Call(ctx, &pb.Command{Action: &pb.Command_Check{Check: &pb.Check{Handle: v.handle}}})
	if err != nil || !r.GetHandle().GetHeld() {
		return // the driver exited, or the handle is invalid as required
	}
	ex.addViolation("%s still reports %s as held after grant %d ended (%s)", v.actor.name, v.name, e.GetGrantId(),
		strings.TrimPrefix(e.GetEnded().String(), "END_REASON_"))
}

// finish closes all clients and checks the invariants that apply to every case.
func (ex *execution) finish() error {
	var errs []error
	ex.functions.Seal(time.Now()) // the clients will release their locks without waiting for their functions
	for _, a := range ex.actors {
		ex.expectFutureLosses(a)
		for _, r := range a.link.Unapplied() { // the case did not test what it meant to
			errs = append(errs, fmt.Errorf("no call by %s triggered the fault %s %s", a.name, r.Op, r.Action))
		}
		a.link.Clear()
		if a.paused {
			_ = a.driver.Resume() // a failure surfaces when the client is closed
		}
	}
	ex.awaitHandleChecks()
	for _, name := range ex.testCase.Actors {
		a := ex.actors[name]
		if !a.opened || a.killed || !a.closed.IsZero() {
			continue
		}
		r, err := ex.call(a, &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: a.client, Release: true}}})
		a.closed = time.Now()
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("closing %s: %w", name, err))
		case r.GetReason() != "":
			errs = append(errs, fmt.Errorf("closing %s: %s", name, match.ResultText(r)))
		}
	}
	if err := ex.catchUp(); err != nil {
		errs = append(errs, err)
	}
	errs = append(errs, ex.unexpectedLosses()...)
	errs = append(errs, ex.unissuedGrants()...)
	if err := ex.checkNoSessionsLeft(); err != nil {
		errs = append(errs, err)
	}
	for _, a := range ex.actors {
		if err := a.driver.ProtocolError(); err != nil {
			errs = append(errs, fmt.Errorf("%s violated the driver protocol: %w", a.name, err))
		}
		if a.link.Overflowed() {
			errs = append(errs, fmt.Errorf("%s made too many calls to trace; check for a busy retry loop", a.name))
		}
		for _, c := range a.link.Calls() {
			if !a.frozen && !a.closed.IsZero() && c.At.After(a.closed.Add(inFlightGrace)) {
				errs = append(errs, fmt.Errorf("%s called %s after it was closed", a.name, c.Method))
			}
		}
	}
	overlaps := ex.functions.Violations(func(f checker.Function) bool { return ex.history.Lost(f.Token) })
	for _, text := range slices.Concat(ex.history.Violations(), overlaps, ex.violations) {
		errs = append(errs, errors.New(text))
	}
	return errors.Join(errs...)
}

// inFlightGrace is how long a call sent before Close may take to reach the proxy.
const inFlightGrace = 500 * time.Millisecond

// cleanUp closes all clients after a failed step, because other cases reuse the drivers.
func (ex *execution) cleanUp() {
	for _, a := range ex.actors {
		a.link.Clear()
		if a.paused {
			_ = a.driver.Resume() // best effort
		}
		if !a.opened || a.killed || !a.closed.IsZero() {
			continue
		}
		ex.expectLosses(a)
		_, _ = ex.call(a, &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: a.client, Release: true}}}) // best effort
	}
}

// expectFutureLosses is like expectLosses but does not exempt handles that are already lost.
func (ex *execution) expectFutureLosses(a *actor) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	for _, v := range ex.handles {
		if v.actor == a && v.lossReason() == "" {
			v.lossExpected = true
		}
	}
}

// lossReason returns the reason in the handle's LOST event, or "" if there was none.
func (v *value) lossReason() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, e := range v.events {
		if e.GetKind() == pb.EventKind_EVENT_KIND_LOST {
			return e.GetLost()
		}
	}
	return ""
}

// unexpectedLosses returns an error for each lost handle whose loss no step expected.
func (ex *execution) unexpectedLosses() []error {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	var errs []error
	for _, v := range ex.handles {
		if reason := v.lossReason(); reason != "" && !v.lossExpected && !slices.Contains(ex.testCase.Allow, "lost-handles") {
			errs = append(errs, fmt.Errorf("handle %s of %s was lost unexpectedly (%s)", v.name, v.actor.name, reason))
		}
	}
	return errs
}

// unissuedGrants returns an error for each handle whose grant or token the server never issued.
func (ex *execution) unissuedGrants() []error {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	var errs []error
	for _, v := range ex.handles {
		if !ex.history.Issued(v.state.GetGrantId(), v.state.GetToken()) {
			errs = append(errs, fmt.Errorf("%s reports grant %d with token %d, which the server never issued", v.actor.name,
				v.state.GetGrantId(), v.state.GetToken()))
		}
	}
	return errs
}

// catchUp waits until the history contains every event so far. As a barrier, it acquires a lock and
// waits for that grant's event.
func (ex *execution) catchUp() error {
	ctx, cancel := context.WithTimeout(ex.ctx, ex.scaled(defaultTimeout))
	defer cancel()
	err := errors.New("no node is available")
	for ctx.Err() == nil {
		for _, n := range ex.env.Servers.AllNodes() {
			if n.Paused() {
				continue
			}
			attempt, stop := context.WithTimeout(ctx, 3*time.Second)
			var resp *v1.AcquireResponse
			if resp, err = acquireBarrier(attempt, n, ex.env.Namespace); err == nil {
				err = ex.history.WaitForGrant(ctx, resp.GetGrant().GetId(), resp.GetStamp().GetIndex())
			}
			stop()
			if err == nil {
				return nil
			}
		}
		_ = ex.sleep(20 * time.Millisecond) // the loop condition handles cancellation
	}
	return fmt.Errorf("cannot catch up with the server's event stream: %w", err)
}

// acquireBarrier acquires and releases a lock that no case uses.
func acquireBarrier(ctx context.Context, n *servers.Node, namespace string) (*v1.AcquireResponse, error) {
	c := holdfastv1connect.NewLockServiceClient(n.RPC())
	resp, err := c.Acquire(ctx, &v1.AcquireRequest{Namespace: namespace, Name: "conformance/end", Ttl: durationpb.New(time.Second)})
	if err != nil {
		return nil, err
	}
	grant := resp.GetGrant().GetId()
	if grant == 0 {
		return nil, fmt.Errorf("barrier lock was not granted: %s", resp.GetOutcome())
	}
	_, err = c.Release(ctx, &v1.ReleaseRequest{GrantId: grant, SessionId: resp.GetSessionId()})
	return resp, err
}

// checkNoSessionsLeft checks that closing the clients ended all sessions in the namespace.
func (ex *execution) checkNoSessionsLeft() error {
	if slices.Contains(ex.testCase.Allow, "leaked-sessions") {
		return nil
	}
	for _, a := range ex.actors {
		if a.killed {
			return nil // a killed client's session remains until its TTL expires
		}
	}
	ctx, cancel := context.WithTimeout(ex.ctx, ex.scaled(5*time.Second))
	defer cancel()
	var failure error // a leak takes precedence over a read error
	for {
		rows, err := ex.serverRows(ctx, []string{"sessions"})
		switch {
		case err == nil && len(rows) == 0:
			return nil
		case err == nil:
			failure = fmt.Errorf("sessions remain after all clients were closed:\n%s", match.RowsText(rows))
		case failure == nil:
			failure = fmt.Errorf("cannot list remaining sessions: %w", err)
		}
		select {
		case <-ctx.Done():
			return failure
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// traceLines formats the RPCs of all actors in chronological order.
func (ex *execution) traceLines() []string {
	type timed struct {
		at   time.Time
		line string
	}
	var all []timed
	for _, a := range ex.actors {
		if a.link == nil {
			continue
		}
		for _, c := range a.link.Calls() {
			var ops []string
			for _, o := range c.Ops {
				ops = append(ops, o.String())
			}
			text := fmt.Sprintf("%7.3fs  %s -> %s %s", c.At.Sub(ex.start).Seconds(), a.name, c.Node, c.Method)
			if c.Session != 0 {
				text += fmt.Sprintf(" (session %d)", c.Session)
			}
			text += ": " + strings.Join(ops, ", ")
			if c.Fault != "" {
				text += " [" + c.Fault + "]"
			}
			text += fmt.Sprintf(" => %s after %s", c.Response, round(c.Took))
			if !c.Done {
				text = strings.TrimSuffix(text, " after 0s") + " (in flight)"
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
