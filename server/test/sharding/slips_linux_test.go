package sharding

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// refused requires that a command fails, and that its output contains want.
func (b *testbed) refused(c *devcluster.Cluster, command, want string) {
	b.Helper()
	if out, err := b.tryCLI(c, strings.Fields(command)...); err == nil || !strings.Contains(out, want) {
		b.Fatalf("%s at %s: got %v and %q, want a failure with %q", command, c.Name, err, out, want)
	}
}

// twice runs a command with the endpoints of each of two clusters.
func (b *testbed) twice(first, second *devcluster.Cluster, command string) {
	b.Helper()
	b.cli(first, strings.Fields(command)...)
	b.cli(second, strings.Fields(command)...)
}

// The procedures of docs/guides/sharding.md, with each step taken twice, at the wrong cluster and out of order.
// Every slip is refused or harmless.
func TestSlipsAreRefusedOrHarmless(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, devcluster.GroupConfig{Clusters: 3, Config: devcluster.Config{Nodes: 1}}).start()
	directory, source, target := b.clusters[0], b.clusters[1], b.clusters[2]
	oldSource, oldTarget := b.backup(source), b.backup(target)
	// wantCron requires an exit code of the crontab line, which must not run the job again.
	const cron = "lock -n billing cron/report --wait 0 --min-hold 1h -- true"
	wantCron := func(code int) {
		t.Helper()
		_, err := b.tryCLI(directory, strings.Fields(cron)...)
		if exited := new(exec.ExitError); !errors.As(err, &exited) || exited.ExitCode() != code {
			t.Fatalf("the crontab line returned %v, want exit code %d", err, code)
		}
	}

	b.refused(directory, "namespace move billing --abort", "is not moving")
	b.twice(target, directory, "namespace create billing --cluster c2")
	b.refused(directory, "namespace create billing --cluster c3", "move it instead")
	b.refused(directory, "quota set namespace billing --rate 1 --local", "served by cluster c2")
	b.cli(directory, strings.Fields(cron)...)
	client := b.sdk("billing", directory.Endpoints())
	held, err := client.Lock("ledger").Acquire(b.ctx())
	b.must(err)

	b.twice(source, target, "namespace move billing --to c3 --drain-timeout 1h --detach")
	b.refused(directory, "namespace move billing --to c1", "has not finished")
	b.refused(target, "namespace forget-cluster c2 --grace 1s --yes", "is running")
	b.refused(source, "namespace forget-cluster c1 --grace 1s --yes", "is in service")
	b.refused(directory, "namespace force-reconcile c3 --yes", "reached cluster c1")
	b.twice(target, target, "namespace force-reconcile c3 --yes")
	b.awaitRefusal(target, "billing", v1.ErrorReason_ERROR_REASON_WRONG_CLUSTER)
	b.twice(target, directory, "namespace move billing --abort")
	b.must(held.Release(b.ctx()))
	token := b.cycle(client, held.Token())

	b.twice(directory, source, "namespace move billing --to c3")
	b.refused(directory, "namespace move billing --abort", "already committed")
	token = b.cycle(client, token)
	wantCron(75)

	// The target gets the backup of another cluster, and then its own from before the move.
	b.restore(target, oldSource)
	b.refused(target, "namespace force-reconcile c3 --yes", "reached cluster c2")
	b.refused(target, "namespace force-reconcile c2 --yes", "--sharding-name c2")
	b.awaitRefusal(target, "billing", v1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE)
	b.restore(target, oldTarget)
	token = b.cycle(b.sdk("billing", directory.Endpoints()), token)
	wantCron(69)

	kill(target)
	b.refused(directory, "namespace forget-cluster c3 --grace 1s", "add --yes")
	b.twice(source, directory, "namespace forget-cluster c3 --yes --grace "+maxTTL.String())
	b.cycle(b.sdk("billing", directory.Endpoints()), token)
	wantCron(69)
}
