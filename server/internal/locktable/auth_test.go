package locktable

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// allowJobs returns a command that lets token:billing lock and revoke the subtree jobs.
func allowJobs() *SetPolicy {
	return &SetPolicy{Policy: policy.Document{
		Roles: []policy.Role{{
			Name: "jobs", Subjects: []string{"token:billing"},
			Rules: []policy.Rule{{Actions: []string{"lock", "revoke"}, Namespace: DefaultNamespace, Prefix: "jobs"}},
		}},
		Quotas: []policy.Quota{{Namespace: "*", MaxBytes: 1 << 30}, {Principal: "*", MaxGrants: 1000}},
	}}
}

// HF-15.2: no field of the result tells a forbidden target from a missing one.
func TestDeniedRevocationRevealsNothing(t *testing.T) {
	for _, namespace := range []string{"", DefaultNamespace, "other"} {
		for _, c := range []Command{
			&RevokeGrant{Principal: "token:billing", Grant: 1, Namespace: namespace},
			&RevokeGrant{Principal: "token:billing", Grant: 1, Session: 1, Namespace: namespace},
			&RevokeSession{Principal: "token:billing", Session: 1, Namespace: namespace},
		} {
			empty, used := newFixture(0), newFixture(1)
			empty.apply([]Command{allowJobs()})
			used.apply([]Command{allowJobs(), used.acquireX(1, "", "secret")})
			if missing, hidden := empty.mustApply(t, c, Rejected), used.mustApply(t, c, Rejected); !reflect.DeepEqual(missing, hidden) { //nolint:govet // Result.Err is nil here
				t.Errorf("%+v returned %+v for a missing target, but %+v for a forbidden one", c, missing, hidden)
			}
			used.mustHold(t, 1)
		}
	}
}

// HF-15.4: each change yields a new AdmissionState and leaves earlier ones intact.
func TestAdmissionStateIsImmutable(t *testing.T) {
	f := newFixture(0)
	created := f.apply([]Command{&CreateToken{ID: "t1", ExpiresAt: 1}, &CreateToken{ID: "t2", ExpiresAt: 1}}).Admission
	if f.apply(nil).Admission != nil {
		t.Error("an empty batch reported a change")
	}
	revoked := f.apply([]Command{&RevokeToken{ID: "t1"}, allowJobs()}).Admission
	if _, ok := created.Tokens.Get("t1"); !ok || created.Revision != 0 {
		t.Errorf("the earlier state changed to %+v", created)
	}
	if _, ok := revoked.Tokens.Get("t1"); ok || revoked.Revision != 1 || revoked != f.AdmissionState() {
		t.Errorf("the new state is %+v", revoked)
	}
}

func TestViewsReportPrincipal(t *testing.T) {
	const principal = "token:billing"
	f := newFixture(0)
	acquire := &Acquire{
		Caller: Caller{Principal: principal}, Namespace: DefaultNamespace, TTL: day, Claims: []Claim{{Name: "jobs", Mode: X}}, WaitLimit: day,
	}
	f.apply([]Command{allowJobs(), acquire, acquire})
	if v := f.Lock(DefaultNamespace, "jobs"); v.Holders[0].Principal != principal || v.Waiters[0].Principal != principal {
		t.Errorf("got %+v", v)
	}
	f.mustApply(t, &RevokeSession{Session: 1}, Done)
	if owner, namespace, known := f.SessionOwner(1); owner != principal || namespace != DefaultNamespace || !known {
		t.Errorf("SessionOwner = %q, %q, %v", owner, namespace, known)
	}
}

// BenchmarkAuthorization measures an acquire and a release without and with a role and quotas.
func BenchmarkAuthorization(b *testing.B) {
	for _, principal := range []string{"", "token:billing"} {
		b.Run(fmt.Sprintf("secured=%v", principal != ""), func(b *testing.B) {
			f := newFixture(0)
			if principal != "" {
				f.mustApply(b, allowJobs(), Done)
			}
			f.mustApply(b, &OpenSession{Principal: principal, Namespace: DefaultNamespace, TTL: day}, Done)
			caller := Caller{Principal: principal, Session: 1}
			acquire, release := &Acquire{Caller: caller, Claims: []Claim{{Name: "jobs/42", Mode: X}}}, &Release{Caller: caller}
			b.ReportAllocs()
			start := cpuTime()
			for b.Loop() {
				acquire.Acked, acquire.Request, release.Request = release.Request, release.Request+1, release.Request+2
				release.Grant++
				if f.apply([]Command{acquire, release}).Results[1].Outcome != Done {
					b.Fatal("the release failed")
				}
			}
			b.ReportMetric(float64(cpuTime()-start)/float64(b.N), "cpu-ns/op")
		})
	}
}
