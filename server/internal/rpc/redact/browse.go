package redact

import (
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// browse redacts the responses of BrowseService. Its handlers omit the entries that are entirely hidden.
func (f Filter) browse(response proto.Message) {
	switch r := response.(type) {
	case interface{ GetLocks() []*v1.LockSummary }:
		for _, lock := range r.GetLocks() {
			f.holder(lock.GetOldestHolder())
		}
	case *v1.ListWaitsResponse:
		f.waits(r.GetWaits())
	case *v1.GetSessionResponse:
		f.grants(r.GetGrants())
		f.waits(r.GetWaits())
	case *v1.PreviewRevokeResponse:
		f.grants(r.GetLost())
		for _, outcome := range slices.Concat(r.GetNext(), r.GetAborted()) {
			f.waiter(outcome.GetWaiter())
		}
	}
}

func (f Filter) grants(grants []*v1.HeldGrant) {
	for _, grant := range grants {
		f.holder(grant.GetHolder())
	}
}

func (f Filter) waits(waits []*v1.Wait) {
	for _, wait := range waits {
		f.waiter(wait.GetWaiter())
		f.waitSteps(wait.GetBlockers())
	}
}
