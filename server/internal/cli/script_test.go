package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
)

func TestMain(m *testing.M) {
	// Most tests wait on timers and child processes, so run more of them than there are CPUs.
	// An explicit -parallel flag is parsed later and overrides this.
	if err := flag.Set("test.parallel", strconv.Itoa(max(runtime.GOMAXPROCS(0), 6))); err != nil {
		panic(err)
	}
	testscript.Main(m, map[string]func(){"holdfast": func() { os.Exit(Main("")) }})
}

// TestScripts runs the scripts in testdata/script. It adds these commands to testscript:
//
//	nodes N [secure]           start a cluster and set HOLDFAST_ENDPOINTS and, if secure, HOLDFAST_CACERT
//	kill-node I, start-node I  kill or restart node I, counting from 1
//	exits CODE COMMAND...      run a command and check its exit code
//	eventually RE COMMAND...   rerun a command until its output matches RE
//	wait-file FILE             wait until FILE contains a complete line
//	signal SIG FILE            signal the process whose PID is in FILE
//	wait-exit FILE             wait until the process whose PID is in FILE exits
//	save VAR RE                set VAR to the first group that RE matches in stdout
//	free-port VAR [NODES]      reserve ports for a cluster and set VAR to the first
//	tls-proxy                  start a TLS proxy for the first node and set PROXY
//	connect-proxy              start a forward proxy to PROXY and set https_proxy
func TestScripts(t *testing.T) {
	t.Parallel()
	restoreDefaultSignals()
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOLDFAST_ENDPOINTS", "")
			env.Setenv("HOLDFAST_NAMESPACE", "")
			env.Setenv("HOLDFAST_GRACE_PERIOD", "0s")
			env.Values[clusterKey{}] = new(devcluster.Cluster)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"nodes":         scriptNodes,
			"kill-node":     func(ts *testscript.TestScript, _ bool, args []string) { scriptNode(ts, args).Kill() },
			"start-node":    scriptStartNode,
			"exits":         scriptExits,
			"eventually":    scriptEventually,
			"wait-file":     scriptWaitFile,
			"signal":        scriptSignal,
			"wait-exit":     scriptWaitExit,
			"save":          scriptSave,
			"free-port":     scriptFreePort,
			"connect-proxy": scriptConnectProxy,
			"tls-proxy":     scriptTLSProxy,
		},
	})
}

// ignoredAtStart is read early, because signal.Ignored is false once a command in this process has handled the signal.
var ignoredAtStart = map[os.Signal]bool{syscall.SIGINT: signal.Ignored(syscall.SIGINT), syscall.SIGHUP: signal.Ignored(syscall.SIGHUP)}

