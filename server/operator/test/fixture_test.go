package test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

// baseValues shorten the waits of a new cluster.
const baseValues = `
image: {repository: holdfast}
config:
  grace_period: 1s
  drain: 1s
  autopilot: {stabilization: 1s}
`

// fixture is a HoldfastCluster named "holdfast", with its own namespace and operator.
type fixture struct {
	t         *testing.T
	namespace string
	operator  *testenv.Operator
	// cluster is the resource as last read.
	cluster *v1alpha1.HoldfastCluster
	// progress is what was last logged of its status.
	progress string
}

// newFixture creates the namespace, and starts an operator for it and for any other namespaces.
func newFixture(t *testing.T, otherNamespaces ...string) *fixture {
	f := &fixture{t: t, namespace: env.Namespace(t)}
	f.operator = env.StartOperator(t, append(otherNamespaces, f.namespace)...)
	return f
}

// startCluster returns a working cluster with the given values, in YAML, on top of baseValues.
func startCluster(t *testing.T, values string, otherNamespaces ...string) *fixture {
	t.Helper()
	f := newFixture(t, otherNamespaces...)
	f.create(values)
	f.awaitUpToDate()
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) meta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: f.namespace, Name: name}
}

// merge merges YAML documents as Helm merges values, and returns JSON.
func (f *fixture) merge(documents ...string) []byte {
	f.t.Helper()
	values, err := loader.LoadValues(strings.NewReader(strings.Join(documents, "\n---\n")))
	f.must(err)
	merged, err := json.Marshal(values)
	f.must(err)
	return merged
}

func (f *fixture) create(values string) {
	f.t.Helper()
	f.cluster = &v1alpha1.HoldfastCluster{ObjectMeta: f.meta("holdfast")}
	f.cluster.Spec.Values.Raw = f.merge(baseValues, values)
	f.must(env.Client.Create(f.t.Context(), f.cluster))
}

func (f *fixture) refresh() {
	f.t.Helper()
	f.cluster = get[v1alpha1.HoldfastCluster](f, "holdfast")
}

// update changes the spec.
func (f *fixture) update(change func(*v1alpha1.HoldfastClusterSpec)) {
	f.t.Helper()
	f.refresh()
	patch := client.MergeFrom(f.cluster.DeepCopy())
	change(&f.cluster.Spec)
	f.must(env.Client.Patch(f.t.Context(), f.cluster, patch))
}

// set merges values, in YAML, into the spec.
func (f *fixture) set(values string) {
	f.t.Helper()
	f.update(func(spec *v1alpha1.HoldfastClusterSpec) { spec.Values.Raw = f.merge(string(spec.Values.Raw), values) })
}

// awaitCondition waits for a condition of the current spec with a reason, whose message contains a text.
func (f *fixture) awaitCondition(kind string, status metav1.ConditionStatus, reason, text string) {
	f.t.Helper()
	testenv.Await(f.t, func() error {
		f.refresh()
		if c := meta.FindStatusCondition(f.cluster.Status.Conditions, v1alpha1.ConditionProgressing); c != nil && c.Reason+c.Message != f.progress {
			f.progress = c.Reason + c.Message
			f.t.Logf("%s, %d crashes: %s: %.120q", time.Now().Format(time.TimeOnly), f.operator.Crashes.Load(), c.Reason, c.Message)
		}
		return f.hasCondition(kind, status, reason, text)
	})
}

func (f *fixture) hasCondition(kind string, status metav1.ConditionStatus, reason, text string) error {
	c := meta.FindStatusCondition(f.cluster.Status.Conditions, kind)
	if c == nil || c.ObservedGeneration != f.cluster.Generation || c.Status != status || c.Reason != reason || !strings.Contains(c.Message, text) {
		return fmt.Errorf("the conditions are %+v, want %s=%s with the reason %s and %q", f.cluster.Status.Conditions, kind, status, reason, text)
	}
	return nil
}

func (f *fixture) awaitStalled(reason, text string) {
	f.t.Helper()
	f.awaitCondition(v1alpha1.ConditionStalled, metav1.ConditionTrue, reason, text)
}

func (f *fixture) awaitUpToDate() {
	f.t.Helper()
	f.awaitCondition(v1alpha1.ConditionProgressing, metav1.ConditionFalse, "UpToDate", "")
}

type object[T any] interface {
	*T
	client.Object
}

// get returns an object of the fixture's namespace.
func get[T any, P object[T]](f *fixture, name string) P {
	f.t.Helper()
	found := P(new(T))
	f.must(env.Client.Get(f.t.Context(), client.ObjectKey{Namespace: f.namespace, Name: name}, found))
	return found
}

// absent returns an error unless an object does not exist.
func absent[T any, P object[T]](f *fixture, name string) error {
	err := env.Client.Get(f.t.Context(), client.ObjectKey{Namespace: f.namespace, Name: name}, P(new(T)))
	if apierrors.IsNotFound(err) {
		return nil
	}
	return errors.Join(err, fmt.Errorf("the %T %s exists, want none", *new(T), name))
}

