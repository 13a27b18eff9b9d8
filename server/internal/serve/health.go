package serve

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

// report implements membership.Config.Report.
func (s *Server) report() membership.Report {
	report := membership.Report{Health: s.health(), Backup: &v1.BackupStatus{}, Standby: s.standby.Status()}
	report.MembershipConfirmed = s.sharding.continuity.Confirmed()
	if s.backups != nil {
		report.Backup = s.backups.Status()
	}
	return report
}

// health returns this node's report for `holdfast cluster doctor` (HF-26.9).
func (s *Server) health() *v1.MemberHealth {
	h := &v1.MemberHealth{
		Uptime:           durationpb.New(time.Since(s.started).Truncate(time.Millisecond)),
		DiskWriteLatency: durationpb.New(s.node.WriteLatency()),
		Insecure:         s.config.runsInsecure(),
	}
	for _, f := range s.node.Rollback().Findings() {
		h.Rollbacks = append(h.Rollbacks, &v1.RollbackFinding{Time: timestamppb.New(f.Time), Source: f.Source, Detail: f.Detail})
	}
	s.doctor.AddUsage(h)
	if s.clientTLS == nil {
		return h
	}
	for _, status := range []certstore.Status{s.clientTLS.Status(), s.peerTLS.Status()} {
		h.CertificateExpireTime = earliest(h.GetCertificateExpireTime(), status.Expiry)
		h.CaExpireTime = earliest(h.GetCaExpireTime(), status.CAExpiry)
		h.TlsReloadFailed = h.GetTlsReloadFailed() || status.ReloadFailed
	}
	return h
}

// earliest returns the earlier of two times, ignoring one that is unset.
func earliest(a *timestamppb.Timestamp, b time.Time) *timestamppb.Timestamp {
	if b.IsZero() || a != nil && a.AsTime().Before(b) {
		return a
	}
	return timestamppb.New(b)
}

// Ready reports whether the cluster has a working leader and this node has caught up with it.
func (s *Server) Ready() bool { return s.notReadyReason() == "" }

// notReadyReason returns the body of a failing /readyz response, or "" if the node is ready.
func (s *Server) notReadyReason() string {
	if err := s.waitingForCluster(); err != nil {
		return "waiting for a cluster: " + err.Error()
	}
	switch {
	case s.background.Err() != nil:
		return "node is shutting down"
	case !s.opened.Load():
		return "node is starting"
	}
	return s.members.NotReadyReason()
}
