package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/prometheus/procfs"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
)

// jobFiles are the scripts in each job's directory. Loops end when the directory is removed.
var jobFiles = map[string]string{
	// A worker runs until the file "finish" exists. It logs INT and TERM but does not exit on them.
	"worker": `trap 'echo TERM >> signals' TERM; trap 'echo INT >> signals' INT; trap 'echo yes > resized' WINCH; . ./plain`,
	"plain":  `echo $$ > worker.pid; while [ -e plain ] && [ ! -e finish ]; do sleep 0.1; done; exit 0`,
	"reader": `echo $$ > reader.pid; read line; echo $line > first; read line; echo $line > second`,
	// The next holder reports whether the worker is alive. A process without a working directory has exited.
	"next": `if [ -e /proc/$(cat worker.pid)/cwd ]; then echo overlap; else echo exclusive; fi > verdict`,
}

// job is one scenario, run with either holdfast or flock. In its scripts, $LOCK and $INNER are the
// wrapper's command line for two different locks.
type job struct {
	*testing.T
	flock bool
	dir   string
	name  string
	env   []string
	pid   int // the wrapper's PID
}

// withBothTools runs a scenario with holdfast and with flock(1) from util-linux.
func withBothTools(t *testing.T, endpoint, name, flags string, scenario func(*job)) {
	for _, tool := range []string{"holdfast", "flock"} {
		t.Run(name+"/"+tool, func(t *testing.T) {
			t.Parallel()
			scenario(newJob(t, endpoint, tool == "flock", flags))
		})
	}
}

func newJob(t *testing.T, endpoint string, flock bool, flags string) *job {
	j := &job{T: t, flock: flock, dir: t.TempDir(), name: rand.Text()}
	j.env = append(os.Environ(), "HOLDFAST_ENDPOINTS="+endpoint, "HISTFILE=", "NAME="+j.name,
		"LOCK=holdfast lock "+j.name+" "+flags+" --", "INNER=holdfast lock inner/"+j.name+" --", "NEXT=holdfast lock "+j.name+" --")
	if flock {
		j.env = append(j.env, "LOCK=flock lock", "INNER=flock inner", "NEXT=flock lock")
	}
	for name, script := range jobFiles {
		j.write(name, script)
	}
	return j
}

