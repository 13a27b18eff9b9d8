package stats

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

var distinctNames = flag.Int("names", 1_000_000, "number of distinct lock names in BenchmarkMemory")

// compare measures fresh three-node clusters with statistics and history off and on. Each iteration
// uses the opposite order to the previous one.
func compare(b *testing.B, measure func(*devcluster.Cluster) float64) (off, on []float64) {
	results, order := map[bool][]float64{}, []bool{false, true}
	run := func(enabled bool) float64 {
		cluster := startCluster(b, 3, fmt.Sprint("--stats-enabled=", enabled), fmt.Sprint("--history-enabled=", enabled))
		defer cluster.Stop(b.Context())
		return measure(cluster)
	}
	for b.Loop() {
		for _, enabled := range order {
			results[enabled] = append(results[enabled], run(enabled))
		}
		slices.Reverse(order)
	}
	return results[false], results[true]
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// BenchmarkThroughput saturates the cluster with 4 clients of 1,024 callers each.
func BenchmarkThroughput(b *testing.B) {
	off, on := compare(b, func(cluster *devcluster.Cluster) float64 {
		var stderr strings.Builder
		cmd := exec.CommandContext(b.Context(), binary, "bench", "--clients", "4", "--outstanding", "1024",
			"--warm-up", "1s", "--duration", "5s", "--output", "json")
		cmd.Env, cmd.Stderr = []string{"HOLDFAST_ENDPOINTS=" + strings.Join(cluster.Endpoints(), ",")}, &stderr
		out, err := cmd.Output()
		if err != nil {
			b.Fatalf("holdfast bench: %v\n%s", err, &stderr)
		}
		var report struct {
			Rate       float64 `json:"operations_per_second"`
			FirstError string  `json:"first_error"`
		}
		check(b, json.Unmarshal(out, &report))
		if report.FirstError != "" {
			b.Fatal(report.FirstError)
		}
		return report.Rate
	})
	fmt.Printf("4x1024: off %.0f ops/s, on %.0f ops/s, cost %.1f%% (target: at most 10%%); rounds off %.0f, on %.0f\n",
		median(off), median(on), 100*(1-median(on)/median(off)), off, on)
}

// BenchmarkMemory acquires and releases each name once, and reports the peak RSS of the largest node.
func BenchmarkMemory(b *testing.B) {
	off, on := compare(b, func(cluster *devcluster.Cluster) (peakMiB float64) {
		useDistinctNames(b, cluster)
		for _, node := range cluster.Nodes {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", node.PID()))
			check(b, err)
			peakMiB = max(peakMiB, numberAfter(b, status, "VmHWM:")/1024)
		}
		return peakMiB
	})
	fmt.Printf("%d names: off %.0f MiB, on %.0f MiB, cost %.0f MiB per node (target: at most 64); rounds off %.0f, on %.0f\n",
		*distinctNames, median(off), median(on), median(on)-median(off), off, on)
}

func useDistinctNames(b *testing.B, cluster *devcluster.Cluster) {
	const clients, workers = 4, 4096
	var all []*holdfast.Client
	for range clients {
		all = append(all, newClient(b, cluster))
	}
	done := make(chan error, workers)
	for worker := range workers {
		go func() {
			var err error
			for i := worker; i < *distinctNames && err == nil; i += workers {
				lock := all[worker%clients].Lock(fmt.Sprintf("tenant-%d/order-%d", i%100, i))
				err = lock.Do(b.Context(), func(context.Context, *holdfast.Handle) error { return nil })
			}
			done <- err
		}()
	}
	for range workers {
		check(b, <-done)
	}
	for _, client := range all {
		check(b, client.Close(b.Context(), holdfast.ReleaseLocks()))
	}
}
