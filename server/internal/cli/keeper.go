package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/supervise"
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
	if *p = workerPolicy(s); *p != workersWait && *p != workersKill && *p != workersLeave {
		return errors.New("must be wait, kill or leave")
	}
	return nil
}

const (
	// maxKillMargin is how long before the lock expires SIGKILL is sent, because finding and
	// killing processes takes time. Short locks get a smaller margin.
	maxKillMargin = 500 * time.Millisecond
	// holdSlack is how much later the end of --max-hold may appear here than in the SDK.
	holdSlack = time.Second
	// workerNoticeDelay is how long workers may outlive the command before a terminal is told why nothing happens.
	workerNoticeDelay = time.Second
)

// graceFor limits the time between TERM and KILL, so that an ordinary renewal (every third of the
// TTL) arrives before the TERM is due.
func graceFor(f *acquireFlags, killAfter time.Duration) time.Duration {
	grace := min(killAfter, f.ttl/3)
	if f.lease > 0 {
		grace = min(grace, f.lease/3)
	}
	if f.maxHold > 0 {
		grace = min(grace, f.maxHold/3)
	}
	return max(grace, 0)
}

// keeper ensures that a command and its workers end before their lock does.
type keeper struct {
	lock   held
	tree   *supervise.Tree
	name   string
	flags  *lockFlags
	stderr io.Writer

	grace    time.Duration // TERM is sent this long before the lock expires
	margin   time.Duration // KILL is sent this long before the lock expires
	holdEnds time.Time     // end of --max-hold; zero if there is none

	lost        bool          // the tree is being stopped because of the lock
	reported    chan struct{} // closed when that has been written to stderr
	wrapperDied bool
	killAt      time.Time // zero until a kill is scheduled

	// Each timer is nil until it is started.
	terminate, kill, notice <-chan time.Time
}

func newKeeper(lock held, tree *supervise.Tree, name string, f *lockFlags, stderr io.Writer) *keeper {
	k := &keeper{lock: lock, tree: tree, name: name, flags: f, stderr: stderr}
	k.margin = min(maxKillMargin, graceFor(&f.acquireFlags, f.ttl)/4)
	k.grace = max(graceFor(&f.acquireFlags, f.killAfter), k.margin)
	if f.maxHold > 0 {
		k.holdEnds = time.Now().Add(f.maxHold - f.maxHold/100) // as the SDK counts
	}
	return k
}

// run forwards signals until the command and its workers have exited, and returns the command's status.
func (k *keeper) run(signals <-chan os.Signal) syscall.WaitStatus {
	gone := k.lock.Lost()
	for k.tree.Poll() {
		_, exited := k.tree.Status()
		if exited && !k.awaitWorkers() {
			break
		}
		next := k.lock.Remaining() - k.grace
		if k.lost || exited && next > supervise.PollInterval {
			next = supervise.PollInterval
		}
		select {
		case <-k.tree.Changed:
		case sig := <-signals:
			if sig == syscall.SIGKILL {
				k.wrapperDied = true
				k.tree.Kill()
			} else {
				k.tree.Signal(sig.(syscall.Signal))
			}
		case <-gone:
			gone = nil
			k.afterLoss()
		case <-time.After(next):
			k.checkExpiry()
		case <-k.terminate:
			k.tree.Terminate()
		case <-k.kill:
			k.tree.Kill()
		case <-k.notice:
			go fmt.Fprintf(k.stderr, "the command has exited; holding %s until its workers exit (see --workers)\n", printable(k.name))
		}
	}
	if !k.lost && k.lock.Remaining() == 0 { // it expired while this process was frozen
		k.afterLoss()
	}
	if k.lost {
		select {
		case <-k.reported:
		case <-time.After(closeLimitLost):
		}
	}
	status, _ := k.tree.Status()
	return status
}

// awaitWorkers applies --workers after the command has exited, and reports whether to keep waiting.
func (k *keeper) awaitWorkers() bool {
	status, _ := k.tree.Status()
	switch {
	case k.lost || k.wrapperDied:
		return true
	case k.flags.workers == workersKill:
		k.tree.Terminate()
		k.killWithin(k.flags.killAfter)
	case k.tree.Interrupted():
		if k.terminate == nil { // a script's background jobs ignore INT and QUIT
			k.terminate = time.After(k.flags.killAfter)
		}
	case k.flags.workers == workersLeave && status.Exited() && k.lock.Remaining() > 0:
		return false
	}
	if k.notice == nil && isTerminal(k.stderr) {
		k.notice = time.After(workerNoticeDelay)
	}
	return true
}

// killWithin schedules SIGKILL, unless it is already due earlier.
func (k *keeper) killWithin(d time.Duration) {
	if at := time.Now().Add(d); k.killAt.IsZero() || at.Before(k.killAt) {
		k.killAt, k.kill = at, time.After(d)
	}
}

// checkExpiry stops the tree if the lock is about to expire.
func (k *keeper) checkExpiry() {
	left := k.lock.Remaining()
	if k.lost || left > k.grace || k.lock.LostReason() != "" {
		return // renewed meanwhile, or handled by afterLoss
	}
	why := "could not be renewed and"
	if !k.holdEnds.IsZero() && time.Until(k.holdEnds) < left+holdSlack {
		why = "reaches its --max-hold and"
	}
	k.stop(fmt.Sprintf("%s ends in %s", why, roundDuration(left)))
	k.killWithin(left - k.margin)
}

// stop sends SIGTERM. The reason is written in the background, because stderr may be a full pipe.
func (k *keeper) stop(why string) {
	k.lost, k.reported = true, make(chan struct{})
	go func() {
		defer close(k.reported)
		fmt.Fprintf(k.stderr, "error: %s %s; stopping the command\n", printable(k.name), why)
	}()
	k.tree.Terminate()
}

// afterLoss schedules the kill. A revoked lock already has its next holder unless it has a lock
// delay, so only that delay shortens the grace period.
func (k *keeper) afterLoss() {
	grace := min(k.grace, k.flags.killAfter)
	if k.lost || k.lock.LostReason() == holdfast.LostExpired {
		grace = 0
	} else if k.flags.lockDelay > 0 {
		grace = min(grace, k.flags.lockDelay/2)
	}
	if !k.lost {
		k.stop(fmt.Sprintf("was lost: %v", k.lock.Err()))
	}
	k.killWithin(grace)
}
