package doctor

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

const (
	day = 24 * time.Hour

	minFreeDiskRatio       = 0.15
	minFreeDiskBytes       = 256 << 20 // room for the log between two snapshots
	maxWriteLatency        = 25 * time.Millisecond
	maxMemoryUsage         = 0.7
	minCertificateValidity = 14 * day
	minCAValidity          = 60 * day
)

func (e *exam) disks() bool {
	for _, m := range e.reachable() {
		size, free := m.GetHealth().GetDiskSizeBytes(), m.GetHealth().GetDiskAvailableBytes()
		if size > 0 && (free < minFreeDiskBytes || float64(free) < minFreeDiskRatio*float64(size)) {
			e.report(criticalIf(free < minFreeDiskBytes), "free some space or enlarge the volume; a node stops when its disk is full",
				"the disk of %s has %d MiB (%d%%) free", m.GetNodeId(), free>>20, 100*free/size)
		}
		if latency := m.GetHealth().GetDiskWriteLatency().AsDuration(); latency > maxWriteLatency {
			e.report(Warning, "give the data directory an SSD of its own, or more IOPS",
				"the disk of %s takes %s for a typical write", m.GetNodeId(), latency.Round(time.Millisecond))
		}
	}
	return true
}

func (e *exam) memory() bool {
	const remedy = "raise the memory limit, or find leaked locks with `holdfast sessions` and revoke them"
	if e.status.GetMemoryFull() {
		e.report(Critical, remedy, "memory is full, so new sessions and locks are rejected")
	}
	for _, m := range e.reachable() {
		if usage := m.GetHealth().GetMemoryUsage(); usage > maxMemoryUsage {
			e.report(Warning, remedy, "%s uses %.0f%% of its memory limit", m.GetNodeId(), 100*usage)
		}
	}
	return true
}

func (e *exam) security() (usesTLS bool) {
	for _, m := range e.reachable() {
		id, health := m.GetNodeId(), m.GetHealth()
		usesTLS = usesTLS || health.GetCertificateExpireTime() != nil
		e.expiry("the certificate of "+id, health.GetCertificateExpireTime(), minCertificateValidity,
			"replace its certificate files; the node reloads them without a restart")
		e.expiry("a CA that "+id+" trusts", health.GetCaExpireTime(), minCAValidity, "rotate the CA as described in docs/guides/tls.md")
		if health.GetTlsReloadFailed() {
			e.report(Warning, "repair them before the node restarts; its log has the cause", "the TLS files of %s are invalid", id)
		}
		if health.GetInsecure() {
			e.report(Warning, "enable TLS and authentication, unless a service mesh provides them", "%s runs with --insecure", id)
		}
	}
	return usesTLS
}

func (e *exam) expiry(subject string, at *timestamppb.Timestamp, minValidity time.Duration, remedy string) {
	left := at.AsTime().Sub(e.now)
	if at == nil || left >= minValidity {
		return
	}
	verb := "expires"
	if left < 0 {
		verb = "expired"
	}
	e.report(criticalIf(left < day), remedy, "%s %s at %s", subject, verb, at.AsTime().Format(time.RFC3339))
}
