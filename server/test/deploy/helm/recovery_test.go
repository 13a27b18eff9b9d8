package helm

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// This test follows the guide's runbooks. It also covers an admin token in place of service accounts.
func TestTokensRiseAcrossDisasters(t *testing.T) {
	t.Parallel()
	r := newRunnableRelease(t)
	r.holdfast("auth", "generate-admin-token", r.path("token"))
	r.kubectl("create", "secret", "generic", "holdfast-admin", "--from-file="+r.path("token"))
	adminToken, err := os.ReadFile(r.path("token"))
	check(t, err)
	var token int64
	checkCluster := func(step string) {
		t.Helper()
		client := r.client("holdfast", strings.TrimSpace(string(adminToken)), holdfast.WithTTL(time.Minute))
		defer client.Close(t.Context(), holdfast.ReleaseLocks())
		r.awaitMembers(client, 3, 0)
		token, err = nextToken(t.Context(), client, step, token)
		check(t, err)
		t.Logf("%s: token %d", step, token)
	}
	r.upgrade("auth.serviceAccounts.enabled=false", "auth.adminTokenSecret=holdfast-admin", "policy=null")
	checkCluster("install")

	r.awaitOutput("1 base backup", "exec", "holdfast-0", "--", "holdfast", "backup", "list", "/var/backups/holdfast")
	r.kubectl("create", "job", "check", "--from=cronjob/holdfast-restore-check")
	r.kubectl("wait", "job/check", "--for=condition=Complete", "--timeout="+timeout.String())
	t.Logf("restore check:\n%s", r.kubectl("logs", "job/check"))

	// The backups are detached, so only the chart keeps the empty servers from creating a cluster.
	r.upgrade("recovery.step=stop")
	r.kubectl("delete", "pvc", servers)
	empty := *r
	empty.flags = append(empty.flags, "--no-hooks", "--wait=hookOnly")
	empty.upgrade("recovery.step=none", "backup.existingClaim=")
	for i := range 3 {
		r.awaitOutput("no cluster member is reachable", "logs", fmt.Sprint("holdfast-", i))
	}
	r.helm("uninstall", "holdfast")
	r.kubectl("delete", "pvc", servers)
	wantError(t, r.tryUpgrade("recovery.step=none"), "has lost its volumes")

	r.upgrade("recovery.step=restore", "recovery.args={--grace=1s}")
	r.upgrade("recovery.step=none")
	checkCluster("restore")

	r.stop()
	r.upgrade("recovery.step=recover", "recovery.ordinal=1")
	r.kubectl("delete", "pvc", "data-holdfast-0", "data-holdfast-2")
	r.upgrade("recovery.step=none")
	checkCluster("recover")
}

