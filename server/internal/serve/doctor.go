package serve

import (
	"context"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
)

// diagnosis collects the facts for package doctor. It implements rpc.Doctor.
type diagnosis struct{ server *Server }

func newDiagnosis(s *Server) *diagnosis { return &diagnosis{server: s} }

func (d *diagnosis) Diagnose(ctx context.Context, _ bool) (*v1.DiagnoseResponse, error) {
	status := d.server.services.Status(ctx)
	var directory *v1.GetDirectoryResponse
	if status.GetHealthy() {
		directory, _ = d.server.services.ReadDirectory(ctx) // the check is omitted on failure
	}
	return &v1.DiagnoseResponse{
		Cluster: status.GetCluster(), NodeId: status.GetNodeId(), Healthy: status.GetHealthy(),
		Findings: doctor.Examine(status, directory, time.Now()).ToProto(),
	}, nil
}

func (d *diagnosis) Examine(context.Context, *peerv1.ExamineRequest) (*peerv1.ExamineResponse, error) {
	return &peerv1.ExamineResponse{}, nil
}
