package test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

// The cases share a cluster, whose operator crashes after each of its writes to Kubernetes. Each begins with the
// allowances below, and must leave only the administrator's entries behind.
func TestAccess(t *testing.T) {
	t.Parallel()
	first, second := env.Namespace(t), env.Namespace(t)
	shared := startCluster(t, "", first, second)
	base := &v1.Policy{
		Roles:  []*v1.Role{{Name: "k8s." + first + ".worker", Subjects: []string{"token:ci"}, Rules: []*v1.Rule{{Actions: []string{"monitor"}}}}},
		Quotas: []*v1.Quota{{Namespace: "default", MaxGrants: 1000}, {Principal: "*", MaxGrants: 100, MaxSessions: 50}},
		Audit:  []*v1.AuditRule{{Namespace: "default", Prefix: "payroll"}},
		Locks:  []*v1.LockPolicy{{Namespace: "*", MaxWaiters: 10}},
	}
	callAuth(shared, api.AuthServiceClient.SetPolicy, &v1.SetPolicyRequest{Policy: base})
	ci := callAuth(shared, api.AuthServiceClient.CreateToken, &v1.CreateTokenRequest{Name: "ci"}).GetSecret()
	shared.crashAfterWrites()

	for _, c := range []struct {
		name string
		run  func(t *testing.T, f *fixture, billing, search team)
	}{
		{"service account", testServiceAccountAccess},
		{"API token", testTokenAccess},
		{"refusals", testRefusedAccess},
		{"withdrawn allowance", testWithdrawnAllowance},
		{"Secrets", testAccessSecrets},
		{"quotas", testAccessQuotas},
		{"administrator", testAccessBesideAdministrator},
		{"unavailable and deleted cluster", testAccessWithoutCluster},
	} {
		passed := t.Run(c.name, func(t *testing.T) {
			f := *shared
			f.t = t
			billing, search := f.team(first), f.team(second)
			f.allow(billing.allowance("invoices"), search.allowance("index"))
			c.run(t, &f, billing, search)
			f.wantPolicy(base)
			f.awaitTokens("", ci)
		})
		if !passed {
			return
		}
	}
}

func testServiceAccountAccess(t *testing.T, _ *fixture, billing, search team) {
	access := billing.declare("worker", "serviceAccount: worker\n"+rules("invoices/eu"), "Applied", "")
	if keys := slices.Sorted(maps.Keys(get[corev1.Secret](billing.fixture, "worker").Data)); !slices.Equal(keys, []string{"ca.crt", "endpoints"}) {
		t.Errorf("the Secret has the keys %v, want only the CA and the endpoints", keys)
	}
	worker := billing.connect("worker", billing.serviceAccountToken("worker", access.Status.Audience))
	wantLock(t, worker, "invoices/eu/1", nil)
	wantLock(t, worker, "invoices/us/1", holdfast.ErrPermissionDenied)

	// The same names in another Kubernetes namespace are another principal.
	search.declare("worker", "serviceAccount: worker\n"+rules("index"), "Applied", "")
	namesake := search.connect("worker", search.serviceAccountToken("worker", access.Status.Audience))
	wantLock(t, namesake, "invoices/eu/1", holdfast.ErrPermissionDenied)

	billing.declare("worker", "serviceAccount: worker\n"+rules("invoices/us"), "Applied", "")
	wantLock(t, worker, "invoices/eu/1", holdfast.ErrPermissionDenied)
	held, err := worker.Lock("invoices/us/1").Acquire(t.Context())
	billing.must(err)

	billing.remove("worker")
	wantLock(t, worker, "invoices/us/2", holdfast.ErrPermissionDenied)
	billing.must(held.Release(t.Context()))
	wantLock(t, namesake, "index", nil)
	search.remove("worker")
}

