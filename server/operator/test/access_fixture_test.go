package test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

// team is a Kubernetes namespace whose resources refer to the cluster of another fixture.
type team struct {
	*fixture
	locks *fixture
}

func (f *fixture) team(namespace string) team {
	return team{&fixture{t: f.t, namespace: namespace}, f}
}

// allowance allows the lock action under a prefix of the default namespace.
func (m team) allowance(prefix string) v1alpha1.Allowance {
	return v1alpha1.Allowance{KubernetesNamespaces: []string{m.namespace}, Rule: v1alpha1.Rule{Namespace: "default", Prefix: prefix}}
}

func (f *fixture) allow(allowances ...v1alpha1.Allowance) {
	f.t.Helper()
	f.update(func(spec *v1alpha1.HoldfastClusterSpec) { spec.Access = allowances })
}

// rules returns the YAML for the lock action under prefixes of the default namespace.
func rules(prefixes ...string) string {
	text := "rules:\n"
	for _, prefix := range prefixes {
		text += fmt.Sprintf("- {namespace: default, prefix: %q}\n", prefix)
	}
	return text
}

// tryDeclare applies a HoldfastAccess with a spec in YAML.
func (m team) tryDeclare(name, spec string) error {
	var object unstructured.Unstructured
	m.must(object.UnmarshalJSON(fmt.Appendf(nil, `{"apiVersion": "holdfast.dev/v1alpha1", "kind": "HoldfastAccess",
		"metadata": {"namespace": %q, "name": %q}, "spec": %s}`,
		m.namespace, name, m.merge(fmt.Sprintf("cluster: {namespace: %s, name: holdfast}", m.locks.namespace), spec))))
	return env.Client.Apply(m.t.Context(), client.ApplyConfigurationFromUnstructured(&object), client.FieldOwner("team"))
}

// declare applies a HoldfastAccess, and waits for its Ready condition to have a reason.
func (m team) declare(name, spec, reason, text string) *v1alpha1.HoldfastAccess {
	m.t.Helper()
	m.must(m.tryDeclare(name, spec))
	return m.await(name, v1alpha1.ConditionReady, reason, text)
}

func (m team) await(name, kind, reason, text string) (access *v1alpha1.HoldfastAccess) {
	m.t.Helper()
	testenv.Await(m.t, func() error {
		access = get[v1alpha1.HoldfastAccess](m.fixture, name)
		c := meta.FindStatusCondition(access.Status.Conditions, kind)
		if c == nil || c.ObservedGeneration != access.Generation || c.Reason != reason || !strings.Contains(c.Message, text) ||
			(c.Status == metav1.ConditionTrue) != (reason == "Applied") {
			return fmt.Errorf("the conditions of %s are %+v, want %s with the reason %s and %q", name, access.Status.Conditions, kind, reason, text)
		}
		return nil
	})
	return access
}

// remove deletes resources, and waits for their finalizers.
func (m team) remove(names ...string) {
	m.t.Helper()
	for _, name := range names {
		m.must(env.Client.Delete(m.t.Context(), &v1alpha1.HoldfastAccess{ObjectMeta: m.meta(name)}))
	}
	for _, name := range names {
		testenv.Await(m.t, func() error { return absent[v1alpha1.HoldfastAccess](m.fixture, name) })
	}
}

func (m team) patch(object client.Object, format string, args ...any) {
	m.t.Helper()
	m.must(env.Client.Patch(m.t.Context(), object, client.RawPatch(types.MergePatchType, fmt.Appendf(nil, format, args...))))
}

func (m team) token(name string) string {
	m.t.Helper()
	return string(get[corev1.Secret](m.fixture, name).Data["token"])
}

// awaitNewToken waits until a Secret has a token other than the given one.
func (m team) awaitNewToken(name, old string) (token string) {
	m.t.Helper()
	testenv.Await(m.t, func() error {
		var secret corev1.Secret
		err := env.Client.Get(m.t.Context(), client.ObjectKey{Namespace: m.namespace, Name: name}, &secret)
		token = string(secret.Data["token"])
		if token == "" || token == old {
			return errors.Join(err, fmt.Errorf("the Secret %s has no new token", name))
		}
		return nil
	})
	return token
}

func (m team) serviceAccountToken(name, audience string) string {
	m.t.Helper()
	account := &corev1.ServiceAccount{ObjectMeta: m.meta(name)}
	m.must(client.IgnoreAlreadyExists(env.Client.Create(m.t.Context(), account)))
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{Audiences: []string{audience}}}
	m.must(env.Client.SubResource("token").Create(m.t.Context(), account, request))
	return request.Status.Token
}

