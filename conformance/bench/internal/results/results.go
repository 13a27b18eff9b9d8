// Package results defines the data files from which the benchmark page is generated.
package results

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Names of the series that the page looks up.
const (
	Holdfast        = "Holdfast"
	HoldfastSecured = Holdfast + Secured
	Etcd            = "etcd"
	EtcdSecured     = Etcd + Secured
	ZooKeeper       = "ZooKeeper"
	Redis           = "Redis"
	RedisFsync      = "Redis, fsync"

	Paced   = "Paced clients"
	Unpaced = "Clients that never pause"

	Secured = ", secured" // the suffix of any secured series
	Spread  = ", spread"  // the suffix of a series whose clients use all nodes

	HoldfastAtLeader = Holdfast + ", leader only" // with clients that ignore the followers to which they are sent
)

// Loads that both the measurements and the capacity model refer to.
const (
	SaturationClients = 4
	SaturationCallers = 1024 // per client
	Saturation        = SaturationClients * SaturationCallers
	ManyClients       = 256  // with one caller each
	PacedRate         = 1000 // operations per second at which revisions compare their latency
	Bystanders        = 50   // clients that only hold a lock during an overload
)

// Metric names a measured quantity and its unit.
type Metric string

// The metrics. An operation is one acquire or one release.
const (
	Throughput   Metric = "ops_per_second"
	Failed       Metric = "failed_ops"
	AcquireP50   Metric = "acquire_p50_ms"
	AcquireP95   Metric = "acquire_p95_ms"
	AcquireP99   Metric = "acquire_p99_ms"
	AcquireMax   Metric = "acquire_max_ms"
	ReleaseP99   Metric = "release_p99_ms"
	LeaderCPU    Metric = "leader_us_per_op"
	FollowerCPU  Metric = "follower_us_per_op" // of one follower
	ClientCPU    Metric = "client_us_per_op"
	ClusterCores Metric = "cores_per_cluster"
	Quota        Metric = "quota_cores"
	Checked      Metric = "checked_grants"
	AfterKill    Metric = "after_kill_ms"
	AfterSilence Metric = "after_silence_ms"
	Surviving    Metric = "surviving_locks"
	LostLocks    Metric = "lost_locks"
	LostSessions Metric = "lost_sessions"
	StepTime     Metric = "us_per_step" // elapsed time divided by the steps of all callers
	StepCPU      Metric = "client_us_per_step"
	Uses         Metric = "uses_per_second" // a use is an acquire and its release
	Visits       Metric = "visits"
	PeakRSS      Metric = "peak_rss_mib"
	Cycles       Metric = "cycles_per_second"
	ResolveP50   Metric = "resolve_p50_ms"
	ResolveP99   Metric = "resolve_p99_ms"
	Transactions Metric = "transactions_per_second"
	Victims      Metric = "victim_fraction" // of the transactions that started
)

// Values are the results of one measurement.
type Values map[Metric]float64

// Sample is one round of one point.
type Sample struct {
	Series    string `json:"series"`
	Operation string `json:"operation,omitempty"` // only in the interfaces and cached sections
	X         int    `json:"x"`                   // what the section varies, such as the number of callers
	Values    Values `json:"values"`
}

// Section is one data file. Sections can be measured separately, so each records its own conditions.
type Section struct {
	Commit   string            `json:"commit"`
	Date     string            `json:"date"`
	Machine  Machine           `json:"machine"`
	Versions map[string]string `json:"versions,omitempty"` // of the other systems
	Smoke    bool              `json:"smoke,omitempty"`
	Rounds   int               `json:"rounds"`
	Window   float64           `json:"window_seconds"`
	Busy     float64           `json:"busy_before"` // share of all CPU time in use just before the section
	Stolen   float64           `json:"stolen"`      // share that the hypervisor took during the section
	Samples  []Sample          `json:"samples"`
}

// Add records a sample, rounded to three decimals.
func (s *Section) Add(series string, x int, values Values) { s.AddOperation("", series, x, values) }

// AddOperation is like Add, for a section that measures several operations.
func (s *Section) AddOperation(operation, series string, x int, values Values) {
	for metric, v := range values {
		values[metric] = math.Round(v*1000) / 1000
	}
	s.Samples = append(s.Samples, Sample{series, operation, x, values})
}

// Only returns the section with the samples of one operation.
func (s Section) Only(operation string) Section {
	s.Samples = slices.DeleteFunc(slices.Clone(s.Samples), func(sample Sample) bool { return sample.Operation != operation })
	return s
}

// Series returns the names of the series in the order of their first samples.
func (s Section) Series() (names []string) {
	for _, sample := range s.Samples {
		if !slices.Contains(names, sample.Series) {
			names = append(names, sample.Series)
		}
	}
	return names
}

// Xs returns the X values of all series in ascending order.
func (s Section) Xs() (xs []int) {
	for _, sample := range s.Samples {
		xs = append(xs, sample.X)
	}
	slices.Sort(xs)
	return slices.Compact(xs)
}

// Total sums a metric over all samples.
func (s Section) Total(metric Metric) (sum float64) {
	for _, sample := range s.Samples {
		sum += sample.Values[metric]
	}
	return sum
}

// Summary describes the rounds of a point. The figures are NaN if it was not measured.
type Summary struct {
	Min, Median, P95, Max float64
	Count                 int
}

// At summarizes one point.
func (s Section) At(series string, x int, metric Metric) Summary {
	var rounds []float64
	for _, sample := range s.Samples {
		if v, ok := sample.Values[metric]; ok && sample.Series == series && sample.X == x {
			rounds = append(rounds, v)
		}
	}
	n := len(rounds)
	if n == 0 {
		return Summary{math.NaN(), math.NaN(), math.NaN(), math.NaN(), 0}
	}
	slices.Sort(rounds)
	return Summary{rounds[0], (rounds[(n-1)/2] + rounds[n/2]) / 2, rounds[(95*n+99)/100-1], rounds[n-1], n}
}

// Save writes the section to dir/data/NAME.json.
func (s Section) Save(dir, name string) error {
	data, err := json.MarshalIndent(s, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, "data"), 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "data", name+".json"), append(data, '\n'), 0o644)
}

// Load returns the sections that were saved in dir, by name.
func Load(dir string) (map[string]Section, error) {
	files, err := filepath.Glob(filepath.Join(dir, "data", "*.json"))
	if err != nil {
		return nil, err
	}
	sections := map[string]Section{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		var s Section
		if err := json.Unmarshal(data, &s); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		sections[strings.TrimSuffix(filepath.Base(file), ".json")] = s
	}
	return sections, nil
}
