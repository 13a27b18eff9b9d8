package serve_test

import (
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

func receive[M any](t testing.TB, s interface{ Receive() (M, error) }) M {
	t.Helper()
	message, err := s.Receive()
	if err != nil {
		t.Fatalf("the stream ended: %v", err)
	}
	return message
}

// drain reads a stream to its end and returns the error, which is io.EOF after success.
func drain[M any](s interface{ Receive() (M, error) }) error {
	for {
		if _, err := s.Receive(); err != nil {
			return err
		}
	}
}

// nextEvent skips to the next message of the given kind.
func nextEvent(t testing.TB, s holdfastv1connect.SessionServiceEventsClientStream, kind v1.SessionEventKind) *v1.EventsResponse {
	t.Helper()
	for {
		if e := receive(t, s); e.GetKind() == kind {
			return e
		}
	}
}

func nextLockEvent(t testing.TB, s holdfastv1connect.LockServiceWatchLocksClientStream) *v1.WatchLocksResponse {
	t.Helper()
	for {
		if e := receive(t, s); e.GetKind() != v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS {
			return e
		}
	}
}

func TestEventsResumeOnAnotherNode(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		leader, follower := newClient(t, cluster.Leader().URL()), newClient(t, cluster.Follower().URL())
		session := leader.openSession()
		events, err := follower.sessions.Events(t.Context(), &v1.EventsRequest{SessionId: session})
		if err != nil {
			t.Fatal(err)
		}
		state := nextEvent(t, events, v1.SessionEventKind_SESSION_EVENT_KIND_STATE)
		if state.GetDeadlines().GetSessionMs() == 0 || state.GetCursor() == "" || state.GetCluster().GetLeader() == "" {
			t.Errorf("state: %v", state)
		}

		first, second := leader.mustAcquire(&v1.AcquireRequest{Name: "a"}), leader.mustAcquire(&v1.AcquireRequest{Name: "b"})
		queued, err := follower.Execute(t.Context(), &v1.ExecuteRequest{SessionId: session, Operations: []*v1.Operation{
			{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{
				Name: "a", RequestId: 1, Wait: durationpb.New(time.Minute),
			}}},
			{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{
				Name: "b", RequestId: 2, Wait: durationpb.New(time.Minute), Owner: "other",
			}}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range queued.GetResults() {
			if got := r.GetAcquire(); got.GetOutcome() != v1.Outcome_OUTCOME_QUEUED || got.GetBlockersTotal() != 1 {
				t.Errorf("queued: %v", r)
			}
		}
		release := func(got *v1.AcquireResponse) {
			t.Helper()
			if _, err := leader.Release(t.Context(), &v1.ReleaseRequest{GrantId: got.GetGrant().GetId(), SessionId: got.GetSessionId()}); err != nil {
				t.Fatal(err)
			}
		}
		release(first)
		outcome := nextEvent(t, events, v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME)
		if outcome.GetRequestId() != 1 || outcome.GetOutcome() != v1.Outcome_OUTCOME_GRANTED || outcome.GetGrant().GetToken() == 0 {
			t.Errorf("outcome: %v", outcome)
		}
		_ = events.Close() // simulate a broken stream

		release(second)
		events, err = leader.sessions.Events(t.Context(), &v1.EventsRequest{SessionId: session, Cursor: outcome.GetCursor()})
		if err != nil {
			t.Fatal(err)
		}
		outcome = nextEvent(t, events, v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME)
		if outcome.GetRequestId() != 2 {
			t.Errorf("resumed: %v", outcome)
		}
		if _, err := leader.admin.RevokeSession(t.Context(), &v1.RevokeSessionRequest{SessionId: session, Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		ended := nextEvent(t, events, v1.SessionEventKind_SESSION_EVENT_KIND_ENDED)
		if ended.GetEnded() != v1.EndReason_END_REASON_REVOKED || ended.GetDetail() != "test" {
			t.Errorf("ended: %v", ended)
		}
		if err := drain(events); !errors.Is(err, io.EOF) {
			t.Errorf("stream ended with %v, want io.EOF", err)
		}
	})
}

func TestEventsFailForClosedOrUnknownSession(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		c := newClient(t, startServer(t).URL())
		session := c.openSession()
		if _, err := c.sessions.CloseSession(t.Context(), &v1.CloseSessionRequest{SessionId: session}); err != nil {
			t.Fatal(err)
		}
		for id, want := range map[uint64]v1.ErrorReason{
			session: v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED,
			99:      v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND,
		} {
			stream, err := c.sessions.Events(t.Context(), &v1.EventsRequest{SessionId: id})
			if err != nil {
				t.Fatal(err)
			}
			if got := errorDetail(t, drain(stream)); got.GetReason() != want {
				t.Errorf("session %d: %v", id, got)
			}
		}
	})
}

// HF-9.3: a watch delivers only events under its prefix, resumes from a cursor without gaps, and
// rejects a cursor from another cluster.
func TestWatchLocks(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		leader, follower := newClient(t, cluster.Leader().URL()), newClient(t, cluster.Follower().URL())
		stream, err := follower.WatchLocks(t.Context(), &v1.WatchLocksRequest{Prefix: "a"})
		if err != nil {
			t.Fatal(err)
		}
		first := receive(t, stream)
		if first.GetKind() != v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS {
			t.Fatalf("the first message is %v, want PROGRESS", first)
		}
		from, index := first.GetCursor(), first.GetStamp().GetIndex()
		leader.mustAcquire(&v1.AcquireRequest{Name: "ab"})
		held := leader.mustAcquire(&v1.AcquireRequest{Name: "a/1"})
		revoke := &v1.RevokeGrantRequest{GrantId: held.GetGrant().GetId(), SessionId: held.GetSessionId(), Reason: "test"}
		if _, err := leader.admin.RevokeGrant(t.Context(), revoke); err != nil {
			t.Fatal(err)
		}
		want := []v1.LockEventKind{v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, v1.LockEventKind_LOCK_EVENT_KIND_REVOKED}
		check := func(stream holdfastv1connect.LockServiceWatchLocksClientStream) {
			t.Helper()
			for _, kind := range want {
				got := nextLockEvent(t, stream)
				if got.GetKind() != kind || got.GetClaims()[0].GetName() != "a/1" || got.GetGrantId() != held.GetGrant().GetId() {
					t.Errorf("want %v, got %v", kind, got)
				}
			}
		}
		check(stream)
		again, err := leader.WatchLocks(t.Context(), &v1.WatchLocksRequest{Prefix: "a", Cursor: from})
		if err != nil {
			t.Fatal(err)
		}
		if got := receive(t, again); got.GetStamp().GetIndex() != index {
			t.Fatalf("watch did not resume at index %d: %v", index, got)
		}
		check(again)

		foreign := newClient(t, startServer(t).URL())
		lost, err := foreign.WatchLocks(t.Context(), &v1.WatchLocksRequest{Prefix: "a", Cursor: from})
		if err != nil {
			t.Fatal(err)
		}
		err = drain(lost)
		if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_COMPACTED ||
			connect.CodeOf(err) != connect.CodeOutOfRange {
			t.Errorf("got %v, want COMPACTED with code out_of_range", got)
		}
	})
}