func testTokenAccess(t *testing.T, f *fixture, billing, _ team) {
	name := strings.Repeat("long.", 50) + "job"
	access := billing.declare(name, rules("invoices"), "Applied", "")
	principal, first := access.Status.Principal, billing.token(name)
	wantLock(t, billing.connect(name, first), "invoices/1", nil)
	f.awaitTokens(principal, first)
	if left := time.Until(access.Status.TokenExpiry.Time); left < 59*24*time.Hour {
		t.Errorf("the token expires in %s, want 60 days", left)
	}

	// The Secret gets a token that is 31 days old. Another is in no Secret, as after a crash just before its write.
	f.operator.Stop()
	create := func() string {
		request := &v1.CreateTokenRequest{Name: strings.TrimPrefix(principal, "token:"), Ttl: durationpb.New(29 * 24 * time.Hour)}
		return callAuth(f, api.AuthServiceClient.CreateToken, request).GetSecret()
	}
	aged := create()
	create()
	billing.patch(&corev1.Secret{ObjectMeta: billing.meta(name)}, `{"stringData": {"token": %q}}`, aged)
	f.operator.Start()
	renewed := billing.awaitNewToken(name, aged)
	billing.declare(name, rules("invoices/1"), "Applied", "")
	f.awaitTokens(principal, aged, renewed)
	wantLock(t, billing.connect(name, aged), "invoices/1", nil)

	// Deleting the Secret is the remedy for a leak.
	billing.must(env.Client.Delete(t.Context(), &corev1.Secret{ObjectMeta: billing.meta(name)}))
	last := billing.awaitNewToken(name, renewed)
	f.awaitTokens(principal, last)
	job := billing.connect(name, last)
	wantLock(t, job, "invoices/1", nil)

	billing.remove(name)
	wantLock(t, job, "invoices/1", holdfast.ErrUnauthenticated)
	testenv.Await(t, func() error { return absent[corev1.Secret](billing.fixture, name) })
}

func testRefusedAccess(t *testing.T, f *fixture, billing, search team) {
	billing.declare("good", rules("invoices"), "Applied", "")
	before, tokens := f.policy(), f.tokenIDs("")

	var large []string
	for i := range 20 {
		large = append(large, fmt.Sprint("invoices/", i, strings.Repeat("/"+strings.Repeat("x", 100), 4)))
	}
	for _, c := range []struct{ spec, reason, text string }{
		{rules("invoices", "index"), "Forbidden", `rules[1]`},
		{"rules: [{namespace: default, prefix: invoices, actions: [lock, revoke]}]", "Forbidden", "revoke"},
		{rules(large...), "Forbidden", "bytes of the policy"},
		{rules("invoices/*/paid"), "Invalid", "rules[0].prefix"},
		{rules("invoices//1"), "Invalid", "rules[0].prefix"},
	} {
		if access := billing.declare("bad", c.spec, c.reason, c.text); len(access.Finalizers) > 0 || access.Status.Principal != "" {
			t.Errorf("%s: a refused resource has the finalizers %v and the principal %q, want neither", c.spec, access.Finalizers, access.Status.Principal)
		}
	}
	billing.declare("good", rules("index"), "Forbidden", "")
	billing.declare("good", rules("invoices/"), "Invalid", "")
	billing.must(absent[corev1.Secret](billing.fixture, "bad"))
	if after := f.policy(); after.GetRevision() != before.GetRevision() || !slices.Equal(f.tokenIDs(""), tokens) {
		t.Fatalf("refused resources have changed the tokens %v to %v, or the policy {%v} to {%v}", tokens, f.tokenIDs(""), before, after)
	}
	wantLock(t, billing.connect("good", billing.token("good")), "invoices/1", nil)
	search.declare("good", rules("index"), "Applied", "")

	// The API server refuses what could name another team, or the whole cluster.
	for _, c := range []struct{ name, spec, text string }{
		{"new", "serviceAccount: '*'\n" + rules("invoices"), "spec.serviceAccount"},
		{"new", "serviceAccount: 'other:worker'\n" + rules("invoices"), "spec.serviceAccount"},
		{"new", "rules: [{namespace: '*'}]", "spec.rules[0].namespace"},
		{"new", "rules: [{namespace: default, actions: [admin]}]", "spec.rules[0].actions"},
		{"new", rules(""), "spec.rules[0].prefix"},
		{"new", "quota: {namespace: default}\n" + rules("invoices"), "quota.namespace"},
		{"new", "quota: {rate: 0}\n" + rules("invoices"), "spec.quota.rate"},
		{"new", "quota: {burst: 1}\n" + rules("invoices"), "burst requires rate"},
		{"good", "serviceAccount: worker\n" + rules("invoices"), "cannot be added"},
		{"good", "cluster: {name: other}\n" + rules("invoices"), "cluster is immutable"},
	} {
		if err := billing.tryDeclare(c.name, c.spec); err == nil || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: got error %v, want one with %q", c.spec, err, c.text)
		}
	}
	for prefix, text := range map[string]string{"": "either prefix or wholeNamespace", "invoices/": "final slash", "invoices/*": "wildcard"} {
		changed := f.cluster.DeepCopy()
		changed.Spec.Access = []v1alpha1.Allowance{billing.allowance(prefix)}
		if err := env.Client.Patch(t.Context(), changed, client.MergeFrom(f.cluster)); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("an allowance for the prefix %q: got error %v, want one with %q", prefix, err, text)
		}
	}
	billing.remove("good", "bad")
	search.remove("good")
}

