package locks

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/supervise"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
)

// The watchdog reaps every child of the test process, so these tests must not run in parallel.
// They check its effect on real processes. watchdog_timing_test.go checks its deadlines in virtual time.

// testTimeout bounds every wait for a real process.
const testTimeout = hang.Limit

// fakeLock is a lockHandle whose expiry the test controls.
type fakeLock struct {
	mu     sync.Mutex
	expiry time.Time
	lost   chan struct{}
	reason holdfast.LostReason
}

func newFakeLock(remaining time.Duration) *fakeLock {
	return &fakeLock{expiry: time.Now().Add(remaining), lost: make(chan struct{})}
}

func (l *fakeLock) Lost() <-chan struct{} { return l.lost }

func (l *fakeLock) ReleaseRequested() <-chan struct{}                    { return nil }
func (l *fakeLock) ReleaseRequest() (r holdfast.ReleaseRequest, ok bool) { return r, false }

func (l *fakeLock) Remaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reason != "" {
		return 0
	}
	return max(time.Until(l.expiry), 0)
}

func (l *fakeLock) LostReason() holdfast.LostReason {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reason
}

func (l *fakeLock) Err() error {
	if r := l.LostReason(); r != "" {
		return errors.New(string(r))
	}
	return nil
}

func (l *fakeLock) renewFor(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expiry = time.Now().Add(d)
}

func (l *fakeLock) lose(reason holdfast.LostReason) {
	l.mu.Lock()
	l.reason = reason
	l.mu.Unlock()
	close(l.lost)
}

// watchdogFixture is a command supervised under a fake lock.
type watchdogFixture struct {
	watchdog *watchdog
	signals  chan os.Signal
	stderr   *bytes.Buffer
	dir      string
}

// startScript starts a shell script. Scripts signal readiness by creating the file "started".
func startScript(t *testing.T, l *fakeLock, grace time.Duration, script string) *watchdogFixture {
	t.Helper()
	f := &watchdogFixture{signals: make(chan os.Signal, 1), stderr: new(bytes.Buffer), dir: t.TempDir()}
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = f.dir
	tree, err := new(supervise.Supervisor).Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		tree.Signal(syscall.SIGKILL)
		tree.Close()
	})
	flags := &lockFlags{acquireFlags: acquireFlags{ttl: 3 * grace}, killAfter: grace, workers: workersWait}
	f.watchdog = newWatchdog(l, tree, "orders/42", flags, f.stderr)
	return f
}

func (f *watchdogFixture) waitForFile(t *testing.T, file string) {
	t.Helper()
	poll.Poller{Interval: 5 * time.Millisecond, Timeout: testTimeout}.Succeeds(t, func() error {
		_, err := os.Stat(filepath.Join(f.dir, file))
		return err
	})
}

func TestWatchdogReturnsCommandStatus(t *testing.T) {
	f := startScript(t, newFakeLock(time.Hour), time.Second, "exit 7")
	if status := f.watchdog.run(f.signals); status.ExitStatus() != 7 || f.watchdog.lost {
		t.Errorf("exit status %d, lost %v", status.ExitStatus(), f.watchdog.lost)
	}
}

// The test uses USR1 because HUP may be ignored by the test runner, and then sh cannot trap it.
func TestWatchdogForwardsSignals(t *testing.T) {
	f := startScript(t, newFakeLock(time.Hour), time.Second, "trap 'exit 5' USR1; echo > started; while :; do sleep 0.02; done")
	f.waitForFile(t, "started")
	f.signals <- syscall.SIGUSR1
	if status := f.watchdog.run(f.signals); status.ExitStatus() != 5 {
		t.Errorf("exit status %d, want 5", status.ExitStatus())
	}
}

func TestWatchdogTerminatesSuspendedCommand(t *testing.T) {
	l := newFakeLock(time.Hour)
	f := startScript(t, l, testTimeout, "trap 'exit 3' TERM; (kill -STOP $$; echo > started) & while :; do sleep 0.02; done")
	f.waitForFile(t, "started")
	l.lose(holdfast.LostRevoked)
	if status := f.watchdog.run(f.signals); status.ExitStatus() != 3 {
		t.Errorf("status %v, want exit status 3 from the TERM trap", status)
	}
}

// After being frozen, the watchdog may find that the command has exited and the lock has expired.
// It must report the loss instead of the command's exit code.
func TestWatchdogReportsLossAfterCommandExit(t *testing.T) {
	l := newFakeLock(time.Hour)
	l.reason = holdfast.LostExpired // the Lost channel is not closed yet
	f := startScript(t, l, time.Second, "exit 0")
	f.watchdog.run(f.signals)
	if !f.watchdog.lost || !strings.Contains(f.stderr.String(), "was lost") {
		t.Errorf("lost %v, stderr %q", f.watchdog.lost, f.stderr)
	}
}

func TestWatchdogKillsWhileStderrIsBlocked(t *testing.T) {
	l := newFakeLock(time.Hour)
	f := startScript(t, l, 50*time.Millisecond, "trap '' TERM; echo > started; while :; do sleep 0.02; done")
	reader, writer := io.Pipe()
	f.watchdog.stderr = writer
	unblock := time.AfterFunc(testTimeout, func() { _ = reader.Close() })
	defer func() { _ = reader.Close() }()
	f.waitForFile(t, "started")
	l.lose(holdfast.LostRevoked)
	if status := f.watchdog.run(f.signals); status.Signal() != syscall.SIGKILL || !unblock.Stop() {
		t.Errorf("status %v, want SIGKILL while stderr is still blocked", status)
	}
}

func TestGracePeriod(t *testing.T) {
	for _, c := range []struct {
		f     acquireFlags
		after time.Duration
		want  time.Duration
	}{
		{acquireFlags{ttl: 30 * time.Second}, 5 * time.Second, 5 * time.Second},
		{acquireFlags{ttl: 6 * time.Second}, 5 * time.Second, 2 * time.Second},
		{acquireFlags{ttl: 30 * time.Second, lease: 3 * time.Second}, 5 * time.Second, time.Second},
		{acquireFlags{ttl: 30 * time.Second, maxHold: 9 * time.Second}, 5 * time.Second, 3 * time.Second},
		{acquireFlags{ttl: 30 * time.Second}, 0, 0},
	} {
		if got := gracePeriod(&c.f, c.after); got != c.want {
			t.Errorf("gracePeriod(%+v, %v) = %v, want %v", c.f, c.after, got, c.want)
		}
	}
}
