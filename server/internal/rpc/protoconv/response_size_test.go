package protoconv

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-16.10: a response omits details instead of growing, but never a token or the requested claims.
func TestBatchResponseIsBounded(t *testing.T) {
	name := strings.Repeat("n", 512)
	claims := slices.Repeat([]lockcmd.Claim{{Name: name, Mode: lockcmd.X}}, maxClaims)
	granted := &lockcmd.Result{Outcome: lockcmd.Granted, Grant: lockcmd.GrantInfo{ID: 1, Token: 7, Claims: claims}}
	held := &lockcmd.Result{Outcome: lockcmd.Held, Blockers: slices.Repeat([]lockcmd.Blocker{{Name: name}}, 16)}
	for _, large := range []Applied{
		{Command: &lockcmd.Renew{}, Result: granted},
		{Command: &lockcmd.Convert{}, Result: granted},
		{Command: &lockcmd.Acquire{Claims: claims[:1]}, Result: granted},
		{Command: &lockcmd.Acquire{}, Result: held},
	} {
		applied := append(slices.Repeat([]Applied{large}, maxOperations-2),
			Applied{Command: &lockcmd.Renew{}, Result: granted}, Applied{Command: &lockcmd.Acquire{Claims: claims}, Result: granted})
		resp := executeResponse(&v1.ExecuteRequest{}, applied, nil)
		if size := proto.Size(resp); size > 5<<19 {
			t.Errorf("%s: the response has %d bytes, want at most 2.5 MiB", large.Command.Kind(), size)
		}
		renewed, acquired := resp.GetResults()[maxOperations-2].GetRenew(), resp.GetResults()[maxOperations-1].GetAcquire()
		if renewed.GetGrant().GetToken() != 7 || len(acquired.GetGrant().GetClaims()) != maxClaims {
			t.Errorf("%s: the last results lack their token or claims", large.Command.Kind())
		}
	}
}

// HF-16.10, HF-28.6
func TestTrimmedRejectionNamesFieldAndLimit(t *testing.T) {
	var exhausted resultTrimmer
	a := exhausted.trim(Applied{Command: &lockcmd.Renew{}, Result: &lockcmd.Result{
		Outcome: lockcmd.Rejected, Rejection: lockcmd.PolicyViolated,
		Cause: &lockcmd.Cause{Code: lockcmd.LeaseNotAllowed, Names: [2]string{strings.Repeat("n", 512)}, Numbers: [4]int64{9000, 5000}},
	}})
	if err := causeError(a.Cause); err.GetField() != "lease" || err.GetLimit() != "at most 5s" || len(err.GetMessage()) > 256 {
		t.Errorf("got %v, want a short error about a lease of at most 5s", err)
	}
}
