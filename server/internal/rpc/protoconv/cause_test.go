package protoconv

import (
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

func TestEveryCauseHasMessage(t *testing.T) {
	messages := map[locktable.CauseCode]string{
		locktable.TTLNotAllowed:          "ttl: 2ms is not allowed by the lock policy of a",
		locktable.LeaseNotAllowed:        "lease: 2ms is not allowed by the lock policy of a",
		locktable.MaxHoldNotAllowed:      "max_hold: 2ms is not allowed by the lock policy of a",
		locktable.MinHoldNotAllowed:      "min_hold: 2ms is not allowed by the lock policy of a",
		locktable.UpgradeNotAllowed:      "names below a that have a max_hold of 3ms",
		locktable.RankNotAscending:       "a (rank 2) requested while holding b (rank 3)",
		locktable.WaitsForEnclosing:      "the enclosing lock on a (grant 2)",
		locktable.MixedDeclarations:      "is part of another declaration",
		locktable.DeclarationIDInUse:     "its ID is in use with other claims",
		locktable.DeclaresTooMany:        "it declares 2 permits of a, but the policy sets 3",
		locktable.ClaimNotDeclared:       locktable.Mode(2).String() + " on a is not declared",
		locktable.PermitsNotDeclared:     "it would take 2 of 3 permits of a, but declares 4 of 5",
		locktable.TooManyDeclarations:    "2 active declarations per namespace",
		locktable.TooManyDeclaredMembers: "2 grants and requests per declaration",
		locktable.TooManyDeclaredWaiters: "2 waiting requests with a declaration per namespace",
	}
	for code := locktable.TTLNotAllowed; code < locktable.CauseCodeEnd; code++ {
		if activity.OutcomeReason(locktable.Suspended, locktable.NotEnded, "", &locktable.Cause{Code: code}) != "" {
			continue // it explains an outcome
		}
		got := causeError(&locktable.Cause{Code: code, Names: [2]string{"a", "b"}, Numbers: [4]int64{2, 3, 4, 5}})
		if got.GetReason() == apierror.Internal || !strings.Contains(got.GetMessage(), messages[code]) {
			t.Errorf("cause %d: got %v, want a message with %q", code, got, messages[code])
		}
	}
}
