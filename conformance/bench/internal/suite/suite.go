// Package suite contains the measurements. Each section produces one data file.
package suite

import (
	"context"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// sections holds the measurements by name. tools/make/bench.mk lists their order and prerequisites.
var sections = map[string]func(*Suite, context.Context) error{
	"callers":    (*Suite).callers,
	"clients":    (*Suite).clients,
	"contended":  (*Suite).contended,
	"saturation": (*Suite).saturation,
	"latency":    (*Suite).latency,
	"failover":   (*Suite).failover,
	"durability": (*Suite).durability,
	"memory":     (*Suite).memory,
	"sessions":   (*Suite).sessions,
	"overload":   (*Suite).overload,
	"interfaces": (*Suite).interfaces,
	"cached":     (*Suite).cached,
	"quota":      (*Suite).quota,
	"crowd":      (*Suite).crowd,
	"shards":     (*Suite).shards,
	"revision":   (*Suite).revision,
	"profile":    (*Suite).profile,

	"deadlock":     (*Suite).deadlock,
	"depth":        (*Suite).depth,
	"redis-proxy":  (*Suite).redisProxy,
	"transactions": (*Suite).transactions,
	"turnover":     (*Suite).turnover,
	"unary":        (*Suite).unary,
}

// Exists reports whether name is that of a section.
func Exists(name string) bool { return sections[name] != nil }

// CacheDir holds temporary files and profiles. It is relative to the repository root.
const CacheDir = ".cache/bench"

// stepTimeout is how much longer than planned a measurement may take.
const stepTimeout = 3 * time.Minute

// Suite runs sections, one at a time, from the repository root.
type Suite struct {
	Dir     string // for the nodes' files
	Commit  string
	Against string // the revision to compare with
	Rounds  int
	Window  time.Duration // the length of a sample; some sections use a multiple
	Smoke   bool          // use small loads
	Trials  int           // of each fault in the failover section
	Crowd   int           // clients in the crowd section
	// Interfaces and Operations select the parts of the interfaces, cached and failover sections.
	Interfaces, Operations *regexp.Regexp

	section   *results.Section
	zookeeper system.System // kept between rounds and sections, because its warm-up is long
	loads     int           // makes the lock names of each load unique
}

// Run measures one section.
func (s *Suite) Run(ctx context.Context, name string) (results.Section, error) {
	if !slices.Contains([]string{"callers", "clients", "contended", "interfaces", "quota"}, name) {
		s.Close()
	}
	before := results.CPUTicks()
	if err := load.Sleep(ctx, s.Window/2); err != nil {
		return results.Section{}, err
	}
	ticks := results.CPUTicks().Since(before)
	s.section = &results.Section{
		Commit: s.Commit, Date: time.Now().UTC().Format(time.DateOnly), Machine: results.ThisMachine(s.Dir),
		Versions: map[string]string{}, Smoke: s.Smoke, Rounds: s.Rounds, Window: s.Window.Seconds(),
		Busy: 1 - (ticks.Idle+ticks.Stolen)/ticks.All,
	}
	err := sections[name](s, ctx)
	ticks = results.CPUTicks().Since(before)
	s.section.Stolen = ticks.Stolen / ticks.All
	return *s.section, err
}

// Close stops the servers that were kept for later sections.
func (s *Suite) Close() {
	if s.zookeeper != nil {
		s.zookeeper.Kill()
		s.zookeeper = nil
	}
}

func (s *Suite) record(series string, x int, values results.Values) {
	s.section.Add(series, x, values)
	log.Printf("%-20s %7d %v", series, x, values)
}

// sized returns the full value of a parameter, or the small one in a smoke test.
func sized[T any](s *Suite, full, small T) T {
	if s.Smoke {
		return small
	}
	return full
}

// alternate measures each item once per round. It reverses the order after each round, to spread any
// drift in the machine's speed over all items.
func alternate[T any](rounds int, items []T, measure func(T) error) error {
	items = slices.Clone(items)
	for range rounds {
		for _, item := range items {
			if err := measure(item); err != nil {
				return fmt.Errorf("%v: %w", item, err)
			}
		}
		slices.Reverse(items)
	}
	return nil
}

// inTempDir calls do with a new directory, which it then removes.
func (s *Suite) inTempDir(do func(dir string) error) error {
	dir, err := os.MkdirTemp(s.Dir, "")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return do(dir)
}

// with calls do while a new cluster runs.
func (s *Suite) with(ctx context.Context, cluster system.System, do func() error) error {
	return s.inTempDir(func(dir string) error {
		defer cluster.Kill()
		if err := cluster.Start(ctx, dir); err != nil {
			return err
		}
		s.recordVersion(cluster)
		return do()
	})
}

func (s *Suite) recordVersion(cluster system.System) {
	if product, version := cluster.Version(); product != "" {
		s.section.Versions[product] = version
	}
}

// openAndSecured calls do with a new open cluster and a new secured one in each round.
func (s *Suite) openAndSecured(ctx context.Context, rounds int, do func(series string, h *system.Holdfast) error) error {
	return alternate(rounds, []string{results.Holdfast, results.HoldfastSecured}, func(series string) error {
		h := &system.Holdfast{Secured: series == results.HoldfastSecured}
		return s.with(ctx, h, func() error { return do(series, h) })
	})
}

// limitedMemory is the series with the memory limit that a node chooses in a 1 GiB container.
const limitedMemory = "Holdfast, GOMEMLIMIT=819MiB"

func newSystem(series string) system.System {
	switch series {
	case results.Holdfast, results.HoldfastSecured:
		return &system.Holdfast{Secured: series == results.HoldfastSecured}
	case limitedMemory:
		return &system.Holdfast{Env: []string{"GOMEMLIMIT=819MiB"}}
	case results.Etcd, results.EtcdSecured:
		return &system.Etcd{Secured: series == results.EtcdSecured}
	case results.Redis, results.RedisFsync:
		return &system.Redis{Fsync: series == results.RedisFsync}
	case results.ZooKeeper:
		return &system.ZooKeeper{}
	}
	panic("unknown system " + series)
}
