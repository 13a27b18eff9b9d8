package suite

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// A worker is a program with one client for HOLDFAST_ENDPOINTS. For each input line "CALLERS MILLISECONDS",
// it runs a closed loop and prints the number of operations. It exits if an operation fails.
type worker struct {
	language string
	command  string
	warmUp   time.Duration // allows for JIT compilation
}

var workers = []worker{
	{"Java", "java -cp conformance/drivers/java/target/lib/* conformance/bench/Bench.java", 20 * time.Second},
	{"TypeScript", "node sdk-ts/scripts/bench.js", 4 * time.Second},
	{"Python", "sdk-python/.venv/bin/python sdk-python/bench.py", time.Second},
}

var sdkCallers = []int{256, 1}

// sdks measures one client of each SDK with X callers.
func (s *Suite) sdks(ctx context.Context) error {
	return s.openAndSecured(ctx, 1, func(series string, h *system.Holdfast) error {
		suffix := strings.TrimPrefix(series, results.Holdfast)
		if err := s.measureSDK("Go"+suffix, func(callers int, window time.Duration) (results.Values, error) {
			return s.measure(ctx, workload{clients: 1, callers: callers, window: window}, h)
		}); err != nil {
			return err
		}
		for _, w := range workers {
			if err := s.runWorker(ctx, w.language+suffix, w, h); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Suite) measureSDK(series string, sample func(callers int, window time.Duration) (results.Values, error)) error {
	return alternate(s.Rounds, sdkCallers, func(callers int) error {
		values, err := sample(callers, s.Window/2)
		if err == nil {
			s.record(series, callers, values)
		}
		return err
	})
}

func (s *Suite) runWorker(ctx context.Context, series string, w worker, h *system.Holdfast) error {
	args := strings.Fields(w.command)
	p, err := proc.Start(proc.Command{Name: series, Path: args[0], Args: args[1:], Env: h.ClientEnv(), Pipes: true,
		LogFile: filepath.Join(s.Dir, series+".log")})
	if err != nil {
		return err
	}
	defer p.Kill()
	sample := func(callers int, window time.Duration) (results.Values, error) {
		ctx, cancel := context.WithTimeout(ctx, window+stepTimeout)
		defer cancel()
		stop := context.AfterFunc(ctx, p.Kill)
		defer stop()
		before, errBefore := p.CPU()
		start := time.Now()
		fmt.Fprintln(p.Stdin, callers, window.Milliseconds())
		var operations int
		if _, err := fmt.Fscanln(p.Stdout, &operations); err != nil || operations == 0 {
			p.Kill()
			return nil, fmt.Errorf("no operations were reported: %s", p.ExitSummary())
		}
		elapsed := time.Since(start)
		after, errAfter := p.CPU()
		return results.Values{
			results.Throughput: float64(operations) / elapsed.Seconds(),
			results.ClientCPU:  microsPer(after-before, operations),
		}, errors.Join(errBefore, errAfter)
	}
	for _, callers := range sdkCallers {
		if _, err := sample(callers, sized(s, w.warmUp, s.Window)/2); err != nil {
			return err
		}
	}
	return s.measureSDK(series, sample)
}
