package engine

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// warmUp opens an actor's session within the runner's timeout. SDKs apply their call timeout to this,
// and one that a case has shortened may not be enough for a first connection on a busy machine.
func (ex *execution) warmUp(a *actor) error {
	look := &pb.Look{Client: a.client, Kind: pb.LookKind_LOOK_KIND_SESSION}
	for deadline := time.Now().Add(ex.scaled(defaultTimeout)); ; {
		r, err := ex.call(a, &pb.Command{Action: &pb.Command_Look{Look: look}})
		switch {
		case err != nil:
			return err
		case r.GetReason() == "" && len(r.GetRows()) == 1:
			return ex.endOtherSessions(a, r.GetRows()[0].GetCells()["session"])
		case !r.GetFailure().GetUnavailable() || time.Now().After(deadline):
			return fmt.Errorf("cannot open a session: %s", match.ResultText(r))
		}
		ex.logf("    %s", match.ResultText(r))
	}
}

// endOtherSessions ends the sessions that attempts which timed out have left behind.
func (ex *execution) endOtherSessions(a *actor, current string) error {
	rows, err := ex.serverRows(ex.ctx, []string{"sessions"})
	for _, r := range rows {
		if cells := r.GetCells(); err == nil && cells["session"] != current && cells["metadata"] == a.metadata() {
			id, _ := strconv.ParseUint(cells["session"], 10, 64)
			err = ex.retryAdmin(func(ctx context.Context, admin holdfastv1connect.AdminServiceClient) error {
				_, err := admin.RevokeSession(ctx, &v1.RevokeSessionRequest{SessionId: id, Reason: "warm-up"})
				return err
			})
		}
	}
	return err
}

func (a *actor) metadata() string { return "conformance actor " + a.name }
