package sdkgo

import (
	"context"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HF-11.46
func TestObserveReportsValuesAndVacancies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		ctx, e := testContext(t), c.Election("leader")
		next, stop := iter.Pull2(e.Observe(ctx))
		defer stop()
		expect := func(want holdfast.Leader) {
			t.Helper()
			if got, err, _ := next(); got != want || err != nil {
				t.Fatalf("observed %+v, %v; want %+v", got, err, want)
			}
		}
		for range 2 {
			h, err := e.Campaign(ctx, "starting")
			wantErr(t, err, nil)
			expect(holdfast.Leader{Value: "starting", Token: h.Token(), SessionID: h.SessionID()})
			for _, value := range []string{"ready", ""} {
				wantErr(t, e.Proclaim(ctx, value), nil)
				expect(holdfast.Leader{Value: value, Token: h.Token(), SessionID: h.SessionID()})
			}
			wantErr(t, c.Admin().RevokeGrant(ctx, h.Ref(), "test"), nil)
			expect(holdfast.Leader{Vacant: true})
			wantErr(t, e.Proclaim(ctx, "late"), holdfast.ErrLost)
		}
	})
}

// HF-11.46
func TestProclaimNeedsLeadership(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		ctx, e := testContext(t), c.Election("leader")
		wantErr(t, e.Proclaim(ctx, "early"), holdfast.ErrNotHolder)
		wantErr(t, e.Lead(ctx, "starting", func(ctx context.Context, _ *holdfast.Handle) error {
			wantErr(t, c.Election("leader").Proclaim(ctx, "impostor"), holdfast.ErrNotHolder)
			wantErr(t, e.Proclaim(ctx, "\xff"), holdfast.ErrInvalidArgument)
			wantErr(t, e.Proclaim(ctx, strings.Repeat("x", 1<<20)), holdfast.ErrInvalidArgument)
			wantErr(t, e.Proclaim(ctx, "ready"), nil)
			leader, _, err := e.Leader(ctx)
			if leader.Value != "ready" {
				t.Errorf("the value is %q, want ready", leader.Value)
			}
			return err
		}), nil)
		wantErr(t, e.Proclaim(ctx, "late"), holdfast.ErrNotHolder)
	})
}

// HF-11.46
func TestCandidatesAreInQueueOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		ctx := testContext(t)
		leader := acquire(t, c.Lock("leader"))
		nothing := func(context.Context, *holdfast.Handle) error { return nil }
		var results []<-chan error
		for i, wait := range []func() error{
			func() error { return c.Election("leader").Lead(ctx, "b", nothing) },
			func() error { return c.Lock("leader").Shared().Do(ctx, nothing) },
			func() error { return c.Election("leader").Lead(ctx, "a", nothing) },
		} {
			results = append(results, start(wait))
			waitFor(t, func() bool { return waiters(t, c, "leader") == i+1 })
		}
		if got, err := c.Election("leader").Candidates(ctx); !slices.Equal(got, []string{"b", "a"}) {
			t.Errorf("Candidates = %q, %v; want b and a", got, err)
		}
		release(t, leader)
		for _, result := range results {
			wantErr(t, <-result, nil)
		}
	})
}
