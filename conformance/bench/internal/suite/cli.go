package suite

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// againstBinary is built by `make bench AGAINST=REVISION`.
const againstBinary = ".bin/holdfast-against"

// cliReport is part of the output of `holdfast bench`.
type cliReport struct {
	Throughput       float64 `json:"operations_per_second"`
	Acquire, Release struct {
		P50 float64 `json:"p50_us"`
		P95 float64 `json:"p95_us"`
		P99 float64 `json:"p99_us"`
	}
	Errors     map[string]float64
	FirstError string `json:"first_error"`
	Unfinished float64
	Checks     struct{ Grants, Lost float64 }
}

// runCLI runs `holdfast bench`, which fails if locks overlap or a fencing token falls.
func runCLI(ctx context.Context, binary string, env []string, window time.Duration, args string) (results.Values, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*window+stepTimeout)
	defer cancel()
	args = fmt.Sprintf("bench %s --duration %s --warm-up %s --output json", args, window, window/4)
	out, err := system.Output(ctx, env, binary, strings.Fields(args)...)
	if err != nil {
		return nil, err
	}
	var r cliReport
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); { // An event may precede the report.
		if err := decoder.Decode(&r); err != nil {
			return nil, err
		}
	}
	if r.Throughput == 0 {
		return nil, fmt.Errorf("no operation completed in holdfast %s", args)
	}
	values := results.Values{
		results.Throughput: r.Throughput, results.Checked: r.Checks.Grants,
		results.AcquireP50: r.Acquire.P50 / 1000, results.AcquireP95: r.Acquire.P95 / 1000,
		results.AcquireP99: r.Acquire.P99 / 1000, results.ReleaseP99: r.Release.P99 / 1000,
	}
	failed := r.Unfinished + r.Checks.Lost
	for _, count := range r.Errors {
		failed += count
	}
	if failed > 0 {
		values[results.Failed] = failed
		log.Printf("%.0f operations failed: %s", failed, r.FirstError)
	}
	return values, nil
}

// latency offers X operations per second in an open loop.
func (s *Suite) latency(ctx context.Context) error {
	return s.openAndSecured(ctx, s.Rounds, func(series string, h *system.Holdfast) error {
		for _, rate := range sized(s, []int{200, 1000, 5000, 20_000, 50_000, 100_000}, []int{200, 5000}) {
			args := fmt.Sprintf("--clients %d --rate %d --prefix %srun", results.SaturationClients, rate, system.Prefix)
			values, err := runCLI(ctx, system.HoldfastBinary, h.ClientEnv(), s.Window, args)
			if err != nil {
				return err
			}
			s.record(series, rate, values)
		}
		return nil
	})
}

// sessions measures X clients that each use a lock every 20 s, and then X clients that never pause. Ten of
// them share a connection pool, to stay within 20,000 open files.
func (s *Suite) sessions(ctx context.Context) error {
	clients := sized(s, 10_000, 100)
	rates := map[string]int{results.Paced: clients / 10}
	return alternate(1, []string{results.Paced, results.Unpaced}, func(series string) error {
		h := &system.Holdfast{}
		return s.with(ctx, h, func() error {
			args := fmt.Sprintf("sessions --clients %d --connections %d --outstanding 1 --rate %d --ttl 2m", clients, clients/10, rates[series])
			values, err := runCLI(ctx, system.HoldfastBinary, h.ClientEnv(), 10*s.Window, args)
			if err == nil {
				s.record(series, clients, values)
			}
			return err
		})
	})
}

// revision compares this build with another one at X callers in total, and at results.PacedRate. Each build uses its own
// `holdfast dev` and `holdfast bench`, so their protocols and flags need not be compatible.
func (s *Suite) revision(ctx context.Context) error {
	if s.Against == "" {
		return errors.New("no revision to compare with (hint: set AGAINST=REVISION)")
	}
	series := map[string]string{system.HoldfastBinary: results.Holdfast, againstBinary: s.Against}
	return alternate(2*s.Rounds-1, []string{system.HoldfastBinary, againstBinary}, func(binary string) error {
		return s.inTempDir(func(dir string) error { return s.measureBuild(ctx, series[binary], binary, dir) })
	})
}

func (s *Suite) measureBuild(ctx context.Context, series, binary, dir string) error {
	const portStep = 100 // between the nodes of `holdfast dev`
	port, err := proc.FreePorts(3 * portStep)
	if err != nil {
		return err
	}
	dev, err := proc.Start(proc.Command{Name: binary, Path: binary, Pipes: true, LogFile: filepath.Join(dir, "dev.log"),
		Args: []string{"dev", "--nodes", "3", "--dir", filepath.Join(dir, "data"), "--client-port", fmt.Sprint(port)}})
	if err != nil {
		return err
	}
	defer dev.Stop(15 * time.Second)
	if !bufio.NewScanner(dev.Stdout).Scan() { // The first line announces that the cluster is ready.
		return errors.New(dev.ExitSummary())
	}
	endpoints := fmt.Sprintf(" --endpoints %s,%s,%s", proc.Address(port), proc.Address(port+portStep), proc.Address(port+2*portStep))
	for _, point := range []struct {
		x      int
		args   string
		window time.Duration
	}{
		{1, "--clients 1 --outstanding 1", s.Window},
		{results.PacedRate, fmt.Sprintf("--clients %d --rate %d", results.SaturationClients, results.PacedRate), s.Window},
		{results.ManyClients, fmt.Sprintf("--clients %d --outstanding 1", results.ManyClients), s.Window},
		{results.Saturation, fmt.Sprintf("--clients %d --outstanding %d", results.SaturationClients, results.SaturationCallers), s.saturatingLoad().window},
	} {
		values, err := runCLI(ctx, binary, nil, point.window, point.args+endpoints)
		if err != nil {
			return err
		}
		s.record(series, point.x, values)
	}
	return nil
}
