package sharding

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// HF-11.30, HF-11.31: every command is given only the endpoints of the cluster that the namespace leaves.
func TestCommandsFollowMove(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, devcluster.GroupConfig{Clusters: 2, Config: devcluster.Config{Nodes: 1}}).start()
	run := func(line string) string { return b.cli(b.clusters[0], strings.Fields("-n shop "+line)...) }
	await := func(output func() string, pattern string) (groups []string) {
		t.Helper()
		b.eventually(func(context.Context) error {
			out := output()
			groups = regexp.MustCompile(pattern).FindStringSubmatch(out)
			if groups == nil {
				return fmt.Errorf("got %q, want a match of %s", out, pattern)
			}
			return nil
		})
		return groups
	}
	start := func(line string) (output func() string) {
		log, err := os.CreateTemp(b.dir, "command")
		b.must(err)
		defer log.Close()
		cmd := exec.CommandContext(t.Context(), binary, strings.Fields("-n shop --timeout 1m --endpoints "+anyURL(b.clusters[0])+" "+line)...)
		cmd.Stdout, cmd.Stderr = log, log
		b.must(cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() })
		return func() string {
			out, err := os.ReadFile(log.Name())
			b.must(err)
			return string(out)
		}
	}

	watch := start("watch")
	await(watch, "watching")
	run("freeze jobs --reason maintenance")
	acquire, lock := start("acquire jobs/a --wait 10m --ttl 10m"), start("lock jobs/b -- echo finished")
	await(watch, `(?s)queued.*queued`)
	run("namespace move shop --to c2")
	await(watch, `(?s)has moved.*watching`)
	waiter := await(func() string { return run("get jobs/a -o json") }, `(?s)"sessionId": ?"(\d+)".*"requestId": ?"(\d+)"`)
	expect := func(line, want string) {
		t.Helper()
		if out := run(line); !strings.Contains(out, want) {
			t.Errorf("%s: got %q, want %q in it", line, out, want)
		}
	}
	expect("explain --session "+waiter[1]+" --request "+waiter[2], "maintenance")
	expect("waits", "jobs/a")
	expect("freezes", "maintenance")
	run("thaw jobs")
	grant := await(acquire, `granted .* grant=(\S+)`)[1]
	await(lock, "finished")
	await(watch, "granted")
	expect("ls", "jobs/a")
	expect("sessions", waiter[1])
	await(func() string { return run("history jobs/a -o json") }, waiter[1])
	for _, line := range []string{"stats", "deadlocks", "inversions", "renew " + grant, "request-release --grant " + grant + " --reason test",
		"revoke grant " + grant + " --dry-run", "release " + grant} {
		run(line)
	}
}