// HF-28.11: a stream that is opened after a failover repeats a release request that the client missed.
func TestEventsRepeatReleaseRequests(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		old := cluster.Leader()
		operator := newClient(t, old.URL())
		held := operator.mustAcquire(&v1.AcquireRequest{Name: "a"})
		request := &v1.RequestReleaseRequest{GrantId: held.GetGrant().GetId(), SessionId: held.GetSessionId(), Reason: "deploy"}
		if _, err := operator.admin.RequestRelease(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		old.Stop()
		stream, err := newClient(t, cluster.Leader().URL()).sessions.Events(t.Context(), &v1.EventsRequest{SessionId: held.GetSessionId()})
		if err != nil {
			t.Fatal(err)
		}
		receive(t, stream)
		got := receive(t, stream)
		if got.GetKind() != v1.SessionEventKind_SESSION_EVENT_KIND_RELEASE_REQUESTED || got.GetGrant().GetReleaseRequested().GetReason() != "deploy" {
			t.Errorf("got %v, want the release request", got)
		}
	})
}

// HF-4.15, HF-5.6
func TestFailedWaitIsAnErrorInEventAndRetry(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		c := newClient(t, startServer(t).URL())
		parent, session := c.mustAcquire(&v1.AcquireRequest{Name: "deploy"}), c.openSession()
		c.mustAcquire(&v1.AcquireRequest{Name: "db"})
		stream, err := c.sessions.Events(t.Context(), &v1.EventsRequest{SessionId: session})
		if err != nil {
			t.Fatal(err)
		}
		nextEvent(t, stream, v1.SessionEventKind_SESSION_EVENT_KIND_STATE)
		ref := &v1.GrantRef{GrantId: parent.GetGrant().GetId(), SessionId: parent.GetSessionId()}
		step := &v1.AcquireRequest{Name: "db", RequestId: 1, Wait: durationpb.New(time.Minute), Parents: []*v1.GrantRef{ref}}
		if _, err := c.Execute(t.Context(), &v1.ExecuteRequest{SessionId: session, Operations: []*v1.Operation{{Operation: &v1.Operation_Acquire{Acquire: step}}}}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Release(t.Context(), &v1.ReleaseRequest{GrantId: ref.GetGrantId(), SessionId: ref.GetSessionId()}); err != nil {
			t.Fatal(err)
		}
		const lost = v1.ErrorReason_ERROR_REASON_PARENT_LOST
		e := nextEvent(t, stream, v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME)
		if e.GetOutcome() != v1.Outcome_OUTCOME_REVOKED || e.GetError().GetReason() != lost || e.GetDetail() == "" || e.GetRetryAfter() != nil {
			t.Errorf("got %v, want REVOKED with a detail and %v, and no time to retry", e, lost)
		}
		step.SessionId = session
		if _, err := c.Acquire(t.Context(), step); errorDetail(t, err).GetReason() != lost {
			t.Errorf("the retry returned %v, want %v", err, lost)
		}
	})
}

