package demo

import (
	"context"
	"errors"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

func newClient(t *testing.T, urls ...string) *holdfast.Client {
	client, err := holdfast.New(holdfast.Endpoints(urls...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close(context.Background()) })
	return client
}

// awaitLock polls a lock until ok accepts it.
func awaitLock(t *testing.T, client *holdfast.Client, name string, ok func(*holdfast.LockInfo) bool) *holdfast.LockInfo {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		lock, err := client.GetLock(t.Context(), name)
		if err == nil && ok(lock) {
			return lock
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out: %+v, %v", lock, err)
		}
	}
}

func TestJobsShowFailures(t *testing.T) {
	t.Parallel()
	client := newClient(t, holdfasttest.Start(t).URL())
	if err := transferBothWays(t.Context(), client); !errors.Is(err, holdfast.ErrDeadlockVictim) {
		t.Errorf("transfers: got %v, want a deadlock", err)
	}
	go func() { _ = crashWhileHolding(t.Context(), client) }()
	go func() { _ = exportLedger(t.Context(), client) }()
	awaitLock(t, client, ledger, func(l *holdfast.LockInfo) bool { return len(l.Holders) == 1 })
	if err := refund(t.Context(), client); !errors.Is(err, holdfast.ErrWaitLimit) {
		t.Errorf("refund: got %v, want a timeout", err)
	}
	awaitLock(t, client, "jobs/thumbnails", func(l *holdfast.LockInfo) bool {
		return len(l.Holders) == 1 && l.Holders[0].Metadata == "retry after a lost worker"
	})
}

func TestServiceSurvivesRevocationAndFailover(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.StartCluster(t, 3)
	client, done := newClient(t, cluster.URLs()...), make(chan error, 1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		scheduler := service{"scheduler", "default", 1, 0, 100 * time.Millisecond, lead}
		done <- run(ctx, []service{scheduler}, []holdfast.Option{holdfast.Endpoints(cluster.URLs()...)})
	}()
	held := func(l *holdfast.LockInfo) bool { return len(l.Holders) == 1 }
	if err := client.Admin().RevokeSession(ctx, awaitLock(t, client, "leaders", held).Holders[0].SessionID, "test"); err != nil {
		t.Fatal(err)
	}
	cluster.Leader().Kill()
	awaitLock(t, client, "leaders", held)
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
