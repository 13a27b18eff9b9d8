// Command failover-bench measures how soon each SDK and the CLI resume after the leader of a
// three-node cluster is stopped with SIGSTOP (HF-11.7). Run it with `make bench-failover`.
//
// Times count from the moment a surviving node reports the new leader. A node learns of a leader
// no later than from its first append, so the times include that leader's first commit.
package main

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
)

const (
	binary = "bin/holdfast"
	target = 1500 * time.Millisecond
)

// Workloads, which are the columns of the report.
const (
	waiter       = "waiter"
	watch        = "watch"
	activeCaller = "active caller"
	idleClient   = "idle client"
	newClient    = "new client"
)

// samples holds times to resume by client and workload.
type samples map[string]map[string][]time.Duration

func main() {
	sdks := flag.String("sdk", "go,java,python,ts", "SDKs to measure")
	rounds := flag.Int("rounds", 20, "number of failovers")
	flag.Parse()
	if err := run(strings.Split(*sdks, ","), *rounds); err != nil {
		fmt.Fprintln(os.Stderr, "failover-bench:", err)
		os.Exit(1)
	}
}

func run(sdks []string, rounds int) error {
	if rounds < 1 {
		return fmt.Errorf("rounds: %d, must be at least 1", rounds)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cluster, err := servers.Start(ctx, binary, 3)
	if err != nil {
		return err
	}
	defer cluster.Stop()
	drivers := map[string]*driver.Driver{}
	defer func() {
		for _, t := range drivers {
			t.Kill()
		}
	}()
	for _, sdk := range sdks {
		t, err := driver.Start(ctx, sdk, []string{"conformance/drivers/" + sdk + "/run"})
		if err != nil {
			return err
		}
		drivers[sdk] = t
	}
	results := samples{}
	var elections []time.Duration
	for i := range rounds {
		r := &round{namespace: fmt.Sprint("round", i), cluster: cluster, drivers: drivers}
		election, err := r.run(ctx, results)
		if err != nil {
			return fmt.Errorf("round %d: %w", i+1, err)
		}
		elections = append(elections, election)
	}
	fmt.Printf("%d failovers, median / max in ms. SIGSTOP to election: %s. Election to resumption:\n\n", rounds, summary(elections))
	if worst := results.print(); worst > target {
		return fmt.Errorf("the slowest client took %v, and the target is %v", worst.Round(time.Millisecond), target)
	}
	return nil
}

// print writes a Markdown table and returns the largest sample.
func (s samples) print() (worst time.Duration) {
	workloads := []string{waiter, watch, activeCaller, idleClient, newClient}
	fmt.Printf("| client | %s |\n|---|%s\n", strings.Join(workloads, " | "), strings.Repeat("---|", len(workloads)))
	for _, client := range slices.Sorted(maps.Keys(s)) {
		cells := make([]string, len(workloads))
		for i, workload := range workloads {
			if times := s[client][workload]; len(times) > 0 {
				cells[i], worst = summary(times), max(worst, slices.Max(times))
			}
		}
		fmt.Printf("| %s | %s |\n", client, strings.Join(cells, " | "))
	}
	return worst
}

func summary(times []time.Duration) string {
	slices.Sort(times)
	return fmt.Sprintf("%d / %d", times[len(times)/2].Milliseconds(), slices.Max(times).Milliseconds())
}
