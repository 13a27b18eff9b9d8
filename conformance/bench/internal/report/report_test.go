package report

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

func read(t *testing.T, dir, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestPageDerivesRatiosModelAndTables(t *testing.T) {
	const secured = results.HoldfastSecured
	dir := t.TempDir()
	var callers, saturation, shards, latency, failover results.Section
	for series, rate := range map[string]float64{results.Holdfast: 900, secured: 600, results.Etcd: 450, results.EtcdSecured: 200} {
		for _, noise := range []float64{5000, 0, -100} {
			callers.Add(series, 1, results.Values{results.Throughput: rate + noise, results.AcquireP99: 1})
		}
	}
	saturation.Add(results.Holdfast, results.Saturation, results.Values{results.Throughput: 120_000, results.Failed: 2})
	saturation.Add(secured, results.Saturation, results.Values{results.Throughput: 100_000, results.LeaderCPU: 6, results.FollowerCPU: 2})
	for i, rate := range []float64{25_000, 50_000, 60_000} {
		shards.Add(secured, i+1, results.Values{results.Throughput: rate, results.Quota: 0.3})
	}
	latency.Add(secured, 1000, results.Values{results.Throughput: 1000, results.AcquireP99: 8, results.AcquireP95: 6})
	latency.Add(secured, 5000, results.Values{results.Throughput: 3000, results.AcquireP99: 9})
	for _, silence := range []float64{700, 800, 1100} {
		failover.Add(results.Holdfast, 0, results.Values{results.AfterKill: 90, results.AfterSilence: silence})
	}
	failover.Busy = 0.5
	var overload results.Section
	overload.Add(results.Etcd, 100, results.Values{results.Throughput: 500, results.LostLocks: 0})
	overload.Add(results.Etcd, 4000, results.Values{results.Throughput: 5, results.LostLocks: 49})
	var revision results.Section
	revision.Add(results.Holdfast, 1, results.Values{results.Throughput: 900})
	revision.Add("main", 1, results.Values{results.Throughput: 600})
	for name, s := range map[string]results.Section{
		"callers": callers, "saturation": saturation, "shards": shards, "latency": latency, "failover": failover, "overload": overload,
		"revision": revision,
	} {
		if err := s.Save(dir, name); err != nil {
			t.Fatal(err)
		}
	}
	if err := Write(dir); err != nil {
		t.Fatal(err)
	}
	text := read(t, dir, "README.md")
	for _, want := range []string{
		"| Relative to etcd | 2× |", "| Relative to etcd, secured | 3× |",
		"| 4×1,024 | 2 | 233,000 |", "| 4×1,024 | 8 | 350,000 |", "| 90,000 | 0.667 | 0.8 |",
		"| 1,000 | 1,000 | 6 (6 to 6) | 8 (8 to 8) |", "| 5,000 | 3,000 |",
		"| Holdfast | 3 | 90 | 90 | 800 | 1,100 |", notMeasured,
		"| Ops/s, callers: 1 | 900 (900 to 900) | 600 (600 to 600) | 1.5 |",
		"busy with other work (failover)", "2 operations failed",
		"| etcd (ops/s) | 500 | 5 |\n| Bystanders that lost their lock | 0 | 49 |",
	} {
		if !strings.Contains(text, want) {
			t.Fatalf("the page lacks %q:\n%s", want, text)
		}
	}
	if svg := read(t, dir, "throughput.svg"); !strings.Contains(svg, results.EtcdSecured) || strings.Contains(svg, "NaN") {
		t.Errorf("want a plot of %s without NaN, got:\n%s", results.EtcdSecured, svg)
	}
}

func TestTablesShowWhereAPeerWins(t *testing.T) {
	var interfaces, failover, quota, crowd results.Section
	add := func(operation, series string, size int, time float64) {
		interfaces.AddOperation(operation, series, size, results.Values{results.StepTime: time, results.StepCPU: time / 2})
	}
	add("lock", "Python, kazoo", 1, 3000)
	add("lock", "Python, blocking", 1, 1000)
	add("shared", "Python, kazoo", 1, 500)
	add("shared", "Python, blocking", 1, 1000)
	add("multi", "Python, blocking", 2, 800)
	for trial := range 100 {
		failover.Add(results.Etcd, 0, results.Values{results.AfterSilence: float64(100 - trial)})
	}
	quota.Add(results.Holdfast, 256, results.Values{results.Throughput: 400, results.Quota: 0.25})
	quota.Add(results.Etcd, 256, results.Values{results.Throughput: 800, results.Quota: 0.25})
	crowd.Add(results.HoldfastSecured, 10_000, results.Values{results.Checked: 150_000, results.LostSessions: 7, results.AcquireP50: 2, results.AcquireP99: 9})
	dir := t.TempDir()
	for name, s := range map[string]results.Section{"interfaces": interfaces, "failover": failover, "quota": quota, "crowd": crowd} {
		if err := s.Save(dir, name); err != nil {
			t.Fatal(err)
		}
	}
	if err := Write(dir); err != nil {
		t.Fatal(err)
	}
	text := read(t, dir, "README.md")
	for _, want := range []string{
		"### Python\n\n| Operation | Size | blocking | kazoo | Relative to kazoo |",
		"| Acquire and release | callers: 1 | 1,000 / 500 | 3,000 / 1,500 | 3× |",
		"| Shared lock | other holders: 1 | 1,000 / 500 | 500 / 250 | **0.5×** |",
		"| Multi-lock | names: 2 | 800 / 400 |  |  |",
		"| etcd | 100 | n/a | n/a | 50.5 | 95 |",
		"| etcd | 256 | 0.25 | 800 (800 to 800) | **0.5×** |",
		"| 10,000 | 150,000 | 0 | 7 | 2 | 9 |",
	} {
		if !strings.Contains(text, want) {
			t.Fatalf("the page lacks %q:\n%s", want, text)
		}
	}
}

func TestCachedTableComparesWithEachBaseline(t *testing.T) {
	var s results.Section
	for series, rate := range map[string]float64{"Go, cached": 500_000, "Go, SDK": 700, "Go, redislock": 10_000, "Python, cached": 80_000, "Python, redis-py": 4000} {
		s.AddOperation("hot", series, 1, results.Values{results.Uses: rate})
	}
	for _, wait := range []float64{3, 25} {
		s.AddOperation("visited", "Go, cached", 64, results.Values{results.Uses: 60_000, results.AcquireMax: wait, results.Visits: 4})
	}
	s.AddOperation("visited", "Go, redislock", 64, results.Values{results.Uses: 10_000})
	s.AddOperation("fresh", "Go, cached", 1, results.Values{results.Uses: 630})
	s.AddOperation("fresh", "Go, SDK", 1, results.Values{results.Uses: 700})
	text := page{sections: map[string]results.Section{"cached": s}}.Cached()
	for _, want := range []string{
		"| One hot key | Go | 1 | 500,000 | 700 | 10,000 | 50× Redis |  |",
		"|  | Python | 1 | 80,000 |  | 4,000 | 20× Redis |  |",
		"| Go | 64 | 60,000 |  | 10,000 | 6× Redis | 25 (n = 8) |",
		"| Keys that never repeat | Go | 1 | 630 | 700 |  | 0.9× uncached |  |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the table lacks %q:\n%s", want, text)
		}
	}
}

func TestPublishedPageMatchesItsData(t *testing.T) {
	const published = "../../../../docs/benchmarks"
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(published)); err != nil {
		t.Fatal(err)
	}
	if err := Write(dir); err != nil {
		t.Fatal(err)
	}
	if read(t, dir, "README.md") != read(t, published, "README.md") {
		t.Error("docs/benchmarks/README.md is out of date; run make bench SECTIONS=")
	}
}

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{0.05123: "0.051", 17.54: "17.5", 119_869: "120,000", math.NaN(): "n/a"} {
		if got := number(v); got != want {
			t.Errorf("number(%v) = %q, want %q", v, got, want)
		}
	}
}