// HF-5.7, HF-27.10
func TestWatchReportsSlotsAndMetadataChanges(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		c := newClient(t, startServer(t).URL())
		stream, err := c.WatchLocks(t.Context(), &v1.WatchLocksRequest{})
		if err != nil {
			t.Fatal(err)
		}
		receive(t, stream)
		held := c.mustAcquire(&v1.AcquireRequest{Name: "pool", Permits: 4, Take: 2, Numbered: true, Slots: []uint32{3}})
		if got, want := nextLockEvent(t, stream).GetClaims()[0].GetSlots(), []uint32{0, 3}; !slices.Equal(got, want) {
			t.Errorf("the event has the slots %v, want %v", got, want)
		}
		for _, metadata := range []*string{nil, new("new")} {
			renewed, err := c.Renew(t.Context(), &v1.RenewRequest{GrantId: held.GetGrant().GetId(), SessionId: held.GetSessionId(), Metadata: metadata})
			if err != nil || renewed.GetMetadataSet() != (metadata != nil) {
				t.Fatalf("got %v, %v; want metadata_set to be %t", renewed, err, metadata != nil)
			}
		}
		if e := nextLockEvent(t, stream); e.GetKind() != v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED || !e.GetMetadataChanged() || e.GetToken() != held.GetGrant().GetToken() {
			t.Errorf("got %v, want CONVERTED with metadata_changed and the same token", e)
		}
	})
}
