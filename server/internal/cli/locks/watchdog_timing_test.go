package locks

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// fakeTree is a command without workers. It records when it receives each signal.
type fakeTree struct {
	start       time.Time
	ignoresTerm bool
	changed     chan os.Signal // closed when the command exits
	signals     []string
}

func (t *fakeTree) Changed() <-chan os.Signal          { return t.changed }
func (t *fakeTree) Status() (syscall.WaitStatus, bool) { return 0, !t.Poll() }
func (t *fakeTree) Interrupted() bool                  { return len(t.signals) > 0 }
func (t *fakeTree) Terminate()                         { t.Signal(syscall.SIGTERM) }
func (t *fakeTree) Kill()                              { t.Signal(syscall.SIGKILL) }

func (t *fakeTree) Poll() bool {
	select {
	case <-t.changed:
		return false
	default:
		return true
	}
}

func (t *fakeTree) Signal(sig syscall.Signal) {
	t.signals = append(t.signals, fmt.Sprint(unix.SignalName(sig), " at ", time.Since(t.start)))
	if sig == syscall.SIGKILL || !t.ignoresTerm {
		close(t.changed)
	}
}

// With the default flags, TERM is due when 5s of the lock remain, and KILL when 500ms remain.
func TestWatchdogDeadlines(t *testing.T) {
	const ttl, eventTime, runTime = 30 * time.Second, 10 * time.Second, time.Minute
	for name, c := range map[string]struct {
		event       func(*fakeLock) // happens at eventTime
		ignoresTerm bool
		wantSignals []string
		wantStderr  string
	}{
		"terminates before expiry": {
			wantSignals: []string{"SIGTERM at 25s"}, wantStderr: "error: orders/42 could not be renewed and expires in 5s",
		},
		"kills before expiry, although the lock never reports its loss": {
			ignoresTerm: true,
			wantSignals: []string{"SIGTERM at 25s", "SIGKILL at 29.5s"}, wantStderr: "could not be renewed",
		},
		"honors a renewal": {
			event: func(l *fakeLock) { l.renewFor(time.Hour) },
		},
		"allows the grace period after a revocation": {
			event: func(l *fakeLock) { l.lose(holdfast.LostRevoked) }, ignoresTerm: true,
			wantSignals: []string{"SIGTERM at 10s", "SIGKILL at 15s"}, wantStderr: "was lost",
		},
		"allows no grace period after an expiry": {
			event: func(l *fakeLock) { l.lose(holdfast.LostExpired) }, ignoresTerm: true,
			wantSignals: []string{"SIGTERM at 10s", "SIGKILL at 10s"}, wantStderr: "was lost",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lock := newFakeLock(ttl)
				tree := &fakeTree{start: time.Now(), ignoresTerm: c.ignoresTerm, changed: make(chan os.Signal)}
				defer time.AfterFunc(runTime, func() { close(tree.changed) }).Stop()
				if c.event != nil {
					time.AfterFunc(eventTime, func() { c.event(lock) })
				}
				var stderr strings.Builder
				flags := &lockFlags{acquireFlags: acquireFlags{ttl: ttl}, killAfter: 5 * time.Second, workers: workersWait}
				w := newWatchdog(lock, tree, "orders/42", flags, &stderr)
				w.run(nil)
				if !slices.Equal(tree.signals, c.wantSignals) || w.lost != (c.wantSignals != nil) {
					t.Errorf("got %q and lost=%t, want %q", tree.signals, w.lost, c.wantSignals)
				}
				if got := stderr.String(); !strings.Contains(got, c.wantStderr) || (got == "") != (c.wantStderr == "") {
					t.Errorf("stderr has %q, want %q", got, c.wantStderr)
				}
			})
		})
	}
}