func startNode(t *testing.T) string {
	restoreDefaultSignals()
	c, err := devcluster.New(devcluster.Config{Binary: "holdfast", Dir: t.TempDir(), Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Nodes[0].Kill)
	return c.Nodes[0].ClientURL
}

func (j *job) check(err error) {
	j.Helper()
	if err != nil {
		j.Fatal(err)
	}
}

func (j *job) write(file, text string) {
	j.check(os.WriteFile(filepath.Join(j.dir, file), []byte(text), 0o600))
}

func (j *job) read(file string) string {
	b, _ := os.ReadFile(filepath.Join(j.dir, file))
	return strings.TrimSpace(string(b))
}

func (j *job) waitUntil(what string, done func() bool) {
	j.Helper()
	if !(poll.Poller{Interval: 10 * time.Millisecond, Timeout: testTimeout}).Wait(done) {
		j.Fatalf("timed out waiting for %s; output:\n%s", what, j.read("output"))
	}
}

func (j *job) await(file string) string {
	j.Helper()
	j.waitUntil(file, func() bool { return j.read(file) != "" })
	return j.read(file)
}

func (j *job) pidIn(file string) int {
	pid, err := strconv.Atoi(j.await(file))
	j.check(err)
	return pid
}

func (j *job) shell(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(j.Context(), testTimeout+time.Second)
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir, cmd.Env = j.dir, j.env
	j.Cleanup(func() {
		cancel()
		_ = cmd.Wait()
	})
	return cmd
}

func (j *job) start(script string) *exec.Cmd {
	cmd := j.shell("exec >> output 2>&1; ulimit -c 0; " + script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	j.check(cmd.Start())
	return cmd
}

// stat returns the zero value for a process that is gone.
func stat(pid int) (s procfs.ProcStat) {
	if p, err := procfs.NewProc(pid); err == nil {
		s, _ = p.Stat()
	}
	return s
}

type step func(*job)

func toWrapper(sig syscall.Signal) step { return func(j *job) { j.check(syscall.Kill(j.pid, sig)) } }
func toGroup(sig syscall.Signal) step   { return func(j *job) { j.check(syscall.Kill(-j.pid, sig)) } }

// toParent signals the command's parent: the supervisor, or flock itself.
func toParent(sig syscall.Signal) step {
	return func(j *job) { j.check(syscall.Kill(j.pidIn("parent.pid"), sig)) }
}

func toCommand(sig syscall.Signal) step {
	return func(j *job) { j.check(syscall.Kill(j.pidIn("command.pid"), sig)) }
}

// awaitSupervision waits until a signal has been forwarded. The supervisor can set up its kernel
// backstop only after the command has started, and forwards signals only after that.
func awaitSupervision(j *job) {
	toGroup(syscall.SIGWINCH)(j)
	j.await("resized")
}

// outlastTTL waits until a lock with --ttl 10s would have expired without renewals.
func outlastTTL(j *job) {
	if !j.flock {
		time.Sleep(10500 * time.Millisecond)
	}
}

// outcome is what the caller and the next holder observe.
type outcome struct {
	status  string // the wrapper's exit status
	worker  string // waited, stopped or overlap
	signals string // logged by the worker
}

const (
	waited  = "waited"  // the worker keeps running, and the lock is held until it finishes
	stopped = "stopped" // the worker is ended before the next holder starts
	overlap = "overlap" // the next holder starts while the worker runs
)

// verify runs command under the lock, queues a second holder, applies the steps and checks the outcome.
func (j *job) verify(command string, steps []step, want outcome) {
	j.write("command", "echo $PPID > parent.pid; echo $$ > command.pid; "+command)
	wrapper := j.start("exec $LOCK sh command")
	j.pid = wrapper.Process.Pid
	worker := j.pidIn("worker.pid")
	next := j.start("exec $NEXT sh next")
	for _, step := range steps {
		step(j)
	}
	if want.signals != "" {
		j.await("signals")
	}
	if want.worker == waited {
		busy := `holdfast lock $NAME --wait 200ms -- true`
		if j.flock {
			busy = `flock -w 0.2 -E 75 lock true`
		}
		if err := j.shell(busy).Run(); fmt.Sprint(err) != "exit status 75" {
			j.Errorf("the lock is not held while the worker runs: %v", err)
		}
		if state := stat(worker).State; state == "" || state == "Z" {
			j.Error("the worker was not allowed to finish")
		}
		j.write("finish", "")
	}
	if got := j.await("verdict"); (got == overlap) != (want.worker == overlap) {
		j.Errorf("the next holder reports %q, want %s", got, want.worker)
	}
	j.check(next.Wait())
	_ = wrapper.Wait()
	if got := strings.TrimSuffix(wrapper.ProcessState.String(), " (core dumped)"); got != want.status {
		j.Errorf("the caller sees %q, want %q; output:\n%s", got, want.status, j.read("output"))
	}
	if got := j.read("signals"); got != want.signals {
		j.Errorf("the worker received %q, want %q", got, want.signals)
	}
}

// TestLockAgainstFlock verifies the comparison table in docs/guides/cli.md.
func TestLockAgainstFlock(t *testing.T) {
	t.Parallel()
	const (
		hup, interrupt, term, kill = syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL
		byINT, byTERM, byKILL      = "signal: interrupt", "signal: terminated", "signal: killed"
		exit0, exit7               = "exit status 0", "exit status 7"
		child, detached            = "sh worker; exit", "setsid sh worker; exit"
		nested                     = `$INNER sh -c 'setsid sh worker; exit'; exit`
	)
	endpoint := startNode(t)
	for _, c := range []struct {
		name, flags, command string
		steps                []step
		holdfast, flock      outcome // flock defaults to holdfast
	}{
		{name: "background worker", command: "sh worker & exit 7", holdfast: outcome{exit7, waited, ""}},
		{name: "double fork", command: "(setsid sh worker &); exit 7", holdfast: outcome{exit7, waited, ""}},
		{name: "nested in the background", command: "$INNER sh worker & exit 7", holdfast: outcome{exit7, waited, ""}},
		{name: "daemon that closes descriptors", command: "(setsid sh worker 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&- &)",
			holdfast: outcome{exit0, waited, ""}, flock: outcome{exit0, overlap, ""}},
		{name: "KILL command", command: child, steps: []step{toCommand(kill)}, holdfast: outcome{"exit status 137", waited, ""}},
		{name: "TERM command", command: child, steps: []step{toCommand(term)}, holdfast: outcome{"exit status 143", waited, ""}},
		{name: "TERM group", command: child, steps: []step{toGroup(term)}, holdfast: outcome{byTERM, waited, "TERM"}},
		{name: "INT group", flags: "--kill-after 1m", command: child, steps: []step{toGroup(interrupt)}, holdfast: outcome{byINT, waited, "INT"}},
		{name: "HUP group", command: child, steps: []step{toGroup(hup)}, holdfast: outcome{"signal: hangup", stopped, ""}},
		{name: "KILL group", command: child, steps: []step{toGroup(kill)}, holdfast: outcome{byKILL, stopped, ""}},
		{name: "STOP wrapper", flags: "--ttl 10s", command: child,
			steps: []step{toWrapper(syscall.SIGSTOP), outlastTTL, toWrapper(syscall.SIGCONT)}, holdfast: outcome{exit0, waited, ""}},
		{name: "STOP supervisor", flags: "--ttl 10s", command: child,
			steps: []step{toParent(syscall.SIGSTOP), outlastTTL, toParent(syscall.SIGCONT)}, holdfast: outcome{exit0, waited, ""}},
		{name: "TSTP group with setsid", flags: "--ttl 10s", command: detached,
			steps: []step{toGroup(syscall.SIGTSTP), outlastTTL, toGroup(syscall.SIGCONT)}, holdfast: outcome{exit0, waited, ""}},
		{"QUIT group", "", "exec sh plain", []step{toGroup(syscall.SIGQUIT)}, outcome{"exit status 131", stopped, ""}, outcome{"signal: quit", stopped, ""}},
		{"USR1 wrapper", "", child, []step{toWrapper(syscall.SIGUSR1)}, outcome{"exit status 138", stopped, ""}, outcome{"signal: user defined signal 1", waited, ""}},
		{"ABRT wrapper", "", detached, []step{toWrapper(syscall.SIGABRT)}, outcome{"exit status 2", stopped, ""}, outcome{"signal: aborted", waited, ""}},
		{"INT group with background job", "--kill-after 100ms", "sh plain & wait", []step{toGroup(interrupt)}, outcome{byINT, stopped, ""}, outcome{byINT, waited, ""}},
		{"TERM wrapper", "--kill-after 1ms", child, []step{toWrapper(term)}, outcome{byTERM, waited, "TERM"}, outcome{byTERM, waited, ""}},
		{"TERM wrapper handled", "", "exec sh worker", []step{toWrapper(term)}, outcome{exit0, waited, "TERM"}, outcome{byTERM, waited, ""}},
		{"TERM wrapper with setsid", "", detached, []step{toWrapper(term)}, outcome{byTERM, waited, "TERM"}, outcome{byTERM, waited, ""}},
		{"TERM wrapper nested", "", nested, []step{toWrapper(term)}, outcome{byTERM, waited, "TERM"}, outcome{byTERM, waited, ""}},
		{"KILL wrapper", "--ttl 1h", child, []step{toWrapper(kill)}, outcome{byKILL, stopped, ""}, outcome{byKILL, waited, ""}},
		{"KILL group with setsid", "", detached, []step{toGroup(kill)}, outcome{byKILL, stopped, ""}, outcome{byKILL, waited, ""}},
		{"KILL group nested", "", nested, []step{toGroup(kill)}, outcome{byKILL, stopped, ""}, outcome{byKILL, waited, ""}},
		{"KILL supervisor", "--ttl 2s", detached, []step{toParent(kill)}, outcome{"exit status 76", stopped, ""}, outcome{byKILL, waited, ""}},
		{"KILL both", "--ttl 2s", child, []step{awaitSupervision, toWrapper(syscall.SIGSTOP), toParent(kill), toWrapper(kill)},
			outcome{byKILL, stopped, ""}, outcome{byKILL, waited, ""}},
	} {
		withBothTools(t, endpoint, c.name, c.flags, func(j *job) {
			want := c.holdfast
			if j.flock {
				want = cmp.Or(c.flock, want)
			}
			j.verify(c.command, c.steps, want)
		})
	}
}

// TestLockStopsWorkers covers features that flock lacks. The worker does not exit on TERM.
func TestLockStopsWorkers(t *testing.T) {
	t.Parallel()
	endpoint := startNode(t)
	revoke := func(j *job) {
		j.check(j.shell(`holdfast revoke session $(holdfast get $NAME | sed -n 's/^s\([0-9]*\).*/\1/p' | head -n 1)`).Run())
	}
	for _, c := range []struct {
		name, flags, command string
		steps                []step
		status               string
	}{
		{"expiry", "--max-hold 4s", "(setsid sh worker &); sleep 60", nil, "exit status 76"},
		{"expiry after the command has exited", "--max-hold 4s", "(setsid sh worker &)", nil, "exit status 76"},
		{"revoked with a lock delay", "--lock-delay 2s", "$INNER setsid -w sh worker; exit", []step{revoke}, "exit status 76"},
		{"workers kill", "--workers kill --kill-after 1s", "setsid sh worker & until [ -s worker.pid ]; do sleep 0.1; done; exit 7", nil, "exit status 7"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			newJob(t, endpoint, false, c.flags).verify(c.command, c.steps, outcome{c.status, stopped, "TERM"})
		})
	}
}

func TestLockInheritanceAgainstFlock(t *testing.T) {
	t.Parallel()
	endpoint := startNode(t)
	for name, script := range map[string]string{
		"descriptors":                      `$LOCK sh -c 'echo a >&3; echo b >&4' 3> a 4> b; test -s a -a -s b`,
		"ignored signals":                  `trap '' HUP INT; $LOCK sh -c 'kill -HUP $$; kill -INT $$'`,
		"default SIGPIPE":                  `$LOCK sh -c 'kill -PIPE $$'; test $? = 141`,
		"earlier children are not awaited": `sh plain & exec $LOCK true`,
		"earlier children are not killed":  `sh -c 'sh plain & echo $! > pid; exec $LOCK sh -c "kill -9 \$PPID"'; test -e /proc/$(cat pid)/cwd`,
	} {
		withBothTools(t, endpoint, name, "", func(j *job) { j.check(j.start(script).Wait()) })
	}
}

// terminal runs a script on a new pseudo-terminal and returns a function that types on it.
func (j *job) terminal(script string) (*exec.Cmd, func(string)) {
	cmd := j.shell(script)
	tty, err := pty.Start(cmd)
	j.check(err)
	output, err := os.Create(filepath.Join(j.dir, "output"))
	j.check(err)
	j.Cleanup(func() { _, _ = tty.Close(), output.Close() })
	go func() { _, _ = io.Copy(output, tty) }()
	return cmd, func(keys string) {
		_, err := tty.WriteString(keys)
		j.check(err)
	}
}

func TestLockOnATerminalAgainstFlock(t *testing.T) {
	t.Parallel()
	const ctrlC, ctrlZ = "\x03", "\x1a"
	endpoint := startNode(t)
	for name, command := range map[string]string{
		"running": `$LOCK sh -c 'echo ok > first; while [ -e plain ]; do sleep 0.1; done'`,
		"reading": `$LOCK sh reader`,
		"nested":  `$LOCK $INNER sh reader`,
	} {
		withBothTools(t, endpoint, "Ctrl-C ends a loop/"+name, "", func(j *job) {
			j.write("loop", "for i in 1 2; do [ $i = 1 ] || exit 0; "+command+"; done")
			shell, press := j.terminal("exec bash loop")
			press("one\n")
			j.await("first")
			press(ctrlC)
			if err := shell.Wait(); fmt.Sprint(err) != "signal: interrupt" {
				j.Errorf("the shell ended with %v, want death by SIGINT", shell.ProcessState)
			}
		})
	}
	for name, command := range map[string]string{"direct": "$LOCK sh reader", "nested": "$LOCK $INNER sh reader"} {
		withBothTools(t, endpoint, "Ctrl-Z and fg/"+name, "", func(j *job) {
			j.write("job", "set -m\n"+command+"\necho $? > suspended; read go; fg")
			shell, press := j.terminal("exec bash job")
			press("one\n")
			j.await("first")
			press(ctrlZ)
			j.await("suspended")
			reader := j.pidIn("reader.pid") // it can still take input after the outermost process has stopped
			j.waitUntil("the reader to stop", func() bool { return stat(reader).State == "T" })
			press("go\ntwo\n")
			if got := j.await("second"); got != "two" {
				j.Errorf("the command read %q after fg", got)
			}
			j.check(shell.Wait())
		})
		withBothTools(t, endpoint, "the caller gets the terminal back/"+name, "", func(j *job) {
			shell, press := j.terminal(command + `; read line; test "$line" = three`)
			press("one\ntwo\nthree\n")
			j.check(shell.Wait())
		})
	}
}
