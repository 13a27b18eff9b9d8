package bench

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/dev/loadgen"
)

// printBench prints a report as text or JSON.
func printBench(env *cmdutil.Env, r *loadgen.Report) error {
	w := env.Stdout
	if env.Format == output.JSON {
		return env.PrintJSON(r)
	}
	if r.Interrupted {
		fmt.Fprintf(w, "interrupted after %.1f s\n", r.Seconds)
	}
	if err := printBenchLoad(w, r); err != nil {
		return err
	}
	printBenchScenario(w, r)
	for _, reason := range r.SaturationReasons {
		fmt.Fprintf(w, "saturated: %s\n", reason)
	}
	printBenchErrors(w, r)
	if r.Checks.Grants > 0 {
		fmt.Fprintf(w, "checked: %s\n", formatBenchChecks(r.Checks))
	}
	if r.Operations > 0 {
		fmt.Fprintf(w, "load generator CPU: %.1f us per operation\n", r.Generator.CPUPerOperation)
	}
	return nil
}

// printBenchLoad prints the throughput and the latency table.
func printBenchLoad(w io.Writer, r *loadgen.Report) error {
	if r.Operations == 0 {
		return nil
	}
	if r.Hold == nil {
		fmt.Fprintf(w, "%.0f operations/s (%d acquires and %d releases in %.1f s)\n", r.PerSecond,
			r.Acquire.Count, r.Release.Count, r.Seconds)
	}
	t := output.NewTable(w, "OPERATION", "COUNT", "MEAN", "P50", "P90", "P95", "P99", "P99.9", "MAX")
	row := func(name string, l *loadgen.Latency) {
		if l == nil || l.Count == 0 {
			return
		}
		t.Row(name, fmt.Sprint(l.Count), formatMicros(int64(l.Mean)), formatMicros(l.P50),
			formatMicros(l.P90), formatMicros(l.P95), formatMicros(l.P99), formatMicros(l.P999), formatMicros(l.Max))
	}
	row("acquire", r.Acquire)
	row("release", r.Release)
	row("(start delay)", r.StartDelay)
	return t.Flush()
}

// printBenchScenario prints the scenario-specific results.
func printBenchScenario(w io.Writer, r *loadgen.Report) {
	if h := r.Hot; h != nil {
		fmt.Fprintf(w, "%.0f handoffs/s\n", h.PerSecond)
	}
	if s := r.Sessions; s != nil {
		fmt.Fprintf(w, "opened %d sessions in %.1f s, %d lost\n", r.Clients, s.OpenSeconds, s.Lost)
	}
	if h := r.Hold; h != nil {
		fmt.Fprintf(w, "acquired %d locks in %.1f s, held for %.1f s, %d lost\n", r.Checks.Grants,
			h.FillSeconds, h.HeldSeconds, h.Lost)
		if h.AtEnd == loadgen.EndAbandon {
			fmt.Fprintln(w, "locks left to expire")
		} else {
			fmt.Fprintf(w, "released in %.1f s\n", h.EndSeconds)
		}
	}
	if f := r.Failover; f != nil {
		fmt.Fprintf(w, "%d gaps of at least 50 ms, longest %.0f ms\n", len(f.Gaps), f.LongestGap)
	}
}

// printBenchErrors summarizes failed operations, one line per error reason.
func printBenchErrors(w io.Writer, r *loadgen.Report) {
	for _, reason := range slices.Sorted(maps.Keys(r.Errors)) {
		fmt.Fprintf(w, "failed: %d operations with %s\n", r.Errors[reason], reason)
	}
	if len(r.Errors) > 0 {
		fmt.Fprintf(w, "failed: first error: %s\n", output.Printable(r.FirstError))
	}
	if r.Unfinished > 0 {
		fmt.Fprintf(w, "failed: %d operations did not finish\n", r.Unfinished)
	}
}

func formatBenchChecks(c loadgen.Checks) string {
	parts := []string{fmt.Sprintf("%d grants", c.Grants)}
	if c.FIFONames > 0 {
		parts = append(parts, fmt.Sprintf("%d for FIFO order", c.FIFOGrants))
	}
	if c.FIFOGaps > 0 {
		parts = append(parts, fmt.Sprintf("%d gaps in the event stream", c.FIFOGaps))
	}
	if c.Lost > 0 {
		parts = append(parts, fmt.Sprintf("%d locks lost", c.Lost))
	}
	parts = append(parts, fmt.Sprintf("%d violations", c.Violations))
	return strings.Join(parts, ", ")
}
