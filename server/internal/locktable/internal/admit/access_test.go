package admit_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// allowJobs returns a command that lets token:billing lock and revoke the subtree jobs.
func allowJobs() *lockcmd.SetPolicy {
	return &lockcmd.SetPolicy{Policy: policy.Document{
		Roles: []policy.Role{{
			Name: "jobs", Subjects: []string{"token:billing"},
			Rules: []policy.Rule{{Actions: []string{"lock", "revoke"}, Namespace: lockcmd.DefaultNamespace, Prefix: "jobs"}},
		}},
		Quotas: []policy.Quota{{Namespace: "*", MaxBytes: 1 << 30}, {Principal: "*", MaxGrants: 1000}},
	}}
}

// HF-15.2: no field of the result tells a forbidden target from a missing one.
func TestDeniedRevocationRevealsNothing(t *testing.T) {
	for _, namespace := range []string{"", lockcmd.DefaultNamespace, "other"} {
		for _, c := range []lockcmd.Command{
			&lockcmd.RevokeGrant{Principal: "token:billing", Grant: 1, Namespace: namespace},
			&lockcmd.RevokeGrant{Principal: "token:billing", Grant: 1, Session: 1, Namespace: namespace},
			&lockcmd.RevokeSession{Principal: "token:billing", Session: 1, Namespace: namespace},
		} {
			empty, used := tabletest.NewFixture(0), tabletest.NewFixture(1)
			empty.Send([]lockcmd.Command{allowJobs()})
			used.Send([]lockcmd.Command{allowJobs(), used.AcquireX(1, "", "secret")})
			if missing, hidden := empty.MustApply(t, c, lockcmd.Rejected), used.MustApply(t, c, lockcmd.Rejected); !reflect.DeepEqual(missing, hidden) { //nolint:govet // Result.Err is nil here
				t.Errorf("%+v returned %+v for a missing target, but %+v for a forbidden one", c, missing, hidden)
			}
			tabletest.MustHold(used.Table, t, 1)
		}
	}
}

// HF-15.4: each change yields a new AdmissionState and leaves earlier ones intact.
func TestAdmissionStateIsImmutable(t *testing.T) {
	f := tabletest.NewFixture(0)
	created := f.Send([]lockcmd.Command{&lockcmd.CreateToken{ID: "t1", ExpiresAt: 1}, &lockcmd.CreateToken{ID: "t2", ExpiresAt: 1}}).Admission
	if f.Send(nil).Admission != nil {
		t.Error("an empty batch reported a change")
	}
	revoked := f.Send([]lockcmd.Command{&lockcmd.RevokeToken{ID: "t1"}, allowJobs()}).Admission
	if _, ok := created.Tokens.Get("t1"); !ok || created.Revision != 0 {
		t.Errorf("the earlier state changed to %+v", created)
	}
	if _, ok := revoked.Tokens.Get("t1"); ok || revoked.Revision != 1 || revoked != f.AdmissionState() {
		t.Errorf("the new state is %+v", revoked)
	}
}

func TestViewsReportPrincipal(t *testing.T) {
	const principal = "token:billing"
	f := tabletest.NewFixture(0)
	acquire := &lockcmd.Acquire{
		Caller: lockcmd.Caller{Principal: principal}, Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day, Claims: []lockcmd.Claim{{Name: "jobs", Mode: lockcmd.X}}, WaitLimit: tabletest.Day,
	}
	f.Send([]lockcmd.Command{allowJobs(), acquire, acquire})
	if v := view.Lock(f.Table, lockcmd.DefaultNamespace, "jobs"); v.Holders[0].Principal != principal || v.Waiters[0].Principal != principal {
		t.Errorf("got %+v", v)
	}
	f.MustApply(t, &lockcmd.RevokeSession{Session: 1}, lockcmd.Done)
	if owner, namespace, known := view.SessionOwner(f.Table, 1); owner != principal || namespace != lockcmd.DefaultNamespace || !known {
		t.Errorf("SessionOwner = %q, %q, %v", owner, namespace, known)
	}
}

// BenchmarkAuthorization measures an acquire and a release without and with a role and quotas.
func BenchmarkAuthorization(b *testing.B) {
	for _, principal := range []string{"", "token:billing"} {
		b.Run(fmt.Sprintf("secured=%v", principal != ""), func(b *testing.B) {
			f := tabletest.NewFixture(0)
			if principal != "" {
				f.MustApply(b, allowJobs(), lockcmd.Done)
			}
			f.MustApply(b, &lockcmd.OpenSession{Principal: principal, Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day}, lockcmd.Done)
			caller := lockcmd.Caller{Principal: principal, Session: 1}
			acquire, release := &lockcmd.Acquire{Caller: caller, Claims: []lockcmd.Claim{{Name: "jobs/42", Mode: lockcmd.X}}}, &lockcmd.Release{Caller: caller}
			b.ReportAllocs()
			start := tabletest.CpuTime()
			for b.Loop() {
				acquire.Acked, acquire.Request, release.Request = release.Request, release.Request+1, release.Request+2
				release.Grant++
				if f.Send([]lockcmd.Command{acquire, release}).Results[1].Outcome != lockcmd.Done {
					b.Fatal("the release failed")
				}
			}
			b.ReportMetric(float64(tabletest.CpuTime()-start)/float64(b.N), "cpu-ns/op")
		})
	}
}