// newClient returns a client of the cluster that presents a token.
func (f *fixture) newClient(token string, options ...holdfast.Option) *holdfast.Client {
	f.t.Helper()
	connection := f.cluster.Status.Connection
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(get[corev1.Secret](f, connection.TLSSecret).Data["ca.crt"])
	c, err := holdfast.New(append(options, holdfast.Endpoints(connection.Endpoints...), holdfast.WithAuthToken(token),
		holdfast.WithTransport(func() http.RoundTripper {
			return &http.Transport{DialContext: env.Kubelet.Dial, TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true}
		}))...)
	f.must(err)
	f.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		c.Close(ctx)
	})
	return c
}

func (f *fixture) adminToken() string {
	f.t.Helper()
	return string(get[corev1.Secret](f, f.cluster.Status.Connection.AdminTokenSecret).Data["token"])
}

// stopped returns the names of the pods that have been deleted, in order.
func (f *fixture) stopped() (pods []string) {
	for _, stop := range env.Kubelet.Stops(f.namespace) {
		pods = append(pods, stop.Pod)
	}
	return pods
}

func (f *fixture) wantStopped(want ...string) {
	f.t.Helper()
	if got := f.stopped(); !slices.Equal(got, want) {
		f.t.Fatalf("the stopped pods are %v, want %v", got, want)
	}
}

// holdLock acquires a lock with a token, and returns a function that fails the test if it has been lost.
func (f *fixture) holdLock(token string) (check func()) {
	f.t.Helper()
	c := f.newClient(token, holdfast.WithTTL(10*time.Minute), holdfast.WithCallTimeout(time.Minute), holdfast.WithLogger(slog.New(slog.DiscardHandler)))
	handle, err := c.Lock("held").Acquire(f.t.Context())
	f.must(err)
	return func() {
		f.t.Helper()
		info, err := c.GetLock(f.t.Context(), "held")
		f.must(errors.Join(err, handle.Check()))
		if len(info.Holders) != 1 || info.Holders[0].Grant.Token != handle.Token() {
			f.t.Fatalf("the holders are %+v, want the grant with the token %d", info.Holders, handle.Token())
		}
	}
}

// callCluster calls the cluster's ClusterService as an administrator, until it succeeds.
func callCluster[T any](f *fixture, rpc func(context.Context, holdfastv1connect.ClusterServiceClient) (T, error)) (response T) {
	f.t.Helper()
	c, err := env.Connector.Connect(f.t.Context(), f.cluster)
	f.must(err)
	defer c.Close()
	testenv.Await(f.t, func() error {
		ctx, cancel := context.WithTimeout(f.t.Context(), 10*time.Second)
		defer cancel()
		response, err = holdfast.Call(ctx, c.RPCClient, holdfast.CallOptions{Idempotent: true}, func(ctx context.Context, n holdfast.Node) (T, error) {
			return rpc(ctx, holdfastv1connect.NewClusterServiceClient(n.Client()))
		})
		return err
	})
	return response
}

func (f *fixture) clusterStatus() *v1.GetStatusResponse {
	f.t.Helper()
	return callCluster(f, func(ctx context.Context, c holdfastv1connect.ClusterServiceClient) (*v1.GetStatusResponse, error) {
		return c.GetStatus(ctx, &v1.GetStatusRequest{})
	})
}

// setDeadline sets the time after which the operator reports a missing server.
func (f *fixture) setDeadline(seconds int32) {
	f.t.Helper()
	f.update(func(spec *v1alpha1.HoldfastClusterSpec) { spec.ProgressDeadlineSeconds = seconds })
}

// fail kills a server and keeps it down, and waits until the operator has noticed.
func (f *fixture) fail(pod string) {
	f.t.Helper()
	env.Kubelet.SetFault(f.namespace, pod, testenv.Down)
	f.awaitCondition(v1alpha1.ConditionDegraded, metav1.ConditionTrue, "ServerUnavailable", pod+" is not ready")
}

func (f *fixture) repair(pod string) { env.Kubelet.SetFault(f.namespace, pod, testenv.Healthy) }

// wantOneAtATime fails the test if one of three servers has been stopped while another was not ready. It
// skips the given number of earlier stops.
func (f *fixture) wantOneAtATime(skip int) {
	f.t.Helper()
	for _, stop := range env.Kubelet.Stops(f.namespace)[skip:] {
		if len(stop.Ready) != 2 {
			f.t.Errorf("%s was stopped while only %v were ready, want both others", stop.Pod, stop.Ready)
		}
	}
}

// crashAfterWrites restarts the operator at every step from now on.
func (f *fixture) crashAfterWrites() {
	f.operator.CrashAfterWrites.Store(true)
	f.t.Cleanup(func() {
		if f.operator.Crashes.Load() == 0 {
			f.t.Error("the operator has never crashed")
		}
	})
}
