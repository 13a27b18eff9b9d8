package helm

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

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
	r.must(run("", "helm", "uninstall", "holdfast", "--namespace", r.namespace))
	r.kubectl("delete", "pvc", servers)
	wantError(t, r.tryUpgrade("recovery.step=none"), "has lost its volumes")

	r.upgrade("recovery.step=restore", "recovery.args={--grace=1s}")
	r.upgrade("recovery.step=none")
	checkCluster("restore")

	r.upgrade("recovery.step=stop")
	r.kubectl("wait", "pods", servers, "--for=delete", "--timeout="+timeout.String())
	r.upgrade("recovery.step=recover", "recovery.ordinal=1")
	r.kubectl("delete", "pvc", "data-holdfast-0", "data-holdfast-2")
	r.upgrade("recovery.step=none")
	checkCluster("recover")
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
