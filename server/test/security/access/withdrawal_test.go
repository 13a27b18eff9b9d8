package access

import (
	"crypto/rand"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

func expectEnd[M any](t *testing.T, stream interface{ Receive() (*M, error) }, want v1.ErrorReason) {
	t.Helper()
	message, err := stream.Receive()
	for ; err == nil; message, err = stream.Receive() {
		t.Log(message)
	}
	if reasonOf(err) != want {
		t.Errorf("the stream ended with %v, want %v", err, want)
	}
}

// startCalls opens both kinds of stream and blocks in a sessionless acquire. The returned function checks
// that they end for lack of a credential, and that the caller keeps the lock that it holds.
func (c *cluster) startCalls(t *testing.T, cred *credential, node *serve.Server) (check func()) {
	ctx, client, name := t.Context(), cred.at(node), "billing/"+rand.Text()
	lock := func() *v1.Lock { return must(c.root.at(node).GetLock(ctx, &v1.GetLockRequest{Name: name})).GetLock() }
	session := client.open(ctx, "")
	client.enqueue(t, session, &v1.AcquireRequest{Name: name})
	events := must(client.Events(ctx, &v1.EventsRequest{SessionId: session}))
	watch := must(client.WatchLocks(ctx, &v1.WatchLocksRequest{Prefix: name}))
	receiveUntil(t, events, "STATE")
	receiveUntil(t, watch, "PROGRESS")
	blocked := make(chan error, 1)
	go func() {
		_, err := client.Acquire(ctx, &v1.AcquireRequest{Name: name, Wait: hour, Nonce: name})
		blocked <- err
	}()
	receiveUntil(t, watch, "QUEUED")
	return func() {
		expectEnd(t, events, apierror.Unauthenticated)
		expectEnd(t, watch, apierror.Unauthenticated)
		if err := <-blocked; reasonOf(err) != apierror.OutcomeUnknown {
			t.Errorf("%s: the blocked call ended with %v, want OUTCOME_UNKNOWN", cred.name, err)
		}
		eventually(t, "the wait to be cancelled", func() bool { return lock().GetWaitersTotal() == 0 })
		if lock().GetHoldersTotal() != 1 {
			t.Errorf("%s: the held lock was lost", cred.name)
		}
	}
}

// HF-15.10
func TestCallsEndWithTheirCredential(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	var checks []func()
	for _, node := range c.targets() {
		revoked := c.token("lock", time.Hour)
		checks = append(checks, c.startCalls(t, revoked, node))
		c.revoke(revoked)
		for _, expiring := range c.validCredentials("lock", 5*time.Second) {
			checks = append(checks, c.startCalls(t, expiring, node))
		}
	}
	for _, check := range checks {
		check()
	}
}

// HF-15.9, HF-15.10
func TestCallsFollowThePolicy(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t), t.Context()
	root, tenant := c.root.at(c.leader), c.token("lock", time.Hour).at(c.follower)
	c.setPolicy(testPolicy("billing", "web"))
	wide, narrow := must(tenant.WatchLocks(ctx, &v1.WatchLocksRequest{})), must(tenant.WatchLocks(ctx, &v1.WatchLocksRequest{Prefix: "web"}))
	receiveUntil(t, wide, "PROGRESS")
	receiveUntil(t, narrow, "PROGRESS")
	must(root.Acquire(ctx, &v1.AcquireRequest{Name: "web/1"}))
	blocked := make(chan *v1.AcquireResponse, 1)
	go func() { blocked <- must(tenant.Acquire(ctx, &v1.AcquireRequest{Name: "web/1", Wait: hour})) }()
	receiveUntil(t, wide, "QUEUED")

	c.setPolicy(testPolicy("billing"))
	if _, err := tenant.GetLock(ctx, &v1.GetLockRequest{Name: "web/1"}); reasonOf(err) != apierror.PermissionDenied {
		t.Errorf("GetLock: got %v, want PERMISSION_DENIED", err)
	}
	expectEnd(t, narrow, apierror.PermissionDenied)
	if got := <-blocked; got.GetOutcome() != v1.Outcome_OUTCOME_REVOKED || got.GetDetail() == "" {
		t.Errorf("the blocked call returned %v, want REVOKED with an explanation", got)
	}

	// Each operation of a batch is authorized separately.
	batch := &v1.ExecuteRequest{SessionId: tenant.open(ctx, "")}
	for _, name := range []string{"web/2", "billing/1"} {
		batch.Operations = append(batch.Operations, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: name}}})
	}
	must(root.Acquire(ctx, &v1.AcquireRequest{Name: "web/3"}))
	if got := must(tenant.Execute(ctx, batch)).GetResults()[0]; got.GetError().GetReason() != apierror.PermissionDenied {
		t.Errorf("Execute: got %v, want PERMISSION_DENIED", got)
	}
	if got := receiveUntil(t, wide, "claims"); got.GetClaims()[0].GetName() != "billing/1" {
		t.Errorf("the narrowed watch delivered %v", got)
	}
}
