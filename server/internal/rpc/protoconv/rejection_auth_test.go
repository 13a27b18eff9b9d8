package protoconv

import (
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// HF-16.1: the error names the scope, the quota and the limit, in a replay too.
func TestPolicyQuotaError(t *testing.T) {
	const principal = policy.AdminPrincipal
	for want, quota := range map[string]policy.Quota{
		"namespace prod has reached the limit of 1100 bytes":         {Namespace: "*", MaxBytes: 1100},
		"principal system:admin has reached the limit of 1200 bytes": {Principal: "*", MaxBytes: 1200},
	} {
		acquire := &lockcmd.Acquire{
			Caller: lockcmd.Caller{Principal: principal, Session: 1, Request: 1}, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}},
		}
		results := locktable.New().Apply(lockcmd.Batch{Index: 1, Commands: []lockcmd.Command{
			&lockcmd.SetPolicy{Policy: policy.Document{Quotas: []policy.Quota{quota}}},
			&lockcmd.OpenSession{Principal: principal, Namespace: "prod", TTL: 1000}, acquire, acquire,
		}}).Results
		for _, r := range results[2:] {
			err := rejectionError(Applied{Result: &r, Command: acquire})
			if err.GetReason() != apierror.QuotaExceeded || err.GetMessage() != want || err.GetLimit() == "" ||
				err.GetRetryAfter() == nil || !strings.Contains(err.GetHint(), "max_bytes") {
				t.Errorf("got %v, want %q with a limit, a hint and retry_after", err, want)
			}
		}
	}
}