func testWithdrawnAllowance(t *testing.T, f *fixture, billing, _ team) {
	spec := "quota: {maxGrants: 5}\n" + rules("invoices/eu", "invoices/us")
	principal := billing.declare("job", spec, "Applied", "").Status.Principal
	job := billing.connect("job", billing.token("job"))

	f.allow(billing.allowance("invoices/eu"))
	billing.await("job", v1alpha1.ConditionReady, "Forbidden", "rules[1]")
	testenv.Await(t, func() error { return tryLock(t, job, "invoices/us/1", holdfast.ErrPermissionDenied) })
	wantLock(t, job, "invoices/eu/1", nil)

	f.allow()
	billing.await("job", v1alpha1.ConditionReady, "Forbidden", "rules[0]")
	f.awaitTokens(principal)
	testenv.Await(t, func() error {
		if policy := f.policy().GetPolicy().String(); strings.Contains(policy, principal) || billing.token("job") != "" {
			return fmt.Errorf("the Secret still has a token, or the policy {%s} still has %s", policy, principal)
		}
		return nil
	})

	whole := billing.allowance("")
	whole.WholeNamespace = true
	f.allow(whole)
	billing.await("job", v1alpha1.ConditionReady, "Applied", "")
	wantLock(t, billing.connect("job", billing.token("job")), "invoices/us/1", nil)
	billing.remove("job")
}

func testAccessSecrets(t *testing.T, f *fixture, billing, search team) {
	foreign := &corev1.Secret{ObjectMeta: billing.meta("database"), StringData: map[string]string{"token": "theirs"}}
	billing.must(env.Client.Create(t.Context(), foreign))
	revision := f.policy().GetRevision()
	billing.declare("database", rules("invoices"), "SecretConflict", "database")
	billing.remove("database")
	if got := get[corev1.Secret](billing.fixture, "database"); got.ResourceVersion != foreign.ResourceVersion || f.policy().GetRevision() != revision {
		t.Errorf("the policy or another's Secret has changed: %+v", got)
	}

	// A Secret that names another team's token has no effect on that token.
	ours, theirs := billing.declare("app", rules("invoices"), "Applied", ""), search.declare("app", rules("index"), "Applied", "")
	stolen := "hft_" + f.tokenIDs(theirs.Status.Principal)[0] + "_0"
	secret := &corev1.Secret{ObjectMeta: billing.meta("app")}
	billing.patch(secret, `{"stringData": {"token": %q}}`, stolen)
	f.awaitTokens(ours.Status.Principal, billing.awaitNewToken("app", stolen))

	// A Secret that cannot be written costs no tokens, and delays nobody else.
	billing.patch(secret, `{"immutable": true, "data": {"token": null}}`)
	billing.declare("app", rules("invoices/1"), "SecretNotWritten", "immutable")
	search.declare("app", rules("index/1"), "Applied", "")
	f.awaitTokens(ours.Status.Principal)
	billing.remove("app")
	f.awaitTokens(theirs.Status.Principal, search.token("app"))
	search.remove("app")
}

