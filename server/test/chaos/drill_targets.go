package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/loadgen"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

// The targets, which do not count the grace period.
const (
	maxPromotionSeconds  = 30
	maxRestoreSeconds    = 120
	maxArchiveLagSeconds = 5
	maxBackupSlowdown    = 2 // of the P95 latency at a quarter of peak load
)

const (
	locksPerSession = 10_000
	latencyPairs    = 3                   // measurements without and with a running backup
	benchNamespace  = "--namespace=bench" // is not audited, unlike the clients' namespace
)

func (d *drill) target(name string, got, limit float64, unit string) {
	verdict := "met"
	if got > limit {
		verdict, d.missed = "MISSED", append(d.missed, fmt.Errorf("missed the target for %s", name))
	}
	d.notef("%-34s %7.2f %s, target %3.0f %s: %s", name, got, unit, limit, unit, verdict)
}

// useDefaults gives a round the server's default compaction and grace period. Its history is not checked,
// because the reference model is too slow for a large table.
func (r *round) useDefaults() { r.skipHistory, r.grace = true, recovery.DefaultGrace }

func (d *drill) measureBackups(ctx context.Context, r *round) error {
	r.useDefaults()
	if err := r.startCluster(ctx, drillNodes); err != nil {
		return err
	}
	return d.measureRunbook(ctx, r, archiveRunbook, maxRestoreSeconds, func(context.Context) error {
		if err := r.awaitArchive(); err != nil {
			return err
		}
		var lag time.Duration
		stop := repeat(func() error {
			s, _ := r.status(r.node(0)) // reports the leader's lag
			lag = max(lag, s.GetBackup().GetArchiveLag().AsDuration())
			time.Sleep(200 * time.Millisecond)
			return nil
		})
		if err := errors.Join(d.measureLatency(r), stop()); err != nil {
			return err
		}
		if lag == 0 {
			return errors.New("the cluster never reported its archive lag")
		}
		d.target("archive lag, up to peak load", lag.Seconds(), maxArchiveLagSeconds, "s")
		return nil
	})
}

func (d *drill) measurePromotion(ctx context.Context, r *round) error {
	r.useDefaults()
	if err := r.startPrimary(ctx); err != nil {
		return err
	}
	return d.measureRunbook(ctx, r, promotionRunbook, maxPromotionSeconds, r.startStandbys)
}

// measureRunbook acquires the locks, calls prepare, and times the runbook under the clients' load.
func (d *drill) measureRunbook(ctx context.Context, r *round, f fault, limit float64, prepare func(context.Context) error) error {
	holding, killHolder := context.WithCancel(ctx)
	defer killHolder()
	if err := d.holdLocks(holding, r); err != nil {
		return err
	}
	if err := prepare(ctx); err != nil {
		return err
	}
	if s, err := r.status(r.node(0)); err == nil && s.GetGrants() < uint64(d.Locks) {
		return fmt.Errorf("only %d of %d locks are still held before the failure; their sessions have expired", s.GetGrants(), d.Locks)
	}
	if err := r.startClients(); err != nil {
		return err
	}
	inject := f.inject
	f.inject = func(r *round) (func() error, error) {
		defer killHolder() // it would compete with the nodes for CPU time while it reports each lock as lost
		return inject(r)
	}
	elapsed, err := d.runRunbook(r, f)
	if err == nil {
		d.target(f.name, elapsed.Seconds(), limit, "s")
		r.checkFencing()
	}
	return err
}

// holdLocks returns once a process holds d.Locks locks. The process is killed when ctx ends.
func (d *drill) holdLocks(ctx context.Context, r *round) error {
	cmd := r.command(ctx, "bench", "hold", benchNamespace, "--clients", fmt.Sprint(1+d.Locks/locksPerSession),
		"--locks", fmt.Sprint(d.Locks), "--ttl", d.LockTTL.String())
	stderr, exited := &tailBuffer{}, make(chan error, 1)
	cmd.Stderr = stderr
	go func() { exited <- cmd.Run() }()
	for timeout := time.After(commandTimeout); ; {
		select {
		case err := <-exited:
			return errors.Join(fmt.Errorf("holdfast bench hold exited: %s", stderr), err)
		case <-timeout:
			return fmt.Errorf("%d locks were not acquired within %v", d.Locks, commandTimeout)
		case <-time.After(500 * time.Millisecond):
		}
		if s, _ := r.status(r.node(0)); s.GetGrants() >= uint64(d.Locks) {
			r.heldLocks = d.Locks
			return nil
		}
	}
}

// measureLatency finds the peak load. At a quarter of it, it then alternates between measurements without a
// backup and measurements during which the leader saves one backup after another.
func (d *drill) measureLatency(r *round) error {
	peak, err := d.bench(r, "--outstanding=128")
	if err != nil {
		return err
	}
	d.notef("%d locks with a TTL of %v; grace period %v; peak load %.0f operations/s", d.Locks, d.LockTTL, r.grace, peak.PerSecond)
	rate, path := fmt.Sprintf("--rate=%g", peak.PerSecond/4), filepath.Join(r.testbed.dir, "locks.hfb")
	var ratios []float64
	for range latencyPairs {
		without, err := d.bench(r, rate)
		if err != nil {
			return err
		}
		leader, saved := r.node(r.pickNode(true)), 0
		stop := repeat(func() error {
			saved++
			return errors.Join(r.cli(nil, "backup", "save", path, "--endpoints", leader.ClientURL), os.Remove(path))
		})
		with, err := d.bench(r, rate)
		if err := errors.Join(err, stop()); err != nil {
			return err
		}
		before, during := float64(without.Acquire.P95)/1000, float64(with.Acquire.P95)/1000
		d.notef("acquire P95 at a quarter of that: %.1f ms, and %.1f ms during %d backups", before, during, saved)
		for _, reason := range without.SaturationReasons { // late starts are usual when the nodes share the CPUs
			d.notef("  without a backup, %s", reason)
		}
		if without.NotStarted > 0 || without.PerSecond < 0.95*without.TargetRate {
			d.missed = append(d.missed, fmt.Errorf("the P95 comparison is invalid, because its baseline was saturated: %v", without.SaturationReasons))
		}
		ratios = append(ratios, during/before)
	}
	slices.Sort(ratios)
	d.target("P95 during a backup, median", ratios[len(ratios)/2], maxBackupSlowdown, "x")
	return nil
}

func (d *drill) bench(r *round, load string) (report loadgen.Report, err error) {
	err = r.cli(&report, "bench", "uncontended", benchNamespace, "--clients=16", "--duration", d.Window.String(), load)
	if err == nil && (len(report.Errors) > 0 || report.Operations == 0 || report.Acquire == nil) {
		err = fmt.Errorf("the benchmark completed %d operations, with errors %v", report.Operations, report.Errors)
	}
	return report, err
}

// repeat calls step in the background until it fails or stop is called. stop returns its error.
func repeat(step func() error) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			err = step()
		}
		done <- err
	}()
	return func() error { cancel(); return <-done }
}
