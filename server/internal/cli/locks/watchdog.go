package locks

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/supervise"
)

// workerPolicy is the value of --workers: what happens to workers that outlive the command.
type workerPolicy string

const (
	workersWait  workerPolicy = "wait"
	workersKill  workerPolicy = "kill"
	workersLeave workerPolicy = "leave"
)

func (p *workerPolicy) String() string { return string(*p) }
func (p *workerPolicy) Type() string   { return "policy" }

func (p *workerPolicy) Set(s string) error {
	*p = workerPolicy(s)
	if *p != workersWait && *p != workersKill && *p != workersLeave {
		return errors.New("must be wait, kill or leave")
	}
	return nil
}

const (
	// maxKillMargin is how long before the lock expires SIGKILL is sent, because finding and
	// killing processes takes time. Short locks get a smaller margin.
	maxKillMargin = 500 * time.Millisecond
	// holdSlack is how far the watchdog's --max-hold deadline may lag behind the SDK's.
	holdSlack = time.Second
	// deadlineJitter is how far the SDK's estimate of one revocation deadline may vary.
	deadlineJitter = time.Second
	// workerNoticeDelay is how long workers may outlive the command before a notice is printed. The
	// notice appears only on a terminal.
	workerNoticeDelay = time.Second
)

// gracePeriod caps the time between TERM and KILL, so that a regular renewal (every third of the
// TTL) arrives before TERM is due.
func gracePeriod(f *acquireFlags, killAfter time.Duration) time.Duration {
	grace := min(killAfter, f.ttl/3)
	if f.lease > 0 {
		grace = min(grace, f.lease/3)
	}
	if f.maxHold > 0 {
		grace = min(grace, f.maxHold/3)
	}
	return max(grace, 0)
}

// processTree is the subset of *supervise.Tree that the watchdog uses. Tests substitute a fake.
type processTree interface {
	Changed() <-chan os.Signal
	Poll() bool
	Status() (status syscall.WaitStatus, exited bool)
	Interrupted() bool
	Signal(syscall.Signal)
	Terminate()
	Kill()
}

// watchdog ensures that a command and its workers exit before their lock expires.
//
// With the defaults (--ttl 30s, --kill-after 5s), it sends TERM when 5s of the lock remain and KILL
// when 500ms remain. Renewals every 10s normally keep the lock far from either deadline.
type watchdog struct {
	lock   lockHandle
	tree   processTree
	name   string
	flags  *lockFlags
	stderr io.Writer

	grace        time.Duration // TERM is sent this long before the lock expires
	margin       time.Duration // KILL is sent this long before the lock expires
	holdDeadline time.Time     // end of --max-hold; zero if there is none

	request holdfast.ReleaseRequest // the last one that was passed on

	lost        bool          // the tree is being stopped because the lock is lost or expiring
	reported    chan struct{} // closed once the loss has been written to stderr
	wrapperDied bool
	killAt      time.Time // zero until a kill is scheduled

	// Each timer is nil until it is started.
	terminate, kill, notice <-chan time.Time
}

func newWatchdog(lock lockHandle, tree processTree, name string, f *lockFlags, stderr io.Writer) *watchdog {
	w := &watchdog{lock: lock, tree: tree, name: name, flags: f, stderr: stderr}
	w.margin = min(maxKillMargin, gracePeriod(&f.acquireFlags, f.ttl)/4)
	w.grace = max(gracePeriod(&f.acquireFlags, f.killAfter), w.margin)
	if f.maxHold > 0 {
		w.holdDeadline = time.Now().Add(f.maxHold - f.maxHold/100) // same 1% clock drift margin as the SDK
	}
	return w
}

// run forwards signals until the command and its workers have exited, and returns the command's status.
func (w *watchdog) run(signals <-chan os.Signal) syscall.WaitStatus {
	lost, requested := w.lock.Lost(), w.lock.ReleaseRequested()
	for w.tree.Poll() {
		_, exited := w.tree.Status()
		if exited && !w.awaitWorkers() {
			break
		}
		next := w.lock.Remaining() - w.grace
		_, asked := w.lock.ReleaseRequest() // a later request can replace the first, and only polling reveals it
		borrowed := w.flags.under != ""     // any renewal can reveal an earlier deadline
		if w.lost || (exited || asked || borrowed) && next > supervise.PollInterval {
			next = supervise.PollInterval
		}
		select {
		case <-w.tree.Changed():
		case sig := <-signals:
			if sig == syscall.SIGKILL { // not a real signal: reports that the parent holdfast process died
				w.wrapperDied = true
				w.tree.Kill()
			} else {
				w.tree.Signal(sig.(syscall.Signal))
			}
		case <-lost:
			lost = nil
			w.handleLoss()
		case <-requested:
			requested = nil
			w.handleReleaseRequest()
		case <-time.After(next):
			w.checkExpiry()
		case <-w.terminate:
			w.tree.Terminate()
		case <-w.kill:
			w.tree.Kill()
		case <-w.notice:
			go fmt.Fprintf(w.stderr, "the command has exited; holding %s until its workers exit (see --workers)\n", output.Printable(w.name))
		}
	}
	if !w.lost && w.lock.Remaining() == 0 { // the lock expired while this process was frozen
		w.handleLoss()
	}
	if w.lost {
		select {
		case <-w.reported:
		case <-time.After(closeTimeoutAfterLoss):
		}
	}
	status, _ := w.tree.Status()
	return status
}