func testAccessQuotas(t *testing.T, f *fixture, billing, search team) {
	const worker = "serviceAccount: worker\nquota: {maxGrants: %d, maxSessions: 9999}\n"
	access := billing.declare("a", fmt.Sprintf(worker, 1)+rules("invoices"), "Applied", "")
	billing.await("a", v1alpha1.ConditionQuotaApplied, "Applied", "")
	principal := access.Status.Principal
	isOurs := func(q *v1.Quota) bool { return q.GetPrincipal() == principal }
	wantQuota := func(maxGrants uint32) {
		t.Helper()
		quotas, want := f.policy().GetPolicy().GetQuotas(), &v1.Quota{Principal: principal, MaxGrants: maxGrants, MaxSessions: 50}
		if i := slices.IndexFunc(quotas, isOurs); i < 0 || !proto.Equal(quotas[i], want) {
			t.Fatalf("the quotas are %v, want {%v} among them", quotas, want)
		}
	}
	wantQuota(1)

	// The quota limits its own team, and not the Holdfast namespace that it shares with another.
	ours := billing.connect("a", billing.serviceAccountToken("worker", access.Status.Audience))
	held, err := ours.Lock("invoices/1").Acquire(t.Context())
	f.must(err)
	wantLock(t, ours, "invoices/2", holdfast.ErrQuotaExceeded)
	search.declare("a", rules("index"), "Applied", "")
	wantLock(t, search.connect("a", search.token("a")), "index", nil)
	search.remove("a")
	f.must(held.Release(t.Context()))

	billing.declare("b", fmt.Sprintf(worker, 2)+rules("invoices"), "Applied", "")
	billing.await("b", v1alpha1.ConditionQuotaApplied, "Overridden", "")
	wantQuota(1)
	billing.remove("a")
	billing.await("b", v1alpha1.ConditionQuotaApplied, "Applied", "")
	wantQuota(2)

	// Once an administrator has edited the quota, it is the administrator's.
	f.editPolicy(func(p *v1.Policy) { p.Quotas[slices.IndexFunc(p.GetQuotas(), isOurs)].MaxGrants = 500 })
	billing.declare("b", fmt.Sprintf(worker, 3)+rules("invoices"), "Applied", "")
	billing.await("b", v1alpha1.ConditionQuotaApplied, "Overridden", "")
	billing.remove("b")
	wantQuota(500)
	f.editPolicy(func(p *v1.Policy) { p.Quotas = slices.DeleteFunc(p.GetQuotas(), isOurs) })
}

