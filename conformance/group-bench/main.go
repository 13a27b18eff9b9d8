// Command group-bench measures how soon a partition group of Go members balances after a join and after
// a clean departure, and how many requests it sends at rest (HF-11.43). Each member has its own client,
// and the cluster has three nodes. Run it with `make bench-group`.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
)

type config struct {
	partitions, members, rounds int
	rest                        time.Duration
}

func main() {
	var c config
	flag.IntVar(&c.partitions, "partitions", 1024, "number of partitions")
	flag.IntVar(&c.members, "members", 32, "number of members")
	flag.IntVar(&c.rounds, "rounds", 10, "number of departures and of joins")
	flag.DurationVar(&c.rest, "rest", 30*time.Second, "how long to count requests at rest")
	flag.Parse()
	if err := run(c); err != nil {
		fmt.Fprintln(os.Stderr, "group-bench:", err)
		os.Exit(1)
	}
}

func run(c config) error {
	if c.members < 2 || c.partitions < c.members || c.rounds < 1 || c.rest <= 0 {
		return fmt.Errorf("%+v: needs at least 2 members, a partition for each, 1 round and a positive rest", c)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cluster, err := servers.Start(ctx, "bin/holdfast", 3)
	if err != nil {
		return err
	}
	defer cluster.Stop()
	g := newGroup(ctx, slices.Sorted(maps.Values(cluster.URLs())), c.partitions)
	defer g.close()

	start, err := g.measure(func() error { return g.join(c.members) })
	if err != nil {
		return err
	}
	var departures, joins []rebalance
	for range c.rounds {
		departure, err := g.measure(g.leave)
		if err != nil {
			return err
		}
		join, err := g.measure(func() error { return g.join(1) })
		if err != nil {
			return err
		}
		departures, joins = append(departures, departure), append(joins, join)
	}
	fmt.Printf("%d partitions, %d members, %d rounds\n\n", c.partitions, c.members, c.rounds)
	fmt.Print("| change | median time to balance | maximum | most functions started |\n|---|---|---|---|\n")
	printRow("all members start", []rebalance{start})
	printRow("clean departure", departures)
	printRow("join", joins)
	if err := printRequests(ctx, cluster, c.rest); err != nil {
		return err
	}
	return context.Cause(g.ctx)
}

func printRow(change string, samples []rebalance) {
	var times []time.Duration
	starts := 0
	for _, s := range samples {
		times, starts = append(times, s.took.Round(time.Millisecond)), max(starts, s.starts)
	}
	slices.Sort(times)
	fmt.Printf("| %s | %v | %v | %d |\n", change, times[len(times)/2], slices.Max(times), starts)
}

// printRequests prints the rate of each method over a window, as the nodes count it.
func printRequests(ctx context.Context, cluster *servers.Cluster, window time.Duration) error {
	before, err := countRequests(ctx, cluster)
	if err != nil {
		return err
	}
	select {
	case <-time.After(window):
	case <-ctx.Done():
	}
	after, err := countRequests(ctx, cluster)
	if err != nil {
		return err
	}
	fmt.Printf("\n| method | requests a second at rest, from all members, over %v |\n|---|---|\n", window)
	total := 0.0
	for _, method := range slices.Sorted(maps.Keys(after)) {
		if rate := (after[method] - before[method]) / window.Seconds(); rate > 0 {
			fmt.Printf("| %s | %.2f |\n", method, rate)
			total += rate
		}
	}
	fmt.Printf("| all | %.2f |\n", total)
	return nil
}

var requestCounter = regexp.MustCompile(`(?m)^holdfast_requests_total\{.*method="([^"]+)".*\} (\S+)$`)

// countRequests returns the number of completed client requests by method, summed over the nodes.
func countRequests(ctx context.Context, cluster *servers.Cluster) (map[string]float64, error) {
	counts := map[string]float64{}
	for _, n := range cluster.Nodes {
		text, err := readMetrics(ctx, n)
		if err != nil {
			return nil, err
		}
		samples := requestCounter.FindAllStringSubmatch(text, -1)
		if len(samples) == 0 {
			return nil, fmt.Errorf("the metrics of %s have no holdfast_requests_total", n.Name)
		}
		for _, sample := range samples {
			count, err := strconv.ParseFloat(sample[2], 64)
			if err != nil {
				return nil, err
			}
			counts[sample[1]] += count
		}
	}
	return counts, nil
}

func readMetrics(ctx context.Context, n *servers.Node) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.AdminURL+"/metrics", nil)
	if err != nil {
		return "", err
	}
	resp, err := n.Client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}
