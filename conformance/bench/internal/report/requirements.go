package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	met       = "Met"
	missed    = "**Missed**"
	projected = "Projected"
	tested    = "[Tested](../design/testing.md)"
)

// A judge returns a requirement's status and the evidence for it.
type judge func(results.Section) (status, evidence string)

var requirements = []struct {
	text, section string
	judge         judge
}{
	{"100,000 ops/s, open", "saturation", throughput(results.Holdfast)},
	{"100,000 ops/s, secured", "saturation", throughput(results.HoldfastSecured)},
	{"Acquire in under 10 ms (P99)", "latency", latency(results.AcquireP99, 10)},
	{"Acquire in under 5 ms (P95)", "latency", latency(results.AcquireP95, 5)},
	{"Release in under 5 ms (P99)", "latency", latency(results.ReleaseP99, 5)},
	{"1,000,000 held locks", "memory", heldLocks},
	{"10,000 clients, each locking every 20 s", "sessions", sessions(results.Paced)},
	{"10,000 clients that never pause", "sessions", sessions(results.Unpaced)},
	{"Failover in under 1 s, leader killed", "failover", failover(results.AfterKill)},
	{"Failover in under 1 s, leader silent", "failover", failover(results.AfterSilence)},
	{"99.99% availability", "failover", availability},
	{"Durability", "durability", durability},
	{"Horizontal scaling (0.85 N with N clusters)", "shards", scaling},
}

// Requirements returns the table of non-functional requirements.
func (p page) Requirements() string {
	var rows [][]string
	for _, r := range requirements {
		status, evidence := "Not measured", ""
		if p.Has(r.section) {
			status, evidence = r.judge(p.sections[r.section])
		}
		rows = append(rows, []string{r.text, status, evidence})
	}
	rows = append(rows, []string{"Regional scaling", projected, "Locking involves only a namespace's home cluster. No wide-area network was measured"})
	rows = append(rows,
		[]string{"Strong consistency, identical replicas, no split brain", tested, "`make chaos` and `make chaos-moves` inject crashes and partitions"},
		[]string{"Deadlock detection, fairness, lease expiry", tested, "`make model` compares the lock table with a reference model"})
	return table(rows, "Requirement", "Status", "Evidence")
}

func verdict(ok bool) string {
	if ok {
		return met
	}
	return missed
}

func failed(s results.Section, series string, x int) bool {
	return s.At(series, x, results.Failed).Max > 0
}

func throughput(series string) judge {
	return func(s results.Section) (string, string) {
		rate := s.At(series, results.Saturation, results.Throughput)
		return verdict(rate.Median >= 100_000 && !failed(s, series, results.Saturation)),
			fmt.Sprintf("%s from %d clients with %s callers each", withRange(rate), results.SaturationClients, exact(results.SaturationCallers))
	}
}

// latency finds the rate up to which a secured cluster keeps up and stays below the limit.
func latency(metric results.Metric, limitMillis float64) judge {
	const series, minAchieved = results.HoldfastSecured, 0.95
	return func(s results.Section) (string, string) {
		rates := s.Xs()
		describe := func(i int) string {
			return fmt.Sprintf("%s ms at %s ops/s", withRange(s.At(series, rates[i], metric)), exact(rates[i]))
		}
		firstMiss := slices.IndexFunc(rates, func(x int) bool {
			return !(s.At(series, x, metric).Median < limitMillis) || failed(s, series, x) ||
				s.At(series, x, results.Throughput).Median < minAchieved*float64(x)
		})
		switch firstMiss {
		case -1:
			return met, describe(len(rates)-1) + ", secured"
		case 0:
			return missed, describe(0) + ", secured"
		}
		return fmt.Sprintf("%s up to %s ops/s, %s at %s", met, exact(rates[firstMiss-1]), strings.ToLower(missed), exact(rates[firstMiss])),
			describe(firstMiss-1) + " and " + describe(firstMiss) + ", secured"
	}
}

func heldLocks(s results.Section) (string, string) {
	locks := slices.Max(s.Xs())
	rss := s.At(results.Holdfast, locks, results.PeakRSS).Median
	return verdict(locks >= 1_000_000 && rss > 0), fmt.Sprintf("%s locks took up to %s MiB per node, or [more under load](../guides/sizing.md)", exact(locks), number(rss))
}

func sessions(series string) judge {
	return func(s results.Section) (string, string) {
		clients := slices.Max(s.Xs())
		rate, failures := s.At(series, clients, results.Throughput).Median, "no"
		if failed(s, series, clients) {
			failures = exact(s.At(series, clients, results.Failed).Max)
		}
		return verdict(clients >= 10_000 && rate > 0 && !failed(s, series, clients)),
			fmt.Sprintf("%s ops/s, acquire P99 %s ms and %s failures, in one short sample without security or renewals",
				number(rate), number(s.At(series, clients, results.AcquireP99).Median), failures)
	}
}

// failover requires every trial to meet the limit.
func failover(fault results.Metric) judge {
	return func(s results.Section) (string, string) {
		outage := s.At(results.Holdfast, 0, fault)
		return verdict(outage.Max < 1000), fmt.Sprintf("Median %s ms, slowest trial %s ms, under light load", number(outage.Median), number(outage.Max))
	}
}

func availability(s results.Section) (string, string) {
	const yearlyBudgetMillis = 0.0001 * 365 * 24 * 3600 * 1000
	worst := max(s.At(results.Holdfast, 0, results.AfterKill).Max, s.At(results.Holdfast, 0, results.AfterSilence).Max)
	return projected, fmt.Sprintf("This allows 53 minutes of downtime a year, or %s such failovers. There is no production record", number(yearlyBudgetMillis/worst))
}

func durability(s results.Section) (string, string) {
	locks, surviving := float64(s.Samples[0].X), s.Samples[0].Values[results.Surviving]
	return verdict(surviving == locks),
		fmt.Sprintf("%s of %s locks survived killing all three nodes. This does not simulate a power loss", exact(surviving), exact(locks))
}

func scaling(s results.Section) (string, string) {
	rate := func(n int) float64 { return s.At(results.HoldfastSecured, n, results.Throughput).Median }
	two, three := rate(2)/rate(1), rate(3)/rate(1)
	return verdict(min(two/2, three/3) >= 0.85 && s.Total(results.Failed) == 0),
		fmt.Sprintf("%s× with two clusters and %s× with three. More are only projected", number(two), number(three))
}