func testAccessBesideAdministrator(t *testing.T, f *fixture, billing, search team) {
	base := f.policy().GetPolicy()
	billing.declare("cron", "quota: {rate: 1000}\n"+rules("invoices"), "Applied", "")
	cron := billing.connect("cron", billing.token("cron"))

	// Neither side loses an update. Without crashes, the operator writes at the same time as the administrator.
	f.operator.CrashAfterWrites.Store(false)
	const edits = 20
	for i := range edits {
		billing.must(billing.tryDeclare("cron", "quota: {rate: 1000}\n"+rules(fmt.Sprint("invoices/", i))))
		f.editPolicy(func(p *v1.Policy) { p.Roles = append(p.Roles, &v1.Role{Name: fmt.Sprint("edit-", i)}) })
	}
	billing.declare("cron", "quota: {rate: 1000}\n"+rules("invoices"), "Applied", "")
	f.operator.CrashAfterWrites.Store(true)
	if got, want := f.policy().GetPolicy().GetRoles(), len(base.GetRoles())+edits+1; len(got) != want {
		t.Fatalf("the roles are %v, want %d", got, want)
	}

	// An edit that leaves the operator's entries alone can still be rolled back after a pass.
	f.editPolicy(func(p *v1.Policy) { p.Roles = append(p.Roles, &v1.Role{Name: "last"}) })
	revision := f.policy().GetRevision()
	search.declare("refused", rules("invoices"), "Forbidden", "")
	search.remove("refused")
	if got := f.policy().GetRevision(); got != revision {
		t.Errorf("the policy is at revision %d, want %d", got, revision)
	}

	// `holdfast policy apply` replaces everything, and no resource changes.
	callAuth(f, api.AuthServiceClient.SetPolicy, &v1.SetPolicyRequest{Policy: base})
	testenv.Await(t, func() error { return tryLock(t, cron, "invoices/1", nil) })

	// Removing the finalizer does not keep the access.
	f.operator.Stop()
	billing.patch(&v1alpha1.HoldfastAccess{ObjectMeta: billing.meta("cron")}, `{"metadata": {"finalizers": null}}`)
	billing.remove("cron")
	f.operator.Start()
	testenv.Await(t, func() error { return tryLock(t, cron, "invoices/1", holdfast.ErrUnauthenticated) })
}

func testAccessWithoutCluster(t *testing.T, f *fixture, billing, search team) {
	// A pass serves the oldest resource first, so it is done with this one when it removes the finalizer of "goes".
	principal := billing.declare("refused", rules("invoices"), "Applied", "").Status.Principal
	billing.declare("refused", rules("index"), "Forbidden", "")
	billing.declare("stays", rules("invoices"), "Applied", "")
	token := billing.token("stays")
	goes := search.declare("goes", rules("index"), "Applied", "")

	// While the access cannot be withdrawn, the resource remains.
	for ordinal := range 3 {
		env.Kubelet.SetFault(f.namespace, fmt.Sprint("holdfast-", ordinal), testenv.Down)
	}
	billing.await("stays", v1alpha1.ConditionReady, "ClusterUnavailable", "")
	f.must(env.Client.Delete(t.Context(), goes))
	search.await("goes", v1alpha1.ConditionReady, "ClusterUnavailable", "")

	// It does not wait for a cluster that is gone.
	f.must(env.Client.Delete(t.Context(), f.cluster))
	billing.await("stays", v1alpha1.ConditionReady, "ClusterNotFound", "")
	testenv.Await(t, func() error {
		return errors.Join(absent[v1alpha1.HoldfastAccess](search.fixture, "goes"),
			absent[corev1.Pod](f, "holdfast-0"), absent[corev1.Pod](f, "holdfast-1"), absent[corev1.Pod](f, "holdfast-2"))
	})

	// The cluster returns on its volumes, with the entries of both.
	f.operator.CrashAfterWrites.Store(false)
	f.operator.Stop()
	for ordinal := range 3 {
		f.repair(fmt.Sprint("holdfast-", ordinal))
	}
	f.create("")
	f.allow(billing.allowance("invoices"), search.allowance("index"))
	f.operator.Start()
	billing.await("stays", v1alpha1.ConditionReady, "Applied", "")
	f.refresh()
	f.awaitTokens(goes.Status.Principal)
	wantLock(t, billing.connect("stays", token), "invoices/1", nil)

	// A resource that has kept its earlier role can still revoke a leaked token.
	leaked := billing.token("refused")
	f.must(env.Client.Delete(t.Context(), &corev1.Secret{ObjectMeta: billing.meta("refused")}))
	f.awaitTokens(principal, billing.awaitNewToken("refused", leaked))
	billing.remove("stays", "refused")
}