// handleReleaseRequest reports a release request and sends --release-signal, unless the request is unchanged.
// If it has a deadline, checkExpiry stops the tree before it.
func (w *watchdog) handleReleaseRequest() {
	r, _ := w.lock.ReleaseRequest()
	sooner := !r.Deadline.IsZero() && (w.request.Deadline.IsZero() || w.request.Deadline.Sub(r.Deadline) > deadlineJitter)
	if w.lost || !sooner && r.Cause == w.request.Cause && r.Reason == w.request.Reason {
		return
	}
	w.request = r
	left := max(time.Until(r.Deadline), 0)
	if r.Cause == holdfast.CauseOperator || w.flags.releaseSignal == 0 {
		message := fmt.Sprintf("the release of %s was requested (%s)", output.Printable(w.name), output.JoinDetails(string(r.Cause), output.Printable(r.Reason)))
		if !r.Deadline.IsZero() {
			message += fmt.Sprintf("; it will be revoked in %s", output.RoundDuration(left))
		}
		go fmt.Fprintln(w.stderr, message)
	}
	if w.flags.releaseSignal == 0 {
		return
	}
	if sooner { // leave half of the time for handling the signal
		w.grace = min(w.grace, max(left/2, w.margin))
	}
	w.tree.Signal(syscall.Signal(w.flags.releaseSignal))
}

// awaitWorkers applies --workers after the command has exited, and reports whether to keep waiting.
func (w *watchdog) awaitWorkers() bool {
	status, _ := w.tree.Status()
	switch {
	case w.lost || w.wrapperDied:
		return true
	case w.flags.workers == workersKill:
		w.tree.Terminate()
		w.killWithin(w.flags.killAfter)
	case w.tree.Interrupted():
		if w.terminate == nil { // a script's background jobs ignore INT and QUIT
			w.terminate = time.After(w.flags.killAfter)
		}
	case w.flags.workers == workersLeave && status.Exited() && w.lock.Remaining() > 0:
		return false
	}
	if w.notice == nil && output.IsTerminal(w.stderr) {
		w.notice = time.After(workerNoticeDelay)
	}
	return true
}

// killWithin schedules SIGKILL, unless it is already due earlier.
func (w *watchdog) killWithin(d time.Duration) {
	if at := time.Now().Add(d); w.killAt.IsZero() || at.Before(w.killAt) {
		w.killAt, w.kill = at, time.After(d)
	}
}

// checkExpiry stops the tree if the lock is about to expire.
func (w *watchdog) checkExpiry() {
	remaining := w.lock.Remaining()
	w.handleReleaseRequest() // second, so that w.grace accounts for any deadline in remaining
	if w.lost || remaining > w.grace || w.lock.LostReason() != "" {
		return // renewed in the meantime, or left to handleLoss
	}
	reason := "could not be renewed and"
	if w.flags.under != "" {
		reason = "could not be renewed, or is reaching its maximum hold time or revocation, and"
	}
	if !w.holdDeadline.IsZero() && time.Until(w.holdDeadline) < remaining+holdSlack {
		reason = "is reaching its --max-hold and"
	}
	if r, _ := w.lock.ReleaseRequest(); !r.Deadline.IsZero() && time.Until(r.Deadline) < remaining+holdSlack {
		reason = "was not released as requested and"
	}
	w.stop(fmt.Sprintf("%s expires in %s", reason, output.RoundDuration(remaining)))
	w.killWithin(remaining - w.margin)
}

// stop sends SIGTERM. The reason is written in the background, because stderr may be a full pipe.
func (w *watchdog) stop(reason string) {
	w.lost, w.reported = true, make(chan struct{})
	go func() {
		defer close(w.reported)
		fmt.Fprintf(w.stderr, "error: %s %s; stopping the command\n", output.Printable(w.name), reason)
	}()
	w.tree.Terminate()
}

// handleLoss stops the tree and schedules SIGKILL. An expired lock gets no grace period. A revoked
// lock gets the full period, because the next holder may already be running, unless a lock delay
// makes it possible to finish first.
func (w *watchdog) handleLoss() {
	grace := min(w.grace, w.flags.killAfter)
	if w.lost || w.lock.LostReason() == holdfast.LostExpired {
		grace = 0
	} else if w.flags.lockDelay > 0 {
		grace = min(grace, w.flags.lockDelay/2)
	}
	if !w.lost {
		reason := "was lost: " + string(w.lock.LostReason())
		if lost, ok := errors.AsType[*holdfast.LostError](w.lock.Err()); ok && lost.Detail != "" {
			reason += ": " + output.Printable(lost.Detail)
		}
		w.stop(reason)
	}
	w.killWithin(grace)
}

// signalValue is a flag that names a signal, such as TERM or SIGUSR1.
type signalValue syscall.Signal

func (s *signalValue) String() string { return unix.SignalName(syscall.Signal(*s)) }

func (s *signalValue) Type() string { return "signal" }

func (s *signalValue) Set(name string) error {
	*s = signalValue(unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG")))
	if *s == 0 {
		return errors.New("must be the name of a signal, such as TERM or USR1")
	}
	return nil
}