// Every restore or recovery raises the epoch, so an unchanged one shows that a mistake had no effect.
func TestRecoveryForgivesMistakes(t *testing.T) {
	t.Parallel()
	r := newRunnableRelease(t)
	r.upgrade()
	admin := r.token(r.namespace, "holdfast-admin", "holdfast")
	epoch := func() uint32 {
		t.Helper()
		return r.awaitMembers(r.client("holdfast", admin), 3, 0).GetCluster().GetEpoch()
	}
	wantEpoch := func(step string, want uint32) {
		t.Helper()
		if got := epoch(); got != want {
			t.Fatalf("%s: epoch = %d, want %d", step, got, want)
		}
	}
	first := epoch()
	r.awaitOutput("1 base backup", "exec", "holdfast-0", "--", "holdfast", "backup", "list", "/var/backups/holdfast")
	wantError(t, r.tryUpgrade("recovery.step=restore"), "recovery.step=stop first")

	r.stop()
	r.holdfast("encryption", "keygen", r.path("other"))
	r.kubectl("create", "secret", "generic", "other-key", "--from-file=key="+r.path("other"))
	wantError(t, r.tryUpgrade("recovery.step=restore", "encryption.existingSecret=other-key"), "holdfast-recovery-")
	wantError(t, r.tryUpgrade("recovery.step=none"), "do not delete any volume")
	r.kubectl("delete", "jobs", "--all")
	r.upgrade("recovery.step=none")
	wantEpoch("restore with the wrong key", first)

	r.stop()
	r.upgrade("recovery.step=restore")
	hasty := *r
	hasty.flags = append(slices.Clone(r.flags), "--wait=hookOnly")
	hasty.upgrade("recovery.step=none")
	r.awaitOutput("this node was restored or recovered", "logs", "holdfast-0")
	status, err := callCluster(r, r.client("holdfast", admin), api.ClusterServiceClient.GetStatus, &v1.GetStatusRequest{})
	if err != nil || !status.GetHealthy() || status.GetCluster().GetEpoch() != first {
		t.Fatalf("with the other volumes left in place, the status is %v, %v; want the old quorum", status, err)
	}

	r.stop()
	r.kubectl("delete", "pvc", "data-holdfast-2")
	wantError(t, r.tryUpgrade("recovery.step=recover", "recovery.ordinal=2"), "data-holdfast-2 does not exist")
	r.upgrade("recovery.step=restore", "recovery.ordinal=0", "recovery.args={--grace=1s}")
	report := r.kubectl("logs", recoveryPods, "--tail=-1")
	r.upgrade()
	if again := r.kubectl("logs", recoveryPods, "--tail=-1"); again != report || !strings.Contains(report, "old files:") {
		t.Fatalf("two upgrades reported\n%s\nand\n%s\nwant one restore that keeps the old files", report, again)
	}
	restoreRevision := r.revision()
	r.kubectl("delete", "pvc", "data-holdfast-1")

	// The nodes start, but the upgrade fails, because they cannot verify the token of its last hook.
	atomic := *r
	atomic.flags = append(slices.Clone(r.flags), "--rollback-on-failure", "--timeout=45s")
	wantError(t, atomic.tryUpgrade("recovery.step=none", "auth.serviceAccounts.issuer=https://other.example.com"), "has been rolled back")
	r.awaitOutput("Usage:", "logs", recoveryPods, "--tail=-1")
	r.upgrade("recovery.step=none")
	restored := epoch()
	if want := fmt.Sprintf("new epoch:    %d,", restored); !strings.Contains(report, want) {
		t.Fatalf("after an automatic rollback, the epoch is %d, but the restore reported\n%s", restored, report)
	}

	// Neither an empty volume nor a stop lets an old revision or old values restore again.
	r.stop()
	r.kubectl("delete", "pvc", "data-holdfast-0")
	r.create(fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-holdfast-0},
  spec: {storageClassName: %s, accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}}`, r.namespace))
	r.helm("rollback", "holdfast", restoreRevision)
	r.awaitOutput("Usage:", "logs", recoveryPods, "--tail=-1")
	wantError(t, r.tryUpgrade("recovery.step=restore"), "recovery.step=stop first")
	r.upgrade("recovery.step=none")
	wantEpoch("rollback with an empty volume", restored)

	// Argo CD renders without the checks that read the cluster.
	manifests := r.helm(slices.Concat([]string{"template", "holdfast", chart, "--no-hooks", "--show-only=templates/recovery.yaml"},
		r.flags, []string{"--set=recovery.step=recover"})...)
	r.create(manifests)
	r.awaitOutput("set recovery.step=stop first", "logs", recoveryPods, "--tail=-1")
}

const recoveryPods = "--selector=app.kubernetes.io/component=recovery"

// stop also shows that servers that all stop do not wait for each other, which would take an hour.
func (r *release) stop() {
	r.t.Helper()
	r.upgrade("recovery.step=stop")
	r.kubectl("wait", "pods", servers, "--for=delete", "--timeout="+timeout.String())
}

func (r *release) revision() string {
	r.t.Helper()
	var metadata struct{ Revision int }
	check(r.t, json.Unmarshal([]byte(r.helm("get", "metadata", "holdfast", "--output=json")), &metadata))
	return fmt.Sprint(metadata.Revision)
}

// Three empty servers are all that the headless Service lists. The missing two might have data.
func TestBootstrapWaitsForEveryServer(t *testing.T) {
	t.Parallel()
	r := newRunnableRelease(t)
	for _, ordinal := range []int{1, 2} {
		r.create(fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-holdfast-%d},
  spec: {storageClassName: unavailable, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`, ordinal))
	}
	r.flags = append(r.flags, "--no-hooks", "--wait=hookOnly")
	r.upgrade("replicas=5")
	r.awaitOutput("found 3 of 5 nodes", "logs", "holdfast-0")
	r.kubectl("delete", "pvc/data-holdfast-1", "pvc/data-holdfast-2", "pod/holdfast-1", "pod/holdfast-2")
	r.awaitMembers(r.client("holdfast", r.token(r.namespace, "holdfast-admin", "holdfast")), 5, 0)
}

// awaitOutput runs kubectl until it prints the text.
func (r *release) awaitOutput(text string, args ...string) {
	r.t.Helper()
	eventually(r.t, func() error {
		out, err := r.tryKubectl(args...)
		if err == nil && !strings.Contains(out, text) {
			return fmt.Errorf("the output of kubectl %v lacks %q:\n%s", args, text, out)
		}
		return err
	})
}
