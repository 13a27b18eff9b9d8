package tenants

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// HF-16.11: without any quota, a tenant that creates state until it is refused leaves room for another one, on a
// node that is too small for the memory-full flag.
func TestGreedyTenantLeavesMemoryForOthers(t *testing.T) {
	const limitMiB, batchSize = 128, 64
	const maxMiB = limitMiB + containerMiB - goLimitMiB // the executable needs as much as on a larger node
	hour, large, deep := durationpb.New(time.Hour), strings.Repeat("m", 4000), strings.Repeat("/x", 31)
	acquire := func(r *v1.AcquireRequest) *v1.Operation {
		return &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: r}}
	}
	for name, operation := range map[string]func(i int) *v1.Operation{
		"sessions": nil,
		"grants": func(i int) *v1.Operation {
			return acquire(&v1.AcquireRequest{Name: fmt.Sprint(i, deep)})
		},
		"waiters": func(i int) *v1.Operation {
			return acquire(&v1.AcquireRequest{Name: fmt.Sprint(i/8, deep), Owner: fmt.Sprint(i), Wait: hour})
		},
		"minimum_holds": func(i int) *v1.Operation {
			return acquire(&v1.AcquireRequest{Name: fmt.Sprint(i, deep), MinHold: hour})
		},
		"lock_delays": func(i int) *v1.Operation {
			return acquire(&v1.AcquireRequest{Name: fmt.Sprint(i, deep), LockDelay: durationpb.New(time.Minute)})
		},
		"results": func(i int) *v1.Operation { // each keeps the metadata of an expired grant
			return acquire(&v1.AcquireRequest{Name: fmt.Sprint(i), Metadata: large, MaxHold: durationpb.New(time.Second)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, devcluster.Config{Nodes: 1, Secure: true, Env: []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", limitMiB), "GOGC="}})
			greedy, ctx := c.noisyClient(c.target()), t.Context()
			var sessions []uint64
			created := 0
			// grow returns the message of the first failure.
			grow := func() string {
				open := &v1.OpenSessionRequest{Namespace: noisy, Ttl: hour, Metadata: large}
				opened, err := greedy.OpenSession(ctx, open)
				if err != nil {
					return err.Error()
				}
				sessions = append(sessions, opened.GetSessionId())
				if operation == nil {
					created += repeat(ctx, batchSize, batchSize, func() error {
						_, err := greedy.OpenSession(ctx, open)
						return err
					})
					return ""
				}
				batch := &v1.ExecuteRequest{SessionId: opened.GetSessionId()}
				for id := range uint64(batchSize) {
					created++
					op := operation(created)
					op.GetAcquire().RequestId = id + 1
					batch.Operations = append(batch.Operations, op)
				}
				resp, err := greedy.Execute(ctx, batch)
				check(t, err)
				return resp.GetResults()[batchSize-1].GetError().GetMessage()
			}
			// The capacity rises as the leader measures the state, so the tenant stops only once it stays refused.
			for refusals := 0; refusals < 10; {
				switch failure := grow(); {
				case failure == "":
					refusals = 0
				case strings.Contains(failure, "share of the cluster's memory"):
					refusals++
					<-time.After(50 * time.Millisecond)
				default:
					t.Fatal(failure)
				}
				if peakMiB := c.peakPrivateMemory(); peakMiB == 0 || peakMiB > maxMiB {
					t.Fatalf("the node has used %d MiB, or has exited", peakMiB)
				}
			}
			if name == "minimum_holds" || name == "lock_delays" { // turn the grants into tombstones
				for _, session := range sessions {
					_, err := greedy.CloseSession(ctx, &v1.CloseSessionRequest{SessionId: session, Abandon: true})
					check(t, err)
				}
			}
			for client := range 10 {
				other := c.sdkClient(quiet, c.Endpoints()...)
				for i := range 20 {
					_, err := other.Lock(fmt.Sprint("ledger/", client, "/", i)).Acquire(ctx)
					check(t, err)
				}
			}
			peakMiB := c.peakPrivateMemory()
			t.Logf("refused after %d requests; peak memory %d MiB", len(sessions)+created, peakMiB)
			if peakMiB == 0 || peakMiB > maxMiB {
				t.Errorf("want a running node with at most %d MiB", maxMiB)
			}
		})
	}
}

// peakPrivateMemory is peakMemory for a single node, without the pages of its executable. The kernel can reclaim
// those, and they are a large part of the total at this limit.
func (c *cluster) peakPrivateMemory() (peakMiB uint64) {
	process, err := procfs.NewProc(c.Nodes[0].PID())
	if err != nil {
		return 0
	}
	status, err := process.NewStatus()
	if err != nil {
		return 0
	}
	return (status.VmHWM - status.RssFile) >> 20
}
