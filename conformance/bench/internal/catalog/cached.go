package catalog

// The operations of the cached section. Only the Go worker has those after Hot.
const (
	Hot   = "hot"
	Read  = "read"
	Zipf  = "zipf"
	Fresh = "fresh"
)

// The sizes of the workloads with many processes.
const (
	Fleet    = 16
	ZipfKeys = 1000
)

// Comparison is what the cached section measures in one language.
type Comparison struct {
	Cached, Uncached, Redis Interface
}

// Comparisons is in the order of the page.
var Comparisons = []Comparison{
	compare("Go", "SDK", "redislock"),
	compare("Java", "blocking", "Redisson"),
	compare("Python", "blocking", "redis-py"),
	compare("TypeScript", "SDK", "redis-semaphore"),
}

func compare(language, uncached, redis string) Comparison {
	return Comparison{
		Cached:   Interface{Name: language + ", cached", Role: SDK, Backend: Holdfast},
		Uncached: Interface{Name: language + ", " + uncached, Role: SDK, Backend: Holdfast},
		Redis:    Interface{Name: language + ", " + redis, Role: Peer, Backend: Redis},
	}
}

// The workloads of the cached section. ../../README.md defines them.
const (
	HotKey      = "hot"
	VisitedKey  = "visited"
	Readers     = "readers"
	ZipfMix     = "zipf"
	Alternating = "alternating"
	Competing   = "competing"
	FreshKeys   = "fresh"
)

// Workload is a group of rows in the table of cached locks.
type Workload struct {
	Name, Title string
	Processes   int
	Callers     []int // of each process
	GoOnly      bool
	Overhead    bool // whether cached locks are compared with uncached ones instead of Redis
}

// Workloads is in the order of the page.
var Workloads = []Workload{
	{Name: HotKey, Title: "One hot key", Processes: 1, Callers: []int{1, 64}},
	{Name: VisitedKey, Title: "The same, and another process takes it once a second", Processes: 1, Callers: []int{1, 64}},
	{Name: Readers, Title: "16 processes under one shared lock, and a writer every 5 s", Processes: Fleet, Callers: []int{1}, GoOnly: true},
	{Name: ZipfMix, Title: "1,000 Zipf keys, each used by one of 16 processes", Processes: Fleet, Callers: []int{1}, GoOnly: true},
	{Name: Alternating, Title: "Two processes alternate on one key", Processes: 2, Callers: []int{1}, GoOnly: true, Overhead: true},
	{Name: Competing, Title: "Two processes compete for one key", Processes: 2, Callers: []int{1}, GoOnly: true, Overhead: true},
	{Name: FreshKeys, Title: "Keys that never repeat", Processes: 1, Callers: []int{1}, GoOnly: true, Overhead: true},
}

// Interfaces returns those that take turns in a workload.
func (c Comparison) Interfaces(w Workload) []Interface {
	switch {
	case w.GoOnly && c.Cached.Language() != "Go":
		return nil
	case w.Overhead:
		return []Interface{c.Cached, c.Uncached}
	case w.Name == VisitedKey: // a visitor makes no difference to uncached locks
		return []Interface{c.Cached, c.Redis}
	}
	return []Interface{c.Cached, c.Uncached, c.Redis}
}
