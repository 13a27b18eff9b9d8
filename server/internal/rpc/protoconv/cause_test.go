package protoconv

import (
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

func TestEveryCauseHasMessage(t *testing.T) {
	messages := map[lockcmd.CauseCode]string{
		lockcmd.TTLNotAllowed:          "ttl: 2ms is not allowed by the lock policy of a",
		lockcmd.LeaseNotAllowed:        "lease: 2ms is not allowed by the lock policy of a",
		lockcmd.MaxHoldNotAllowed:      "max_hold: 2ms is not allowed by the lock policy of a",
		lockcmd.MinHoldNotAllowed:      "min_hold: 2ms is not allowed by the lock policy of a",
		lockcmd.UpgradeNotAllowed:      "names below a that have a max_hold of 3ms",
		lockcmd.RankNotAscending:       "a (rank 2) requested while holding b (rank 3)",
		lockcmd.WaitsForEnclosing:      "the enclosing lock on a (grant 2)",
		lockcmd.MixedDeclarations:      "is part of another declaration",
		lockcmd.DeclarationIDInUse:     "its ID is in use with other claims",
		lockcmd.DeclaresTooMany:        "it declares 2 permits of a, but the policy sets 3",
		lockcmd.ClaimNotDeclared:       lockcmd.Mode(2).String() + " on a is not declared",
		lockcmd.PermitsNotDeclared:     "it would take 2 of 3 permits of a, but declares 4 of 5",
		lockcmd.TooManyDeclarations:    "2 active declarations per namespace",
		lockcmd.TooManyDeclaredMembers: "2 grants and requests per declaration",
		lockcmd.TooManyDeclaredWaiters: "2 waiting requests with a declaration per namespace",
		lockcmd.ParentEnded:            "parent grant 2 is no longer held",
		lockcmd.TakeExceedsSize:        "to 2 permits, fewer than the request takes",
		lockcmd.SlotsOutOfRange:        "to 2 permits, and too few slots are free",
	}
	for code := lockcmd.TTLNotAllowed; code < lockcmd.CauseCodeEnd; code++ {
		if activity.OutcomeReason(lockcmd.Suspended, lockcmd.NotEnded, "", &lockcmd.Cause{Code: code}) != "" {
			continue // it explains an outcome
		}
		got := causeError(&lockcmd.Cause{Code: code, Names: [2]string{"a", "b"}, Numbers: [4]int64{2, 3, 4, 5}})
		if got.GetReason() == apierror.Internal || !strings.Contains(got.GetMessage(), messages[code]) {
			t.Errorf("cause %d: got %v, want a message with %q", code, got, messages[code])
		}
	}
}
