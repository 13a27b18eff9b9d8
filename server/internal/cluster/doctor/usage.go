package doctor

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const (
	sampleInterval = time.Second
	// maxSampleAge is the age at which a sample shows that a disk hangs.
	maxSampleAge = 30 * time.Second
	// maxQuotas is the number of limits, those closest to exhaustion, that are tracked and exported.
	maxQuotas = 100

	memoryResource = "memory"
	// memoryCeiling is the fraction of the memory limit at which package capacity has no room for new locks.
	memoryCeiling = 0.8
)

// sample is the usage at one time. It is immutable.
type sample struct {
	at        time.Time
	history   time.Duration
	memory    float64
	disks     []*peerv1.DiskReport // the data directory's comes first
	forecasts []*peerv1.Forecast
	quotas    []Quota

	overloaded bool
}

// StatDisk returns the size of the file system that contains path, and its available space, in bytes.
func StatDisk(path string) (size, available uint64, err error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(path, &fs); err != nil {
		return 0, 0, &os.PathError{Op: "statfs", Path: path, Err: err}
	}
	return fs.Blocks * uint64(fs.Bsize), fs.Bavail * uint64(fs.Bsize), nil
}

// Run samples the usage until ctx is done. Only this goroutine waits if a disk hangs.
func (d *Doctor) Run(ctx context.Context) {
	s := sampler{Config: d.config, start: time.Now(), resources: map[string]*trend{}}
	sleep.Repeat(ctx, sampleInterval, func() {
		next := s.take(time.Now())
		next.quotas = s.takeQuotas(next.at)
		next.overloaded = d.config.Cluster().Load().Overloaded > maxOverloaded
		d.sample.Store(next)
	})
}

// sampler holds the state of Run.
type sampler struct {
	Config
	start     time.Time
	resources map[string]*trend
	quotas    map[quotaKey]*trend
}

type quotaKey struct {
	scope    lockcmd.QuotaScope
	quota    string
	resource lockcmd.Resource
}

// take samples the disks and the memory.
func (s *sampler) take(now time.Time) *sample {
	out := &sample{at: now, history: now.Sub(s.start), memory: s.MemoryInUse()}
	track := func(resource string, used, room float64) {
		t := cmp.Or(s.resources[resource], new(trend))
		s.resources[resource] = t
		t.add(now, used)
		if f := t.forecast(room); f.Window > 0 {
			out.forecasts = append(out.forecasts,
				&peerv1.Forecast{Resource: resource, Remaining: durationpb.New(f.Remaining), Window: durationpb.New(f.Window)})
		}
	}
	// The Raft log grows until it is compacted, which can take days, and is no part of a trend.
	logBytes := s.logBytes()
	for _, dir := range [...]struct{ name, path string }{{"disk", s.Dir}, {"audit disk", s.AuditDir}} {
		if dir.path == "" {
			continue
		}
		size, available, err := s.StatDisk(dir.path)
		out.disks = append(out.disks, &peerv1.DiskReport{Name: dir.name, SizeBytes: size, AvailableBytes: available, Error: errorText(err)})
		if err != nil {
			continue
		}
		used := float64(size) - float64(available)
		if size == out.disks[0].GetSizeBytes() { // the audit directory is often on the same volume
			used -= logBytes
		}
		track(dir.name, used, float64(available))
	}
	track(memoryResource, out.memory, memoryCeiling-out.memory)
	return out
}

func (s *sampler) takeQuotas(now time.Time) []Quota {
	quotas := s.readQuotas()
	trends := make(map[quotaKey]*trend, len(quotas))
	for i, q := range quotas {
		key := quotaKey{q.Scope, q.Quota, q.Resource}
		trends[key] = cmp.Or(s.quotas[key], new(trend))
		trends[key].add(now, float64(q.Used))
		quotas[i].Forecast = trends[key].forecast(float64(q.Max) - float64(q.Used))
	}
	s.quotas = trends
	return quotas
}

func (s *sampler) logBytes() (n float64) {
	for _, name := range [...]string{datadir.DatabaseFile, datadir.WALFile} {
		if info, err := os.Stat(filepath.Join(s.Dir, name)); err == nil {
			n += 512 * float64(info.Sys().(*syscall.Stat_t).Blocks) // the files are sparse
		}
	}
	return n
}

