package backup

import (
	"cmp"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Status returns what this node knows about the store. It is nil unless the node leads and has tried to
// list the store.
func (s *Scheduler) Status() *v1.BackupStatus {
	st := s.current()
	err := cmp.Or(st.errors[:]...)
	if !st.listed && err == nil {
		return nil
	}
	status := &v1.BackupStatus{
		Store: strings.ToValidUTF8(s.repo.root.String(), "?"), Interval: durationpb.New(s.config.Interval),
		LastBackupIndex: st.base.Index, LastBackupBytes: uint64(st.base.Bytes), ArchivedIndex: st.restorable,
	}
	if st.base.Key != "" {
		status.LastBackupTime, status.LastBackupAge = timestamppb.New(st.base.Time), durationpb.New(ageOf(st.base.Time))
	}
	if s.config.ArchiveInterval > 0 {
		status.ArchiveLag = durationpb.New(s.lag(st))
	}
	if err != nil {
		status.Error = strings.ToValidUTF8(err.Error(), "?")
	}
	return status
}

func ageOf(t time.Time) time.Duration { return max(time.Since(t), 0).Truncate(time.Millisecond) }

func (s *Scheduler) lag(st schedulerState) time.Duration {
	if s.config.ArchiveInterval == 0 || st.restorable >= s.config.Source.Node.AppliedIndex() {
		return 0
	}
	return ageOf(st.completeAt)
}

// Only the leader exports these gauges.
var (
	ageDesc = prometheus.NewDesc("holdfast_backup_age_seconds",
		"Age of the newest base backup, or the time since this node became leader if it knows of none.", nil, nil)
	intervalDesc = prometheus.NewDesc("holdfast_backup_interval_seconds", "Configured time between base backups.", nil, nil)
	sizeDesc     = prometheus.NewDesc("holdfast_backup_size_bytes", "Stored size of the newest base backup.", nil, nil)
	failingDesc  = prometheus.NewDesc("holdfast_backup_failing", "Whether the latest attempt at any backup operation failed.", nil, nil)
	lagDesc      = prometheus.NewDesc("holdfast_backup_archive_lag_seconds",
		"Time since the store last had every committed entry, or 0 if log archiving is off.", nil, nil)
)

func (s *Scheduler) initMetrics() {
	s.failures = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holdfast_backup_failures_total",
		Help: "Total number of failed attempts, by backup operation.",
	}, []string{"operation"})
	for _, name := range operationNames {
		s.failures.WithLabelValues(name)
	}
	s.gaps = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "holdfast_backup_archive_gaps_total",
		Help: "Total number of times that log entries were compacted before they were archived, or that objects were missing from the store.",
	})
}

// Describe implements prometheus.Collector.
func (s *Scheduler) Describe(ch chan<- *prometheus.Desc) {
	s.failures.Describe(ch)
	s.gaps.Describe(ch)
	for _, d := range []*prometheus.Desc{ageDesc, intervalDesc, sizeDesc, failingDesc, lagDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (s *Scheduler) Collect(ch chan<- prometheus.Metric) {
	s.failures.Collect(ch)
	s.gaps.Collect(ch)
	st := s.current()
	if !st.leading {
		return
	}
	var failing float64
	if cmp.Or(st.errors[:]...) != nil {
		failing = 1
	}
	for desc, value := range map[*prometheus.Desc]float64{
		ageDesc: ageOf(cmp.Or(st.base.Time, st.completeAt)).Seconds(), intervalDesc: s.config.Interval.Seconds(),
		sizeDesc: float64(st.base.Bytes), failingDesc: failing, lagDesc: s.lag(st).Seconds(),
	} {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value)
	}
}
