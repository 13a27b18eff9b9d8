package cost

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	sizingWarmUp = 5 * time.Second
	sizingWindow = 15 * time.Second
)

// A workload either runs at a fixed rate, in operations per second, or holds a number of locks.
type workload struct{ clients, rate, locks int }

// BenchmarkSizing reports the resources that three secured, encrypted nodes use under each workload.
// It prints a table row for each, on which the estimates in docs/guides/sizing.md are based.
func BenchmarkSizing(b *testing.B) {
	var rows []string
	for _, w := range []workload{
		{clients: 1, locks: 1},
		{clients: 10, rate: 100},
		{clients: 10, rate: 1_000},
		{clients: 10, rate: 5_000},
		{clients: 10, rate: 30_000},
		{clients: 10, locks: 100_000},
		{clients: 10, locks: 1_000_000},
	} {
		b.Run(fmt.Sprintf("clients=%d,rate=%d,locks=%d", w.clients, w.rate, w.locks), func(b *testing.B) {
			for b.Loop() {
				rows = append(rows, w.measure(b))
			}
		})
	}
	fmt.Println(strings.Join(rows, "\n"))
}

func (w workload) measure(b *testing.B) string {
	cluster, env := setup{policy: rolePolicy, encrypted: true}.start(b, b.TempDir())
	defer cluster.Stop(b.Context())

	args := []string{"bench", "--rate", strconv.Itoa(w.rate)}
	if w.locks > 0 {
		args = []string{"bench", "hold", "--locks", strconv.Itoa(w.locks), "--at-end", "abandon", "--ttl", "2m"}
	}
	// The load runs until it is interrupted, so that its connections are still open for the second sample.
	load := exec.CommandContext(b.Context(), binary, append(args, "--prefix", "bench/run", "--output", "json",
		"--outstanding", "1024", "--clients", strconv.Itoa(w.clients), "--duration", "10m")...)
	load.Env, load.Stderr = env, os.Stderr
	stdout, err := load.StdoutPipe()
	check(b, err)
	check(b, load.Start())
	output := json.NewDecoder(stdout)
	if w.locks > 0 {
		check(b, output.Decode(&struct{}{})) // printed once all locks are held
	}

	time.Sleep(sizingWarmUp)
	before := sampleUsage(b, cluster)
	time.Sleep(sizingWindow)
	after := sampleUsage(b, cluster)
	check(b, load.Process.Signal(os.Interrupt))

	var result struct {
		Rate       float64 `json:"operations_per_second"`
		FirstError string  `json:"first_error"`
	}
	check(b, output.Decode(&result))
	check(b, load.Wait())
	if result.FirstError != "" || result.Rate < 0.95*float64(w.rate) {
		b.Fatalf("got %.0f operations per second and error %q, want %d and no error", result.Rate, result.FirstError, w.rate)
	}
	return w.row(before, after)
}

// row formats CPU time per node, memory and disk use of the largest node, and the cluster's traffic.
func (w workload) row(before, after []usage) string {
	seconds := after[0].at.Sub(before[0].at).Seconds()
	var cores []float64
	var rss, used, written, syncs, peer, client float64
	for i, end := range after {
		t := end.trafficSince(before[i])
		cores = append(cores, (end.cpuSeconds-before[i].cpuSeconds)/seconds)
		rss, used = max(rss, end.peakRSS), max(used, end.diskUsed)
		written, syncs = max(written, end.written-before[i].written-t.payload), max(syncs, end.syncs-before[i].syncs)
		peer, client = peer+t.peer, client+t.client
	}
	slices.Sort(cores) // the leader is the busiest
	name, perOperation := fmt.Sprintf("%d held", w.locks), ""
	if w.rate > 0 {
		name, perOperation = fmt.Sprintf("%d ops/s", w.rate), fmt.Sprintf("%.0f", cores[2]*1e6/float64(w.rate))
	}
	return fmt.Sprintf("| %s | %d | %.2f / %.2f | %s | %.0f | %.0f | %.0f | %.0f | %.0f / %.0f |", name, w.clients,
		cores[2], cores[1], perOperation, rss/(1<<20), used/(1<<20), syncs/seconds, written/seconds/1e3, peer/seconds/1e3, client/seconds/1e3)
}
