package doctor

import (
	"net"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const (
	day = 24 * time.Hour

	minFreeDiskRatio       = 0.15
	minFreeDiskBytes       = 256 << 20 // room for the log between two snapshots
	maxWriteLatency        = 25 * time.Millisecond
	maxMemoryUsage         = 0.7
	minCertificateValidity = 14 * day
	minCAValidity          = 60 * day

	diskRemedy   = "free some space or enlarge the volume; a node stops when its disk is full"
	memoryRemedy = "raise the memory limit, or find leaked locks with `holdfast sessions` and revoke them"
)

func (e *exam) disks() bool {
	for _, m := range e.examined() {
		for _, disk := range m.exam.GetDisks() {
			size, free := disk.GetSizeBytes(), disk.GetAvailableBytes()
			switch {
			case disk.GetError() != "":
				e.report(Critical, "check the volume and the node's log", "the %s of %s is failing: %s", disk.GetName(), m.GetNodeId(), disk.GetError())
			case size == 0:
				e.report(Unknown, "check the volume", "the %s of %s does not report its size", disk.GetName(), m.GetNodeId())
			case free < minFreeDiskBytes || float64(free) < minFreeDiskRatio*float64(size):
				e.report(criticalIf(free < minFreeDiskBytes), diskRemedy,
					"the %s of %s has %d MiB (%d%%) free", disk.GetName(), m.GetNodeId(), free>>20, 100*free/size)
			}
		}
		if latency := m.GetHealth().GetDiskWriteLatency().AsDuration(); latency > maxWriteLatency {
			e.report(Warning, "unless the node is short of CPU time, give the data directory an SSD of its own, or more IOPS",
				"the disk of %s takes %s for a typical write", m.GetNodeId(), latency.Round(time.Millisecond))
		}
	}
	return true
}

func (e *exam) memory() bool {
	if e.status.GetMemoryFull() {
		e.report(Critical, memoryRemedy, "memory is full, so new sessions and locks are rejected")
	}
	for _, m := range e.examined() {
		if usage := m.GetHealth().GetMemoryUsage(); usage > maxMemoryUsage {
			e.report(Warning, memoryRemedy, "%s uses %.0f%% of its memory limit", m.GetNodeId(), 100*usage)
		} else if m.exam.GetMemoryLimitBytes() == 0 {
			e.report(Note, "for production, set GOMEMLIMIT", "%s has no memory limit", m.GetNodeId())
		}
	}
	return true
}

func (e *exam) security() bool {
	if !slices.ContainsFunc(e.reachable(), func(m *v1.Member) bool {
		return m.GetHealth().GetCertificateExpireTime() != nil || m.GetHealth().GetInsecure()
	}) {
		return false
	}
	for _, m := range e.examined() {
		if host := m.exam.GetUncoveredHost(); host != "" {
			severity := Note // a proxy with its own certificate may serve the host
			if own, _, _ := net.SplitHostPort(m.GetPeerAddress()); own == host {
				severity = Warning
			}
			e.report(severity, "issue a certificate with that --host, or correct --advertise",
				"the certificate of %s is not valid for its advertised host %s, so clients that connect to it directly reject it", m.GetNodeId(), host)
		}
	}
	for _, m := range e.reachable() {
		id, health := m.GetNodeId(), m.GetHealth()
		e.expiry("the certificate of "+id, health.GetCertificateExpireTime(), minCertificateValidity,
			"replace its certificate files; the node reloads them without a restart")
		e.expiry("a CA that "+id+" trusts", health.GetCaExpireTime(), minCAValidity, "rotate the CA as described in docs/guides/security.md")
		if health.GetTlsReloadFailed() {
			e.report(Warning, "repair them before the node restarts; its log has the cause", "the TLS files of %s are invalid", id)
		}
		if health.GetInsecure() {
			e.report(Warning, "enable TLS and authentication, unless a service mesh provides them", "%s runs with --insecure", id)
		}
	}
	return true
}

// withFiles is like examined, but also requires a report on the member's files.
func (e *exam) withFiles() []member {
	return slices.DeleteFunc(e.examined(), func(m member) bool {
		if m.exam.GetFiles() == nil {
			e.report(Unknown, "check its volumes", "%s could not read its files in time", m.GetNodeId())
		}
		return m.exam.GetFiles() == nil
	})
}

func (e *exam) restart() bool {
	for _, m := range e.withFiles() {
		for _, problem := range m.exam.GetFiles().GetErrors() {
			e.report(criticalIf(votes(m.Member)), "repair the file before the node stops, or replace the node", "%s could not restart: %s", m.GetNodeId(), problem)
		}
	}
	return true
}

func (e *exam) rollback() bool {
	const remedy = "find out what reverted the data (docs/guides/runbooks.md#holdfastrollbackdetected), and then run `holdfast cluster clear-rollback`"
	for _, m := range e.responding() {
		for _, f := range m.GetHealth().GetRollbacks() {
			e.report(Critical, remedy, "%s found a rollback at %s (%s): %s",
				m.GetNodeId(), f.GetTime().AsTime().Format(time.RFC3339), f.GetSource(), f.GetDetail())
		}
	}
	return true
}

func (e *exam) expiry(subject string, at *timestamppb.Timestamp, minValidity time.Duration, remedy string) {
	left := at.AsTime().Sub(e.now)
	if at == nil || left >= minValidity {
		return
	}
	e.report(criticalIf(left < day), remedy, "%s %s at %s", subject, expiryVerb(left), at.AsTime().Format(time.RFC3339))
}

func expiryVerb(left time.Duration) string {
	if left < 0 {
		return "expired"
	}
	return "expires"
}
