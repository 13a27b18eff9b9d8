package guard

import (
	"net/http"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Require protects a plain HTTP handler with a cluster action. It does not need a quorum. A rejected
// request gets a text response with status 401, 403 or 503.
func (g *Guard) Require(action policy.Action, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, err := g.Authenticate(r)
		if err == nil {
			_, err = g.Authorize(ctx, Requirement{Action: action})
		}
		if err != nil {
			writeError(w, err)
			return
		}
		next(w, r.WithContext(ctx))
	}
}

func writeError(w http.ResponseWriter, err *v1.Error) {
	status := http.StatusServiceUnavailable
	switch err.GetReason() {
	case apierror.Unauthenticated:
		status = http.StatusUnauthorized
		w.Header().Set("WWW-Authenticate", apierror.Challenge)
	case apierror.PermissionDenied:
		status = http.StatusForbidden
	}
	http.Error(w, err.GetMessage(), status)
}
