package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/test/regions"
)

const (
	drillNodes = 3 // in each region
	roundTrip  = 80 * time.Millisecond
	drillRow   = "%-26s %9s %12s  %s\n"
)

// DrillConfig configures a drill. Of Config, it uses the binaries, the directories, Seed and Out.
type DrillConfig struct {
	Config
	// FailpointBinary is a server that was built with the failpoints tag.
	FailpointBinary string
	// Locks, if positive, measures the recovery targets with this many held locks.
	Locks int
	// LockTTL is the TTL of the sessions that hold them. Above 30s, a recovery turns them into tombstones.
	LockTTL time.Duration
	// Window is the length of each throughput and latency measurement.
	Window time.Duration
}

type drill struct {
	DrillConfig
	fenced  register // as the last cluster left it
	summary []string
	missed  []error // targets
}

var (
	// localRunbooks run in this order on one cluster, whose clients are never restarted.
	localRunbooks = []fault{
		{name: "node replacement", inject: restoreBesideQuorum},
		{name: "restore from a backup", newEpoch: true, inject: restoreBackup},
		{name: "the same backup again", newEpoch: true, inject: restoreAgain},
		{name: "point-in-time restore", newEpoch: true, inject: restoreToTime},
		{name: "lost majority", newEpoch: true, inject: loseMajorityUnderSupervisor},
	}
	archiveRunbook   = fault{name: "restore from the archive", newEpoch: true, inject: restoreArchive}
	promotionRunbook = fault{name: "standby promotion, 80 ms", newEpoch: true, inject: loseRegion}
)

// Drill runs the recovery runbooks against secured clusters under load, and writes the recovery time and the
// data lost to config.Out. It returns an error if a step or a check fails, or a measured target is missed.
func Drill(ctx context.Context, config DrillConfig) (err error) {
	d := &drill{DrillConfig: config}
	if d.Dir, err = os.MkdirTemp(config.Dir, "holdfast-drill"); err != nil {
		return err
	}
	type stage struct {
		name string
		run  func(context.Context, *round) error
	}
	stages := []stage{{"local", d.rehearseLocal}, {"entry", d.rehearseBadEntry}, {"regions", d.rehearsePromotion}, {"control", d.control}, {"routine", d.rehearseRoutine}}
	if d.Locks > 0 {
		stages = []stage{{"local", d.measureBackups}, {"regions", d.measurePromotion}}
	}
	fmt.Fprintf(d.Out, drillRow, "runbook", "3 voters", "first grant", "acknowledged commands lost")
	for _, s := range stages {
		const reason = "a drill needs no privileges"
		tb := &testbed{dir: filepath.Join(d.Dir, s.name), unsupported: map[capability]string{capNetwork: reason, capDisks: reason}}
		r := newRound(d.Config, tb, d.Seed)
		r.archiving = true
		err = s.run(ctx, r)
		r.stop()
		if err = errors.Join(err, r.err(), ctx.Err()); err != nil {
			err = fmt.Errorf("%w\ndata and logs are in %s", err, tb.dir)
			break
		}
	}
	fmt.Fprintln(d.Out)
	for _, line := range d.summary {
		fmt.Fprintln(d.Out, line)
	}
	if err != nil {
		return err
	}
	return errors.Join(append(d.missed, os.RemoveAll(d.Dir))...)
}

func (d *drill) notef(format string, args ...any) {
	d.summary = append(d.summary, fmt.Sprintf(format, args...))
}

func (d *drill) rehearseLocal(ctx context.Context, r *round) error {
	if err := r.startCluster(ctx, drillNodes); err != nil {
		return err
	}
	d.notef("The time to the first grant includes a grace period of %v.", r.grace)
	return d.rehearse(ctx, r, "one region", localRunbooks...)
}

func (d *drill) rehearsePromotion(ctx context.Context, r *round) error {
	if err := r.startPrimary(ctx); err != nil {
		return err
	}
	if err := r.startStandbys(ctx); err != nil {
		return err
	}
	return d.rehearse(ctx, r, "two regions", fault{name: promotionRunbook.name, newEpoch: true, inject: loseRegionCarelessly})
}

