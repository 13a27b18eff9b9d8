package protoconv

import (
	"fmt"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const maxExcludedStandbys = 64

// CheckPromotion validates a PromoteStandby request.
func CheckPromotion(req *v1.PromoteStandbyRequest) *v1.Error {
	switch {
	case req.GetEpoch() > lockcmd.MaxEpoch:
		return apierror.Invalid("epoch", "too large", fmt.Sprintf("at most %d", uint32(lockcmd.MaxEpoch)))
	case len(req.GetExclude()) > maxExcludedStandbys:
		return apierror.Invalid("exclude", "too many nodes", fmt.Sprintf("at most %d", maxExcludedStandbys))
	}
	for i, node := range req.GetExclude() {
		if err := CheckNodeID(node); err != nil {
			return apierror.Invalid(fmt.Sprintf("exclude[%d]", i), "not a node name or ID", err.GetLimit())
		}
	}
	var root fieldPath
	_, err := root.parseDuration("grace", req.GetGrace(), 0)
	return err
}
