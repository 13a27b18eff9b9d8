// Command mixed-run makes every flavor of every SDK contend at once while it kills leaders. It checks
// that a semaphore never exceeds its permits (HF-11.25), and that dining philosophers with declared
// claims are never deadlock victims (HF-11.28). The SDKs then form one partition group; see group.go.
// Run it from the repository root with `make mixed-run`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/checker"
	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

const (
	namespace      = "mixed"
	roundsPerPhase = 3 // that every worker completes before and after each kill
	phaseTimeout   = 2 * time.Minute
)

func main() {
	sdks := flag.String("sdk", "go,java,python,ts", "SDKs to run")
	kills := flag.Int("kills", 3, "number of leaders to kill under contention")
	groupOnly := flag.Bool("group-only", false, "skip the contention")
	flag.Parse()
	if err := run(strings.Split(*sdks, ","), *kills, *groupOnly); err != nil {
		fmt.Fprintln(os.Stderr, "mixed-run:", err)
		os.Exit(1)
	}
}

func run(sdks []string, kills int, groupOnly bool) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cluster, err := servers.Start(ctx, "bin/holdfast", 3)
	if err != nil {
		return err
	}
	defer cluster.Stop()
	var urls []string
	for _, n := range cluster.Nodes {
		urls = append(urls, n.URL)
	}
	history, err := checker.Follow(ctx, http.DefaultClient, urls, namespace)
	if err != nil {
		return err
	}
	defer history.Stop()
	var drivers []*driver.Driver
	defer func() {
		for _, d := range drivers {
			d.Kill()
		}
	}()
	// The group needs two more processes: one that is never disrupted, and one to kill.
	for _, sdk := range append(slices.Clone(sdks), sdks[0], sdks[0]) {
		d, err := driver.Start(ctx, sdk, []string{"conformance/drivers/" + sdk + "/run"})
		if err != nil {
			return err
		}
		drivers = append(drivers, d)
	}
	if !groupOnly {
		if err := contend(ctx, cluster, urls, drivers[:len(sdks)], kills); err != nil {
			return err
		}
	}
	g := &group{cluster: cluster, urls: urls, history: history}
	if err := g.run(ctx, drivers[:len(sdks)], drivers[len(sdks)], drivers[len(sdks)+1]); err != nil {
		return err
	}
	if violations := history.Violations(); len(violations) > 0 {
		return errors.New(strings.Join(violations, "\n"))
	}
	return nil
}

// contend runs the workload with a client for each flavor of each driver.
func contend(ctx context.Context, cluster *servers.Cluster, urls []string, drivers []*driver.Driver, kills int) error {
	var clients []client
	for _, d := range drivers {
		for _, flavor := range d.Info.GetFlavors() {
			c := client{d, d.Info.GetSdk() + "/" + flavor}
			open := &pb.Open{Client: c.name, Flavor: flavor, Endpoints: urls, Namespace: namespace}
			if _, err := c.call(ctx, &pb.Command{Action: &pb.Command_Open{Open: open}}); err != nil {
				return err
			}
			clients = append(clients, c)
		}
	}
	w := newWorkload(clients)
	if err := w.run(ctx, cluster, kills); err != nil {
		return err
	}
	fmt.Printf("%d clients, %d leader kills: %d semaphore grants with at most %d of %d permits in use; %d meals with no deadlock victim\n",
		len(clients), kills, len(w.pool.tokens), w.pool.peak, permits, w.meals.Load())
	return nil
}

// run keeps the workers busy while it kills leaders, and then checks that no permit has leaked.
func (w *workload) run(ctx context.Context, cluster *servers.Cluster, kills int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Duration(kills+1)*phaseTimeout,
		errors.New("timed out: a worker made no progress, or the semaphore was never full"))
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	running, finish := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, worker := range w.workers {
		wg.Go(func() {
			for ; running.Err() == nil; worker.rounds.Add(1) {
				if err := worker.round(ctx, worker); err != nil {
					fail(err)
				}
			}
		})
	}
	if err := w.killLeaders(ctx, cluster, kills); err != nil {
		fail(err)
	}
	finish()
	wg.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	return w.takePermits(ctx, w.workers[0], permits)
}

func (w *workload) killLeaders(ctx context.Context, cluster *servers.Cluster, kills int) error {
	w.awaitProgress(ctx)
	for i := range kills {
		leader, err := cluster.Leader(ctx)
		if err != nil {
			return err
		}
		leader.Kill()
		fmt.Printf("killed leader %s (%d of %d)\n", leader.Name, i+1, kills)
		if _, err := cluster.Leader(ctx); err != nil {
			return err
		}
		if err := leader.Restart(); err != nil {
			return err
		}
		w.awaitProgress(ctx)
	}
	return nil
}

// awaitProgress waits until every worker has completed roundsPerPhase more rounds and the semaphore has
// been seen full, or until ctx ends.
func (w *workload) awaitProgress(ctx context.Context) {
	targets := make([]int64, len(w.workers))
	for i, worker := range w.workers {
		targets[i] = worker.rounds.Load() + roundsPerPhase
	}
	for i, worker := range w.workers {
		for (worker.rounds.Load() < targets[i] || !w.pool.wasFull()) && ctx.Err() == nil {
			time.Sleep(20 * time.Millisecond)
		}
	}
}