// readQuotas returns the limits that are closest to exhaustion, without forecasts.
func (c *Config) readQuotas() (quotas []Quota) {
	var peaks []view.QuotaPeak
	c.Node.View(func(t locktable.Table) { peaks = view.QuotaPeaks(t) })
	for _, peak := range peaks {
		quotas = append(quotas, Quota{QuotaPeak: peak})
	}
	slices.SortStableFunc(quotas, func(a, b Quota) int { return cmp.Compare(b.ratio(), a.ratio()) })
	return slices.Clone(quotas[:min(len(quotas), maxQuotas)])
}

// quotas returns the current usage, with the forecasts of the last sample.
func (d *Doctor) quotas() []Quota {
	quotas := d.config.readQuotas()
	for _, sampled := range d.sample.Load().quotas {
		if i := slices.IndexFunc(quotas, func(q Quota) bool { return q.QuotaLimit == sampled.QuotaLimit && q.Quota == sampled.Quota }); i >= 0 {
			quotas[i].Forecast = sampled.Forecast
		}
	}
	return quotas
}

// tokens returns the API tokens that are valid or have expired recently, by expiry.
func (d *Doctor) tokens(now time.Time) (tokens []Token) {
	if !d.config.Authenticates {
		return nil
	}
	var state *lockcmd.AdmissionState
	d.config.Node.View(func(t locktable.Table) { state = t.AdmissionState() })
	latest := map[string]int64{}
	for token := range state.Tokens.All {
		latest[token.Name] = max(latest[token.Name], token.ExpiresAt)
	}
	for token := range state.Tokens.All {
		if expiry := time.UnixMilli(token.ExpiresAt); now.Sub(expiry) < expiredTokenAge {
			tokens = append(tokens, Token{ID: token.ID, Name: token.Name, Expiry: expiry, Replaced: token.ExpiresAt < latest[token.Name]})
		}
	}
	slices.SortStableFunc(tokens, func(a, b Token) int { return a.Expiry.Compare(b.Expiry) })
	return tokens
}

// AddUsage adds the last sample to a node's report. It does not block.
func (d *Doctor) AddUsage(h *v1.MemberHealth) {
	if s := d.sample.Load(); len(s.disks) > 0 {
		h.DiskSizeBytes, h.DiskAvailableBytes, h.MemoryUsage = s.disks[0].GetSizeBytes(), s.disks[0].GetAvailableBytes(), s.memory
		h.Overloaded = s.overloaded
	}
}

var (
	expectedVotersDesc = prometheus.NewDesc("holdfast_expected_voters",
		"Number of voters that this node expects, or 0 on a gateway or standby.", nil, nil)
	tokenExpiryDesc = prometheus.NewDesc("holdfast_api_token_expiry_timestamp_seconds",
		"Unix time at which the first API token without a successor expires.", nil, nil)
	quotaUsageDesc = prometheus.NewDesc("holdfast_quota_usage_ratio",
		"Usage of the tenant that is closest to a limit in the policy, as a fraction of that limit.", []string{"scope", "quota", "limit"}, nil)
)

// Describe implements prometheus.Collector.
func (d *Doctor) Describe(out chan<- *prometheus.Desc) {
	out <- expectedVotersDesc
	out <- tokenExpiryDesc
	out <- quotaUsageDesc
}

// Collect implements prometheus.Collector.
func (d *Doctor) Collect(out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(expectedVotersDesc, prometheus.GaugeValue, float64(d.config.ExpectedVoters))
	tokens := d.tokens(time.Now())
	if i := slices.IndexFunc(tokens, func(t Token) bool { return !t.Replaced }); i >= 0 {
		out <- prometheus.MustNewConstMetric(tokenExpiryDesc, prometheus.GaugeValue, float64(tokens[i].Expiry.Unix()))
	}
	for _, q := range d.config.readQuotas() {
		out <- prometheus.MustNewConstMetric(quotaUsageDesc, prometheus.GaugeValue, q.ratio(), q.Scope.String(), q.Quota, q.Resource.String())
	}
}
