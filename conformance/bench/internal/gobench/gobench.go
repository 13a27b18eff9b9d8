// Package gobench runs the Go benchmarks of another module and parses their output.
package gobench

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// Results maps a benchmark name (without the "Benchmark" prefix) and a unit to one value per round.
type Results map[string]map[string][]float64

// Build compiles a package's test binary up front, so that compilation does not affect timing.
func Build(ctx context.Context, module, pkg, binary string) error {
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-o", binary, pkg)
	cmd.Dir, cmd.Env = module, append(os.Environ(), "GOWORK=")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the benchmarks of %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// Run runs the matching benchmarks in dir with a fixed iteration count. Every round runs all of
// them, which spreads machine noise evenly. pattern omits the "Benchmark" prefix, and each of its
// slash-separated elements must match a whole name.
func Run(ctx context.Context, dir, binary, pattern string, iterations, rounds int) (Results, error) {
	anchored := "^Benchmark" + strings.ReplaceAll(pattern, "/", "$/^") + "$"
	r := Results{}
	for range rounds {
		cmd := exec.CommandContext(ctx, binary, "-test.run=^$", "-test.bench="+anchored, "-test.benchmem",
			"-test.benchtime="+strconv.Itoa(iterations)+"x")
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("benchmark %s: %w\n%s", pattern, err, out)
		}
		r.parse(out)
	}
	if len(r) == 0 {
		return nil, fmt.Errorf("no benchmark matches %s", pattern)
	}
	return r, nil
}

var gomaxprocsSuffix = regexp.MustCompile(`-\d+$`)

// parse adds the values from lines such as "BenchmarkApply/held=0-2 1000 950 ns/op 0 B/op".
func (r Results) parse(out []byte) {
	for lines := bufio.NewScanner(bytes.NewReader(out)); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 || !strings.HasPrefix(fields[0], "Benchmark") {
			continue
		}
		name := gomaxprocsSuffix.ReplaceAllString(strings.TrimPrefix(fields[0], "Benchmark"), "")
		if r[name] == nil {
			r[name] = map[string][]float64{}
		}
		for i := 2; i+1 < len(fields); i += 2 {
			if v, err := strconv.ParseFloat(fields[i], 64); err == nil {
				r[name][fields[i+1]] = append(r[name][fields[i+1]], v)
			}
		}
	}
}

// Get returns the median over all rounds.
func (r Results) Get(name, unit string) (float64, error) {
	values := r[name][unit]
	if len(values) == 0 {
		return 0, fmt.Errorf("benchmark %s did not report %s", name, unit)
	}
	return results.Median(values...), nil
}
