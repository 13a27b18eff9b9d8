package helm

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
)

const (
	chart   = "../../../deploy/helm/holdfast"
	servers = "--selector=app.kubernetes.io/component=server"
	timeout = 5 * time.Minute
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want one with %q", err, text)
	}
}

var eventually = poll.Poller{Interval: time.Second, Timeout: timeout}.Succeeds

// run returns a program's standard output. An error includes all of its output.
func run(stdin, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", program, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// release is the Helm release "holdfast" in a namespace of its own, which enforces the restricted Pod
// Security level. The namespace's name is also that of its storage class.
type release struct {
	t              *testing.T
	namespace, dir string
	flags          []string // of all successful upgrades
}

func newRelease(t *testing.T, flags ...string) *release {
	r := &release{t: t, namespace: "locks-" + strings.ToLower(rand.Text()[:6]), dir: t.TempDir()}
	r.flags = slices.Concat(flags, []string{"--set=persistence.storageClass=" + r.namespace})
	r.create(fmt.Sprintf(`{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {pod-security.kubernetes.io/enforce: restricted}}}`, r.namespace))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.tryKubectl("get", "pods,pvc", "--output=wide"))
			t.Log(r.tryKubectl("events", "--types=Warning"))
			t.Log(r.tryKubectl("logs", "--selector=app.kubernetes.io/name=holdfast", "--prefix", "--tail=25", "--ignore-errors"))
		}
		r.kubectl("delete", "namespace", r.namespace, "--wait=false")
	})
	return r
}

// newRunnableRelease creates the secrets, as the guide does, and the volumes for testdata/values.yaml.
func newRunnableRelease(t *testing.T) *release {
	r := newRelease(t, "--values=testdata/values.yaml", "--wait", "--wait-for-jobs")
	ca := "--ca-dir=" + r.path("ca")
	hosts := []string{"localhost", r.host("holdfast"), r.host("holdfast-gateway"), r.host("*.holdfast-peers")}
	r.holdfast("cert", "ca", ca)
	r.holdfast("cert", "node", "holdfast", ca, "--out="+r.path("tls"), "--host="+strings.Join(hosts, ","))
	r.holdfast("cert", "client", "prometheus", ca, "--out="+r.path("prometheus"))
	r.holdfast("encryption", "keygen", r.path("key"))
	r.kubectl("create", "secret", "generic", "holdfast-tls", "--from-file="+r.path("tls"))
	r.kubectl("create", "secret", "generic", "holdfast-key", "--from-file="+r.path("key"))
	r.create(fmt.Sprintf(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: %s},
  provisioner: kubernetes.io/no-provisioner, allowVolumeExpansion: true}`, r.namespace))
	r.createVolumes(14, "worker")
	r.create(fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups},
  spec: {storageClassName: %s, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}`, r.namespace))
	return r
}

