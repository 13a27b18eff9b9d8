package protoconv

import (
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A rejection names the exceeded limit. A deduplicated one no longer has the value (HF-7.2) and
// must not report a wrong one.
func TestRejectionNamesLimit(t *testing.T) {
	command := &lockcmd.Acquire{Caller: lockcmd.Caller{Session: 7, Request: 3}}
	for _, test := range []struct {
		result         lockcmd.Result
		message, limit string
	}{
		{
			lockcmd.Result{Rejection: lockcmd.QueueFull, Name: "a/b", Limit: 5},
			"a/b has reached the limit of 5 waiters", "at most 5 waiters",
		},
		{
			lockcmd.Result{Rejection: lockcmd.QueueFull, First: 12},
			"a requested lock had reached its limit of waiters when this request was first applied, at index 12", "",
		},
		{
			lockcmd.Result{Rejection: lockcmd.QuotaExceeded, Limit: 5},
			"session 7 has reached the limit of 5 grants", "at most 5 grants",
		},
		{
			lockcmd.Result{Rejection: lockcmd.QuotaExceeded},
			"cluster memory is full: not accepting new grants", "the leader's memory limit",
		},
		{
			lockcmd.Result{Rejection: lockcmd.QuotaExceeded, First: 12},
			"session 7 had reached its limit of grants when this request was first applied, at index 12", "",
		},
	} {
		got := rejectionError(Applied{Command: command, Result: &test.result})
		if got.GetMessage() != test.message || got.GetLimit() != test.limit {
			t.Errorf("%+v:\n got %q, %q\nwant %q, %q", test.result, got.GetMessage(), got.GetLimit(), test.message, test.limit)
		}
	}
}

// A client that reuses a nonce sent no request ID, so the error must refer to the nonce.
func TestRejectionNamesNonce(t *testing.T) {
	open, acquire := &lockcmd.OpenSession{Nonce: "nightly"}, &lockcmd.Acquire{Nonce: "nightly"}
	for _, test := range []struct {
		command lockcmd.Command
		result  lockcmd.Result
		message string
	}{
		{acquire, lockcmd.Result{Rejection: lockcmd.RequestIDReused, Session: 7}, `nonce "nightly" was used before for a different request`},
		{open, lockcmd.Result{Rejection: lockcmd.RequestIDReused, Session: 7}, `nonce "nightly" was used before for a different request`},
		{open, lockcmd.Result{Rejection: lockcmd.SessionExpired, Session: 7, Ended: lockcmd.Closed}, "session 7 has ended (closed)"},
	} {
		got := rejectionError(Applied{Command: test.command, Result: &test.result})
		if got.GetMessage() != test.message || got.GetHint() != newNonceHint {
			t.Errorf("%T %+v:\n got %q, %q\nwant %q, %q", test.command, test.result, got.GetMessage(), got.GetHint(), test.message, newNonceHint)
		}
	}
}

// HF-4.12: the acquire that opened an implicit session used request ID 1, so the hint must not
// suggest counting from 1.
func TestRejectionExplainsImplicitRequestID(t *testing.T) {
	for request, hint := range map[uint64]string{1: "count from 2", 2: "number the requests"} {
		release := &lockcmd.Release{Caller: lockcmd.Caller{Session: 7, Request: request}, Grant: 3}
		got := rejectionError(Applied{Command: release, Result: &lockcmd.Result{Rejection: lockcmd.RequestIDReused, Session: 7}})
		if !strings.Contains(got.GetHint(), hint) {
			t.Errorf("request %d: hint %q, want %q", request, got.GetHint(), hint)
		}
	}
}

func TestNotHolderRejectionNamesSession(t *testing.T) {
	for _, test := range []struct {
		command lockcmd.Command
		message string
	}{
		{&lockcmd.RevokeGrant{Grant: 22, Namespace: "b"}, "grant 22 is not held by any session in namespace b"},
		{&lockcmd.Release{Caller: lockcmd.Caller{Session: 7}, Grant: 22}, "grant 22 is not held by session 7"},
		{&lockcmd.RevokeGrant{Grant: 22}, "grant 22 is not held by any session"},
	} {
		got := rejectionError(Applied{Command: test.command, Result: &lockcmd.Result{Rejection: lockcmd.NotHolder}})
		if got.GetMessage() != test.message || got.GetHint() == "" {
			t.Errorf("%T: got %q, %q", test.command, got.GetMessage(), got.GetHint())
		}
	}
}