// rehearse runs runbooks under load, and then applies all the checks of a chaos round.
func (d *drill) rehearse(ctx context.Context, r *round, title string, runbooks ...fault) error {
	if err := r.startClients(); err != nil {
		return err
	}
	for _, f := range runbooks {
		if _, err := d.runRunbook(r, f); err != nil || ctx.Err() != nil {
			return err
		}
	}
	if err := r.work(); err != nil {
		return err
	}
	v, _ := r.finish()
	fenced, unfenced := r.registers.state()
	d.fenced = fenced
	if !r.failed() {
		d.notef("%s: %d responses in %d epochs match the model; the fenced register lost %d of %d writes, the unfenced one %d; "+
			"mistakes refused: %d",
			title, v.summary.Completed, len(r.epochs), fenced.lost, fenced.writes, unfenced.lost, r.refusals)
	}
	return nil
}

// runRunbook causes a failure, repairs it and prints a row. It returns the time from the start of the repair
// until all nodes vote and locks are granted, without the grace period.
func (d *drill) runRunbook(r *round, f fault) (elapsed time.Duration, err error) {
	if err := r.work(); err != nil {
		return 0, err
	}
	r.logSchedule("%s", f.name)
	repair, err := f.inject(r)
	start := now()
	if err == nil {
		err = repair()
	}
	if err == nil {
		err = r.awaitHealthy()
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", f.name, err)
	}
	if !f.newEpoch { // the history check fails if a command is lost within an epoch
		elapsed = now() - start
		first, err := r.awaitIncrements(1, start)
		if err == nil {
			fmt.Fprintf(d.Out, drillRow, f.name, seconds(elapsed), seconds(first.Granted-start), "0")
		}
		return elapsed, err
	}
	e := r.epoch()
	commands, period := r.dataLost()
	fmt.Fprintf(d.Out, drillRow, f.name, seconds(e.healthy-start), seconds(e.firstGrant-start),
		fmt.Sprintf("%d, from the last %s", commands, seconds(period)))
	return max(e.healthy, e.firstGrant-r.grace) - start, nil
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

// control answers the loss of the last cluster by starting an empty one, whose tokens must be higher (HF-6.2).
// It then shows that the fencing check can fail, with the token of a cluster whose clock was an hour ahead.
func (d *drill) control(ctx context.Context, r *round) error {
	if err := r.startCluster(ctx, 1); err != nil {
		return err
	}
	r.registers.fenced = d.fenced
	first, err := r.withStaleHolder(now(), r.startClients)
	if err != nil {
		return err
	}
	r.registers.mu.Lock()
	r.registers.fenced.access(first.Token+time.Hour.Microseconds(), 0, false)
	r.registers.mu.Unlock()
	_, err = r.withStaleHolder(now(), func() error { return nil })
	if !errors.Is(err, errNotFenced) {
		return errors.Join(errors.New("the fencing check did not detect a token that is lower than an earlier one"), err)
	}
	d.notef("control: an empty cluster fences the old holders. If their clock was an hour ahead, the check fails as it should:\n  %v", err)
	return nil
}

// startPrimary is like startCluster, but also prepares standbys in a second region.
func (r *round) startPrimary(ctx context.Context) (err error) {
	if err := os.MkdirAll(r.backupStore(), 0o700); err != nil {
		return err
	}
	var setup devcluster.Config
	if err := r.setUpSecurity(&setup); err != nil {
		return err
	}
	r.regions, err = regions.New(regions.Config{
		Binary: r.config.Binary, Dir: r.testbed.dir, Voters: drillNodes, Standbys: drillNodes, RoundTrip: roundTrip,
		NodeArgs: func(string) []string { return slices.Concat(setup.ServerArgs, r.nodeArgs(drillNodes, 0)) },
	})
	if err != nil {
		return err
	}
	for _, n := range slices.Concat(r.regions.Primary.Nodes, r.regions.Standby.Nodes) {
		n.PeerAddr = r.regions.PeerAddr(n) // healthy looks for the advertised address
	}
	r.cluster, r.endpoints = r.regions.Primary, r.regions.Endpoints()
	return r.startNodes(ctx, "127.0.0.1")
}

// startStandbys returns once every standby knows the others and has the held locks.
func (r *round) startStandbys(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if err := r.regions.StartStandbys(ctx); err != nil {
		return err
	}
	for _, n := range r.regions.Standby.Nodes {
		if !waitFor(recoveryTimeout, func() bool {
			s, _ := r.status(n)
			return len(s.GetMembers()) == 2*drillNodes && s.GetGrants() >= uint64(r.heldLocks)
		}) {
			return fmt.Errorf("%s did not catch up:\n%s", n.Name, n.LogTail())
		}
	}
	return nil
}