// connect returns a client that knows only a token, and the endpoints and the CA in a Secret.
func (m team) connect(secret, token string) *holdfast.Client {
	m.t.Helper()
	data := get[corev1.Secret](m.fixture, secret).Data
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(data["ca.crt"])
	c, err := holdfast.New(holdfast.Endpoints(strings.Split(string(data["endpoints"]), ",")...), holdfast.WithAuthToken(token),
		holdfast.WithTTL(10*time.Minute), holdfast.WithCallTimeout(5*time.Minute), holdfast.WithTransport(func() http.RoundTripper {
			return &http.Transport{DialContext: env.Kubelet.Dial, TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true}
		}))
	m.must(err)
	m.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		c.Close(ctx)
	})
	return c
}

// tryLock acquires and releases a lock, and returns an error unless the result is want, which may be nil.
func tryLock(t *testing.T, c *holdfast.Client, name string, want error) error {
	handle, err := c.Lock(name).Acquire(t.Context())
	if err == nil {
		err = handle.Release(t.Context())
	}
	if !errors.Is(err, want) {
		return fmt.Errorf("lock %s: got %v, want %v", name, err, want) //nolint:errorlint // either may be nil
	}
	return nil
}

func wantLock(t *testing.T, c *holdfast.Client, name string, want error) {
	t.Helper()
	if err := tryLock(t, c, name, want); err != nil {
		t.Fatal(err)
	}
}

// tryAuth calls the cluster's AuthService as an administrator.
func tryAuth[Req, Resp any](f *fixture, method func(api.AuthServiceClient, context.Context, Req) (Resp, error), req Req) (Resp, error) {
	f.t.Helper()
	c, err := env.Connector.Connect(f.t.Context(), f.cluster)
	f.must(err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Minute)
	defer cancel()
	return holdfast.Call(ctx, c.RPCClient, holdfast.CallOptions{Idempotent: true}, func(ctx context.Context, n holdfast.Node) (Resp, error) {
		return method(api.NewAuthServiceClient(n.Client()), ctx, req)
	})
}

func callAuth[Req, Resp any](f *fixture, method func(api.AuthServiceClient, context.Context, Req) (Resp, error), req Req) Resp {
	f.t.Helper()
	response, err := tryAuth(f, method, req)
	f.must(err)
	return response
}

func (f *fixture) policy() *v1.GetPolicyResponse {
	f.t.Helper()
	return callAuth(f, api.AuthServiceClient.GetPolicy, &v1.GetPolicyRequest{})
}

// editPolicy changes the policy as the CLI does, with an expected revision.
func (f *fixture) editPolicy(edit func(*v1.Policy)) {
	f.t.Helper()
	testenv.Await(f.t, func() error {
		current := f.policy()
		edit(current.GetPolicy())
		_, err := tryAuth(f, api.AuthServiceClient.SetPolicy, &v1.SetPolicyRequest{Policy: current.GetPolicy(), ExpectedRevision: new(current.GetRevision())})
		return err
	})
}

func (f *fixture) wantPolicy(want *v1.Policy) {
	f.t.Helper()
	if got := f.policy().GetPolicy(); !proto.Equal(got, want) {
		f.t.Fatalf("the policy is {%v}, want {%v}", got, want)
	}
}

// tokenIDs returns the IDs of the API tokens of a principal, or of all tokens if it is empty.
func (f *fixture) tokenIDs(principal string) (ids []string) {
	f.t.Helper()
	for _, token := range callAuth(f, api.AuthServiceClient.ListTokens, &v1.ListTokensRequest{}).GetTokens() {
		if principal == "" || principal == "token:"+token.GetName() {
			ids = append(ids, token.GetId())
		}
	}
	return ids
}

// awaitTokens waits until exactly the given tokens of a principal are valid.
func (f *fixture) awaitTokens(principal string, tokens ...string) {
	f.t.Helper()
	var want []string
	for _, token := range tokens {
		want = append(want, strings.Split(token, "_")[1])
	}
	slices.Sort(want)
	testenv.Await(f.t, func() error {
		if got := f.tokenIDs(principal); !slices.Equal(got, want) {
			return fmt.Errorf("the tokens of %q are %v, want %v", principal, got, want)
		}
		return nil
	})
}
