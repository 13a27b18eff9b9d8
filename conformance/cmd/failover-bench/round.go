package main

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	contended    = "contended" // held until the election, then shared by all waiters
	roundTimeout = time.Minute
	settleTime   = time.Second
)

// round is one failover. Each workload has its own client with default options, so that none
// benefits from what another has found out.
type round struct {
	namespace string
	cluster   *servers.Cluster
	drivers   map[string]*driver.Driver

	endpoints []string // the leader first
	fail      context.CancelCauseFunc
	probes    []probe
	cleanups  []func()
}

// probe receives the time at which one workload resumed.
type probe struct {
	client, workload string
	resumed          chan time.Time
}

// run adds its measurements to results and returns the time from SIGSTOP to the election.
func (r *round) run(ctx context.Context, results samples) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	ctx, r.fail = context.WithCancelCause(ctx)
	defer func() {
		for _, cleanup := range r.cleanups {
			cleanup()
		}
	}()
	leader, err := r.cluster.Leader(ctx)
	if err != nil {
		return 0, err
	}
	r.endpoints = []string{leader.URL}
	for _, n := range r.cluster.Nodes {
		if n != leader {
			r.endpoints = append(r.endpoints, n.URL)
		}
	}
	locks := holdfastv1connect.NewLockServiceClient(connect.NewClient(connecthttp.NewTransport(http.DefaultClient, r.endpoints[1])))
	held, err := locks.Acquire(ctx, &v1.AcquireRequest{Namespace: r.namespace, Name: contended, Ttl: durationpb.New(roundTimeout)})
	r.check(err)
	r.startClients(ctx, locks)

	r.check(leader.Pause())
	frozen := time.Now()
	r.acquireAll(ctx, activeCaller, "free")
	survivor := holdfastv1connect.NewClusterServiceClient(connect.NewClient(connecthttp.NewTransport(http.DefaultClient, r.endpoints[1])))
	_, err = survivor.AwaitLeader(ctx, &v1.AwaitLeaderRequest{AfterTerm: held.GetCluster().GetTerm()})
	r.check(err)
	elected := time.Now()
	r.acquireAll(ctx, idleClient, "free")
	r.acquireAll(ctx, newClient, "free")
	_, err = locks.Release(ctx, &v1.ReleaseRequest{GrantId: held.GetGrant().GetId(), SessionId: held.GetSessionId()})
	r.check(err)

	for _, p := range r.probes {
		select {
		case at := <-p.resumed:
			if results[p.client] == nil {
				results[p.client] = map[string][]time.Duration{}
			}
			results[p.client][p.workload] = append(results[p.client][p.workload], at.Sub(elected))
		case <-ctx.Done():
			return 0, fmt.Errorf("waiting for %s, %s: %w", p.client, p.workload, context.Cause(ctx))
		}
	}
	r.check(leader.Resume())
	time.Sleep(settleTime)
	return elected.Sub(frozen), context.Cause(ctx)
}

// check ends the round's context on an error, which makes all later steps return immediately.
func (r *round) check(err error) {
	if err != nil {
		r.fail(err)
	}
}

// startClients returns once all waiters are queued.
func (r *round) startClients(ctx context.Context, locks holdfastv1connect.LockServiceClient) {
	for sdk, t := range r.drivers {
		r.startSDK(ctx, sdk, t)
	}
	r.acquireAll(ctx, waiter, contended)
	r.startCLI(waiter, "granted", "lock", contended, "--mode=S", "--", "echo", "granted")
	r.startCLI(waiter, "granted", "acquire", contended, "--mode=S", "--wait=1m")
	r.startCLI(watch, "released", "watch", contended)
	for queued := 0; queued < len(r.drivers)+2 && ctx.Err() == nil; time.Sleep(settleTime) {
		res, err := locks.GetLock(ctx, &v1.GetLockRequest{Namespace: r.namespace, Name: contended})
		r.check(err)
		queued = len(res.GetLock().GetWaiters())
	}
}

func (r *round) startSDK(ctx context.Context, sdk string, t *driver.Driver) {
	for _, workload := range []string{waiter, watch, activeCaller, idleClient, newClient} {
		client := r.namespace + workload
		r.call(ctx, t, &pb.Command{Action: &pb.Command_Open{Open: &pb.Open{
			Client: client, Flavor: t.Info.GetFlavors()[0], Endpoints: r.endpoints, Namespace: r.namespace,
		}}})
		r.cleanups = append(r.cleanups, func() {
			r.call(ctx, t, &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: client, Release: true}}})
		})
	}
	r.acquire(ctx, t, activeCaller, "warm")
	r.acquire(ctx, t, idleClient, "warm")
	resumed := r.addProbe(sdk, watch)
	request := &pb.Watch{Client: r.namespace + watch, Kind: pb.WatchKind_WATCH_KIND_LOCKS, Name: contended}
	t.SendWith(&pb.Command{Action: &pb.Command_Watch{Watch: request}}, func(e *pb.Event) {
		if e.GetRow().GetCells()["kind"] == "RELEASED" {
			resumed()
		}
	})
}

// startCLI runs a command, which has resumed when it prints a line that contains marker.
func (r *round) startCLI(workload, marker string, args ...string) {
	argv := append([]string{binary, "--endpoints", strings.Join(r.endpoints, ","), "--namespace", r.namespace}, args...)
	p, err := proc.Start(args[0], argv, nil, true)
	if err != nil {
		r.fail(err)
		return
	}
	r.cleanups = append(r.cleanups, p.Kill)
	resumed := r.addProbe("`holdfast "+args[0]+"`", workload)
	go func() {
		for lines := bufio.NewScanner(p.Stdout); lines.Scan(); {
			if strings.Contains(lines.Text(), marker) {
				resumed()
				return
			}
		}
		r.fail(fmt.Errorf("holdfast %s exited early: %s", args[0], p.LogTail()))
	}()
}

// addProbe returns a function whose first call records the time.
func (r *round) addProbe(client, workload string) (resumed func()) {
	p := probe{client: client, workload: workload, resumed: make(chan time.Time, 1)}
	r.probes = append(r.probes, p)
	return func() {
		select {
		case p.resumed <- time.Now():
		default:
		}
	}
}

// acquireAll starts a measured acquire in every SDK.
func (r *round) acquireAll(ctx context.Context, workload, name string) {
	for sdk, t := range r.drivers {
		resumed := r.addProbe(sdk, workload)
		go func() {
			r.acquire(ctx, t, workload, name)
			resumed()
		}()
	}
}

func (r *round) acquire(ctx context.Context, t *driver.Driver, workload, name string) {
	client := r.namespace + workload
	r.call(ctx, t, &pb.Command{Action: &pb.Command_Acquire{Acquire: &pb.Acquire{
		Client: client, Handle: client + name, Claims: []*pb.Claim{{Name: name, Mode: "S"}},
	}}})
}

func (r *round) call(ctx context.Context, t *driver.Driver, command *pb.Command) {
	result, err := t.Call(ctx, command)
	r.check(err)
	if result.GetReason() != "" {
		r.fail(fmt.Errorf("%s: %s: %s", t.Info.GetSdk(), result.GetReason(), result.GetMessage()))
	}
}
