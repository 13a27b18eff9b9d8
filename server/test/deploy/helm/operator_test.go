package helm

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// operatorCluster takes the image's tag, the storage class and the team's Kubernetes namespace.
const operatorCluster = `
apiVersion: holdfast.dev/v1alpha1
kind: HoldfastCluster
metadata: {name: holdfast}
spec:
  values:
    image: {repository: localhost/holdfast, tag: %q, pullPolicy: Never}
    persistence: {storageClass: %s}
    spread: {hosts: preferred}
    shutdownDelaySeconds: 1
    resources:
      requests: {cpu: 100m, memory: 64Mi}
    config:
      grace_period: 0s
      autopilot: {stabilization: 1s}
  access:
    - {kubernetesNamespaces: [%s], namespace: default, wholeNamespace: true}
`

// A team holds a lock and keeps acquiring another, while the operator upgrades the cluster and is restarted itself.
func TestOperatorUpgradesWithoutLosingLocks(t *testing.T) {
	operator := installOperator(t)
	locks, team := newRelease(t), newRelease(t)
	locks.create(fmt.Sprintf(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: %s}, provisioner: kubernetes.io/no-provisioner}`, locks.namespace))
	locks.createVolumes(3, "worker")
	locks.apply(fmt.Sprintf(operatorCluster, "0.1.0", locks.namespace, team.namespace))
	locks.awaitUpToDate()
	clusterID := locks.clusterField("{.status.clusterID}")

	// The team's developers have the built-in role edit in their own namespace.
	team.kubectl("create", "rolebinding", "developers", "--clusterrole=edit", "--user=developer")
	team.kubectl("create", "serviceaccount", "worker")
	const access = `{apiVersion: holdfast.dev/v1alpha1, kind: HoldfastAccess, metadata: {name: %s},
  spec: {cluster: {namespace: %s, name: holdfast}, rules: [{namespace: default}], %s}}`
	team.apply(fmt.Sprintf(access, "job", locks.namespace, "quota: {maxGrants: 10}"), "--as=developer")
	team.apply(fmt.Sprintf(access, "worker", locks.namespace, "serviceAccount: worker"), "--as=developer")
	team.kubectl("wait", "holdfastaccesses", "--all", "--for=condition=Ready", "--timeout="+timeout.String(), "--as=developer")
	_, err := team.tryKubectl("create", "--raw=/apis/holdfast.dev/v1alpha1/namespaces/"+team.namespace+"/holdfastclusters", "--filename=-", "--as=developer")
	wantError(t, err, "forbidden")

	holder := team.teamClient("job", team.secret("job", "token"))
	rival := team.teamClient("worker", team.token(team.namespace, "worker", "holdfast"))
	held, err := holder.Lock("held").Acquire(t.Context())
	check(t, err)
	stopLoad := startLoad(t, holder)
	defer stopLoad()

	leader := locks.clusterField("{.status.leader}")
	locks.must(run("", "ctr", "--namespace=k8s.io", "images", "tag", "localhost/holdfast:0.1.0", "localhost/holdfast:next"))
	locks.apply(fmt.Sprintf(operatorCluster, "next", locks.namespace, team.namespace))
	images := func() []string { return locks.podFields(servers, ".spec.containers[0].image") }
	eventually(t, func() error {
		if !slices.Contains(images(), "localhost/holdfast:next") {
			return errors.New("no server has the new image")
		}
		return nil
	})
	operator.kubectl("delete", "pods", "--all")
	locks.awaitUpToDate()
	stopLoad()

	if got := images(); !slices.Equal(got, slices.Repeat([]string{"localhost/holdfast:next"}, 3)) {
		t.Errorf("the servers have the images %v, want three with the tag next", got)
	}
	if got := locks.clusterField("{.status.clusterID} {.status.availableVoters}"); got != clusterID+" 3/3" {
		t.Errorf("the cluster's ID and voters are %s, want %s 3/3", got, clusterID)
	}
	// A loaded machine can cause an election, so the order is asserted only by the operator's own tests.
	t.Logf("%s led before the upgrade:\n%s\n%s", leader, locks.kubectl("get", "pods"), locks.kubectl("get", "holdfastclusters"))
	check(t, held.Check())
	if _, ok, err := rival.Lock("held").TryAcquire(t.Context()); ok || err != nil {
		t.Fatalf("TryAcquire of the held lock = %t, %v; want false", ok, err)
	}
	check(t, held.Release(t.Context()))
	_, err = nextToken(t.Context(), rival, "held", held.Token())
	check(t, err)

	team.kubectl("delete", "holdfastaccesses", "--all", "--timeout="+timeout.String(), "--as=developer")
	if _, err := nextToken(t.Context(), holder, "after", 0); !errors.Is(err, holdfast.ErrUnauthenticated) {
		t.Errorf("the token of a deleted resource: got %v, want ErrUnauthenticated", err)
	}
	if _, err := nextToken(t.Context(), rival, "after", 0); !errors.Is(err, holdfast.ErrPermissionDenied) {
		t.Errorf("the service account of a deleted resource: got %v, want ErrPermissionDenied", err)
	}
	if log := operator.kubectl("logs", "deployment/holdfast-operator"); strings.Contains(log, "forbidden") {
		t.Errorf("the operator lacks a permission:\n%s", log)
	}
}

// The test follows the steps of the guide.
func TestOperatorAdoptsAHelmRelease(t *testing.T) {
	installOperator(t)
	r := newRunnableRelease(t)
	r.upgrade()
	holder := r.client("holdfast", r.token("default", "default", "holdfast"), holdfast.WithTTL(timeout))
	held, err := holder.Lock("held").Acquire(t.Context())
	check(t, err)
	stopLoad := startLoad(t, holder)
	defer stopLoad()

	var values map[string]any
	check(t, json.Unmarshal([]byte(r.helm("get", "values", "holdfast", "--output=json")), &values))
	delete(values, "policy")
	spec, err := json.Marshal(map[string]any{"adopt": true, "values": values})
	check(t, err)
	r.apply(fmt.Sprintf(`{apiVersion: holdfast.dev/v1alpha1, kind: HoldfastCluster, metadata: {name: holdfast}, spec: %s}`, spec))
	r.awaitUpToDate()
	r.kubectl("delete", "secret", "--selector=owner=helm,name=holdfast")

	if got := r.kubectl("get", "statefulset/holdfast", "--output=jsonpath={.metadata.ownerReferences[*].kind}"); got != "HoldfastCluster" {
		t.Errorf("the StatefulSet's owners are %q, want HoldfastCluster", got)
	}
	_, err = nextToken(t.Context(), holder, "after", held.Token())
	check(t, errors.Join(err, held.Check(), held.Release(t.Context())))
}

// installOperator applies the manifest of the release, and returns the operator's namespace.
func installOperator(t *testing.T) *release {
	if os.Getenv(operatorEnv) == "" {
		t.Fatal("the cluster does not have the operator's image; run `make operator-test`")
	}
	r := &release{t: t, namespace: "holdfast-system"}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.tryKubectl("get", "holdfastclusters,holdfastaccesses", "--all-namespaces", "--output=yaml"))
			t.Log(r.tryKubectl("events"))
			t.Log(r.tryKubectl("logs", "deployment/holdfast-operator", "--tail=50"))
		}
	})
	r.apply(r.must(run("", "cat", os.Getenv(assetsEnv)+"/operator.manifest")))
	r.kubectl("wait", "customresourcedefinitions", "--all", "--for=condition=Established", "--timeout="+timeout.String())
	r.kubectl("rollout", "status", "deployment/holdfast-operator", "--timeout="+timeout.String())
	return r
}

func (r *release) apply(manifest string, flags ...string) {
	r.t.Helper()
	r.must(run("---\n"+manifest, "kubectl", append(flags, "--namespace", r.namespace, "apply", "--server-side", "--filename=-")...))
}

func (r *release) clusterField(template string) string {
	r.t.Helper()
	return r.kubectl("get", "holdfastcluster/holdfast", "--output=jsonpath="+template)
}

// awaitUpToDate allows for the restart of each of three servers.
func (r *release) awaitUpToDate() {
	r.t.Helper()
	for _, condition := range []string{
		"{.status.observedGeneration}=" + r.clusterField("{.metadata.generation}"),
		`{.status.conditions[?(@.type=="Progressing")].reason}=UpToDate`,
	} {
		r.kubectl("wait", "holdfastcluster/holdfast", "--timeout="+(3*timeout).String(), "--for=jsonpath="+condition)
	}
}

func (r *release) secret(name, key string) string {
	r.t.Helper()
	return r.kubectl("get", "secret", name, fmt.Sprintf("--template={{index .data %q | base64decode}}", key))
}

// teamClient returns a client that knows only a token, and the endpoints and the CA in a Secret.
func (r *release) teamClient(secret, token string) client {
	check(r.t, os.WriteFile(r.path("ca.crt"), []byte(r.secret(secret, "ca.crt")), 0o600))
	return r.connect(strings.Split(r.secret(secret, "endpoints"), ","), r.path("ca.crt"), token, holdfast.WithTTL(timeout))
}
