package rpc

import (
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// A refusal names the limit that was passed; given again it does not know it any more (HF-7.2), and
// does not make one up.
func TestRefusalsNameTheLimit(t *testing.T) {
	command := &locktable.Acquire{Caller: locktable.Caller{Session: 7, Request: 3}}
	for _, test := range []struct {
		result         locktable.Result
		message, limit string
	}{
		{
			locktable.Result{Rejection: locktable.QueueFull, Name: "a/b", Limit: 5},
			"a/b has 5 waiters, the most allowed", "at most 5 waiters",
		},
		{
			locktable.Result{Rejection: locktable.QueueFull, First: 12},
			"a name of the request had the most waiters allowed when this request was first answered, at index 12", "",
		},
		{
			locktable.Result{Rejection: locktable.QuotaExceeded, Limit: 5},
			"session 7 has 5 grants, the most allowed", "at most 5 grants",
		},
		{
			locktable.Result{Rejection: locktable.QuotaExceeded},
			"the memory of the cluster is full, so it takes no new grants", "the memory of the leader",
		},
		{
			locktable.Result{Rejection: locktable.QuotaExceeded, First: 12},
			"session 7 had the most grants allowed when this request was first answered, at index 12", "",
		},
	} {
		got := refusal(command, &answer{Result: &test.result})
		if got.GetMessage() != test.message || got.GetLimit() != test.limit {
			t.Errorf("%+v:\n got %q, %q\nwant %q, %q", test.result, got.GetMessage(), got.GetLimit(), test.message, test.limit)
		}
	}
}

// Who uses a nonce twice has no request ids and may not know of sessions: neither is to be blamed.
func TestRefusalsNameTheNonce(t *testing.T) {
	open, acquire := &locktable.OpenSession{Nonce: "nightly"}, &locktable.Acquire{Nonce: "nightly"}
	for _, test := range []struct {
		command locktable.Command
		result  locktable.Result
		message string
	}{
		{acquire, locktable.Result{Rejection: locktable.RequestIDReused, Session: 7}, `nonce "nightly" was used before for a different request`},
		{open, locktable.Result{Rejection: locktable.RequestIDReused, Session: 7}, `nonce "nightly" was used before for a different request`},
		{open, locktable.Result{Rejection: locktable.SessionExpired, Session: 7, Ended: locktable.Closed}, "session 7 has ended (closed)"},
	} {
		got := refusal(test.command, &answer{Result: &test.result})
		if got.GetMessage() != test.message || got.GetHint() != newNonce {
			t.Errorf("%T %+v:\n got %q, %q\nwant %q, %q", test.command, test.result, got.GetMessage(), got.GetHint(), test.message, newNonce)
		}
	}
}

// Who gave the release of a lock without a session the id 1 was told to count from 1 (HF-4.12).
func TestRefusalsSayWhoTookTheFirstID(t *testing.T) {
	for request, hint := range map[uint64]string{1: "count from 2", 2: "number the requests"} {
		release := &locktable.Release{Caller: locktable.Caller{Session: 7, Request: request}, Grant: 3}
		got := refusal(release, &answer{Result: &locktable.Result{Rejection: locktable.RequestIDReused, Session: 7}})
		if !strings.Contains(got.GetHint(), hint) {
			t.Errorf("request %d: hint %q, want %q", request, got.GetHint(), hint)
		}
	}
}

func TestRefusalsNameWhoDoesNotHold(t *testing.T) {
	for _, test := range []struct {
		command locktable.Command
		message string
	}{
		{&locktable.RevokeGrant{Grant: 22, Namespace: "b"}, "grant 22 is not held by anybody in namespace b"},
		{&locktable.Release{Caller: locktable.Caller{Session: 7}, Grant: 22}, "grant 22 is not held by session 7"},
		{&locktable.RevokeGrant{Grant: 22}, "grant 22 is not held by anybody"},
	} {
		got := refusal(test.command, &answer{Result: &locktable.Result{Rejection: locktable.NotHolder}})
		if got.GetMessage() != test.message || got.GetHint() == "" {
			t.Errorf("%T: got %q, %q", test.command, got.GetMessage(), got.GetHint())
		}
	}
}
