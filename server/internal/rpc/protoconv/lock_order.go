package protoconv

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/lockorder"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// InversionReport converts a report of package lockorder.
func InversionReport(r lockorder.Report) *v1.ListInversionsResponse {
	var inversions []*v1.Inversion
	for _, cycle := range r.Inversions {
		inversions = append(inversions, &v1.Inversion{Steps: lockDependencies(cycle)})
	}
	page := TruncatePage(inversions)
	return &v1.ListInversionsResponse{
		Inversions: page, Violations: lockDependencies(r.Violations), Incomplete: r.Incomplete || len(page) < len(inversions),
	}
}

func lockDependencies(all []*lockorder.Dependency) (out []*v1.LockDependency) {
	for _, d := range all {
		pair := toClaims([]lockcmd.Claim{d.Held, d.Requested})
		out = append(out, &v1.LockDependency{
			HeldClass: d.HeldClass, RequestedClass: d.RequestedClass, Held: pair[0], Requested: pair[1],
			Principal: d.Principal, SessionMetadata: d.SessionMetadata,
			Count: d.Count, FirstTime: timestamppb.New(d.First), LastTime: timestamppb.New(d.Last),
			HeldRank: d.HeldRank, RequestedRank: d.RequestedRank, Rejected: d.Rejected,
		})
	}
	return out
}