// restoreDefaultSignals keeps children from inheriting an ignored INT or HUP when the tests run in the background.
func restoreDefaultSignals() {
	for sig, ignored := range ignoredAtStart {
		if ignored {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
}

// testTimeout bounds every wait for an expected event.
const testTimeout = hang.Limit

type clusterKey struct{}

func scriptNodes(ts *testscript.TestScript, _ bool, args []string) {
	secure := len(args) > 1 && args[1] == "secure"
	count, err := strconv.Atoi(args[0])
	ts.Check(err)
	port, err := devcluster.FreePorts(count)
	ts.Check(err)
	binary, err := exec.LookPath("holdfast")
	ts.Check(err)
	c, err := devcluster.New(devcluster.Config{Binary: binary, Dir: ts.MkAbs("cluster"), Nodes: count, ClientPort: port, Secure: secure})
	ts.Check(err)
	*ts.Value(clusterKey{}).(*devcluster.Cluster) = *c
	ts.Defer(func() {
		for _, n := range c.Nodes {
			n.Kill()
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	ts.Check(c.Start(ctx))
	ts.Setenv("HOLDFAST_ENDPOINTS", strings.Join(c.Endpoints(), ","))
	if secure {
		ts.Setenv("HOLDFAST_CACERT", c.Credentials.CAFile)
	}
	ts.Setenv("DIR1", c.Nodes[0].Dir)
}

func scriptNode(ts *testscript.TestScript, args []string) *devcluster.Node {
	i, err := strconv.Atoi(strings.Join(args, ""))
	ts.Check(err)
	return ts.Value(clusterKey{}).(*devcluster.Cluster).Nodes[i-1]
}

func scriptStartNode(ts *testscript.TestScript, _ bool, args []string) {
	n := scriptNode(ts, args)
	ts.Check(n.Start())
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	ts.Check(n.WaitReady(ctx))
}

func scriptExits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	err = ts.Exec(args[1], args[2:]...)
	var exitErr *exec.ExitError
	switch {
	case errors.As(err, &exitErr):
		got = exitErr.ExitCode()
	case err != nil:
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

func scriptEventually(ts *testscript.TestScript, _ bool, args []string) {
	re, err := regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	var out []byte
	waitUntil(ts, "output that matches "+args[0], func() bool {
		cmd := exec.Command(args[1], args[2:]...)
		cmd.Dir = ts.MkAbs(".")
		cmd.Env = os.Environ()
		for _, name := range []string{"HOLDFAST_ENDPOINTS", "HOLDFAST_CACERT", "HOLDFAST_AUTH_TOKEN_FILE"} {
			cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
		}
		out, _ = cmd.CombinedOutput() // only the output matters
		return re.Match(out)
	})
	ts.Logf("%s", out)
}

func scriptWaitFile(ts *testscript.TestScript, _ bool, args []string) {
	waitUntil(ts, args[0], func() bool { return readFirstLine(ts, args[0]) != "" })
}

// readFirstLine returns the first line of a file, or "" if that line is not complete yet.
func readFirstLine(ts *testscript.TestScript, file string) string {
	b, err := os.ReadFile(ts.MkAbs(file))
	if err != nil {
		return ""
	}
	line, _, complete := strings.Cut(string(b), "\n")
	if !complete {
		return ""
	}
	return line
}

func pidIn(ts *testscript.TestScript, file string) int {
	pid, err := strconv.Atoi(strings.TrimSpace(readFirstLine(ts, file)))
	ts.Check(err)
	return pid
}

func scriptSignal(ts *testscript.TestScript, _ bool, args []string) {
	signals := map[string]syscall.Signal{
		"TERM": syscall.SIGTERM, "INT": syscall.SIGINT, "USR1": syscall.SIGUSR1, "KILL": syscall.SIGKILL,
		"STOP": syscall.SIGSTOP, "CONT": syscall.SIGCONT, "TSTP": syscall.SIGTSTP, "TTIN": syscall.SIGTTIN,
	}
	sig, ok := signals[args[0]]
	if !ok {
		ts.Fatalf("unknown signal %s", args[0])
	}
	ts.Check(syscall.Kill(pidIn(ts, args[1]), sig))
}

func scriptWaitExit(ts *testscript.TestScript, _ bool, args []string) {
	pid := pidIn(ts, args[0])
	waitUntil(ts, fmt.Sprintf("process %d to exit", pid), func() bool {
		if syscall.Kill(pid, 0) != nil {
			return true
		}
		stat, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
		return err == nil && strings.Contains(string(stat), ") Z ")
	})
}

func scriptSave(ts *testscript.TestScript, _ bool, args []string) {
	m := regexp.MustCompile("(?m)" + args[1]).FindStringSubmatch(ts.ReadFile("stdout"))
	if m == nil {
		ts.Fatalf("no match for %s in stdout", args[1])
	}
	ts.Setenv(args[0], m[1])
}

func scriptFreePort(ts *testscript.TestScript, _ bool, args []string) {
	count := 1
	if len(args) > 1 {
		n, err := strconv.Atoi(args[1])
		ts.Check(err)
		count = n
	}
	port, err := devcluster.FreePorts(count)
	ts.Check(err)
	ts.Setenv(args[0], strconv.Itoa(port))
}

// waitUntil polls done until it returns true or testTimeout elapses.
func waitUntil(ts *testscript.TestScript, what string, done func() bool) {
	if !(poll.Poller{Interval: 20 * time.Millisecond, Timeout: testTimeout}).Wait(done) {
		ts.Fatalf("timed out after %v waiting for %s", testTimeout, what)
	}
}
