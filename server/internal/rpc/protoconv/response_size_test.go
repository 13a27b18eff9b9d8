package protoconv

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// HF-16.10: a response omits details instead of growing, but never a token or the requested claims.
func TestBatchResponseIsBounded(t *testing.T) {
	name := strings.Repeat("n", 512)
	claims := slices.Repeat([]locktable.Claim{{Name: name, Mode: locktable.X}}, maxClaims)
	granted := &locktable.Result{Outcome: locktable.Granted, Grant: locktable.GrantInfo{ID: 1, Token: 7, Claims: claims}}
	held := &locktable.Result{Outcome: locktable.Held, Blockers: slices.Repeat([]locktable.Blocker{{Name: name}}, 16)}
	for _, large := range []Applied{
		{Command: &locktable.Renew{}, Result: granted},
		{Command: &locktable.Convert{}, Result: granted},
		{Command: &locktable.Acquire{Claims: claims[:1]}, Result: granted},
		{Command: &locktable.Acquire{}, Result: held},
	} {
		applied := append(slices.Repeat([]Applied{large}, maxOperations-2),
			Applied{Command: &locktable.Renew{}, Result: granted}, Applied{Command: &locktable.Acquire{Claims: claims}, Result: granted})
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