// createVolumes adds volumes that look like new file systems: only root can write to them.
func (r *release) createVolumes(count int, nodes ...string) {
	var manifests []string
	for i := range count {
		name := fmt.Sprintf("%s-%d", r.namespace, i)
		check(r.t, os.MkdirAll("/var/lib/volumes/"+name+"/lost+found", 0o755))
		manifests = append(manifests, fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {
  storageClassName: %s, capacity: {storage: 40Gi}, accessModes: [ReadWriteOnce, ReadWriteMany], local: {path: /var/lib/volumes/%[1]s},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[3]s]}]}]}}}}`,
			name, r.namespace, strings.Join(nodes, ",")))
	}
	r.create(manifests...)
}

func (r *release) path(name string) string { return filepath.Join(r.dir, name) }
func (r *release) host(name string) string { return name + "." + r.namespace + ".svc.cluster.local" }

func (r *release) must(out string, err error) string {
	r.t.Helper()
	check(r.t, err)
	return out
}

func (r *release) holdfast(args ...string) string {
	r.t.Helper()
	return r.must(run("", "holdfast", args...))
}

func (r *release) helm(args ...string) string {
	r.t.Helper()
	return r.must(run("", "helm", append(args, "--namespace", r.namespace)...))
}

func (r *release) tryKubectl(args ...string) (string, error) {
	return run("", "kubectl", append([]string{"--namespace", r.namespace}, args...)...)
}

func (r *release) kubectl(args ...string) string {
	r.t.Helper()
	return r.must(r.tryKubectl(args...))
}

func (r *release) create(manifests ...string) {
	r.t.Helper()
	r.must(run("---\n"+strings.Join(manifests, "\n---\n"), "kubectl", "--namespace", r.namespace, "create", "--validate=false", "--filename=-"))
}

// podFields returns a field of each selected pod, in the order of their names.
func (r *release) podFields(selector, path string) []string {
	r.t.Helper()
	return strings.Fields(r.kubectl("get", "pods", selector, "--output=jsonpath={.items[*]"+path+"}"))
}

// tryUpgrade installs or upgrades the release with the values so far and the given ones.
func (r *release) tryUpgrade(values ...string) error {
	flags := slices.Clone(r.flags)
	for _, value := range values {
		flags = append(flags, "--set="+value)
	}
	_, err := run("", "helm", append([]string{"upgrade", "--install", "holdfast", chart, "--namespace", r.namespace, "--timeout=10m"}, flags...)...)
	if err == nil {
		r.flags = flags
	}
	return err
}

func (r *release) upgrade(values ...string) {
	r.t.Helper()
	check(r.t, r.tryUpgrade(values...))
}

func (r *release) token(namespace, account, audience string) string {
	return r.kubectl("create", "token", account, "--namespace", namespace, "--audience", audience)
}

// client has a session for locks, and a connection for the rest of the API.
type client struct {
	*holdfast.Client
	rpc *holdfast.RPCClient
}

// client connects to the given name in the release's namespace, on the client port.
func (r *release) client(name, token string, options ...holdfast.Option) client {
	return r.connect([]string{"https://" + r.host(name) + ":7480"}, r.path("tls/ca.crt"), token, options...)
}

func (r *release) connect(endpoints []string, caFile, token string, options ...holdfast.Option) client {
	options = append(options, holdfast.Endpoints(endpoints...), holdfast.WithAuthToken(token),
		holdfast.WithTLSFiles(caFile, "", ""), holdfast.WithCallTimeout(timeout))
	locks, err := holdfast.New(options...)
	check(r.t, err)
	rpc, err := holdfast.NewRPCClient(options...)
	check(r.t, err)
	r.t.Cleanup(func() {
		rpc.Close()
		locks.Close(r.t.Context(), holdfast.ReleaseLocks())
	})
	return client{locks, rpc}
}

// callCluster calls a method of the ClusterService, and retries it until the timeout.
func callCluster[Req, Resp any](r *release, c client, method func(api.ClusterServiceClient, context.Context, Req) (Resp, error), req Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), timeout)
	defer cancel()
	return holdfast.Call(ctx, c.rpc, holdfast.CallOptions{Idempotent: true}, func(ctx context.Context, n holdfast.Node) (Resp, error) {
		return method(api.NewClusterServiceClient(n.Client()), ctx, req)
	})
}

func isLearner(m *v1.Member) bool { return m.GetRole() == v1.MemberRole_MEMBER_ROLE_LEARNER }

// awaitMembers waits until all voters are reachable, and the cluster has the given size.
func (r *release) awaitMembers(admin client, voters, learners int) (status *v1.GetStatusResponse) {
	r.t.Helper()
	eventually(r.t, func() (err error) {
		if status, err = callCluster(r, admin, api.ClusterServiceClient.GetStatus, &v1.GetStatusRequest{}); err != nil {
			return err
		}
		members := status.GetMembers()
		voting := slices.DeleteFunc(slices.Clone(members), isLearner)
		if len(voting) != voters || len(members) != voters+learners || slices.ContainsFunc(voting, func(m *v1.Member) bool { return !m.GetReachable() }) {
			return fmt.Errorf("members are %v, want %d reachable voters and %d learners", members, voters, learners)
		}
		return nil
	})
	return status
}

func (r *release) awaitReadyServers(count int) {
	r.t.Helper()
	r.kubectl("wait", "statefulset/holdfast", "--timeout="+timeout.String(), fmt.Sprint("--for=jsonpath={.status.readyReplicas}=", count))
}

// nextToken acquires and releases a lock, and checks that its fencing token is above previous.
func nextToken(ctx context.Context, client client, name string, previous int64) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	handle, err := client.Lock(name).Acquire(ctx)
	if err != nil {
		return previous, err
	}
	if handle.Token() <= previous {
		return previous, fmt.Errorf("got fencing token %d after %d", handle.Token(), previous)
	}
	return handle.Token(), handle.Release(ctx)
}
