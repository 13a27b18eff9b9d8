package transport

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"path"
	"regexp"
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// readOnlyMethod matches the names of the RPCs that change no state.
var readOnlyMethod = regexp.MustCompile(`^(Await|Check|Diagnose|Events|Explain|Get|List|Preview|SaveBackup|Search|Watch|WhoAmI)`)

// outcome records whether any attempt of a call may have changed state without reporting it (HF-11.7).
type outcome struct {
	sent    atomic.Bool                    // the current attempt changes state, and may have left this process
	unknown atomic.Pointer[apierror.Error] // the failure of the first such attempt; nil if there is none
}

type outcomeKey struct{}

// trackOutcome returns a context for a call, and a replacement for rpc that records its attempts.
func trackOutcome[T, A any](ctx context.Context, rpc func(context.Context, A) (T, error),
) (context.Context, *outcome, func(context.Context, A) (T, error)) {
	o := &outcome{}
	return context.WithValue(ctx, outcomeKey{}, o), o, func(ctx context.Context, target A) (T, error) {
		o.sent.Store(false)
		resp, err := rpc(ctx, target)
		if o.sent.Load() && LeavesOutcomeUnknown(err) {
			o.unknown.CompareAndSwap(nil, apierror.From(err))
		}
		return resp, err
	}
}

// sendTracked sends req, and tells the outcome of its call whether it obtained a connection. A custom
// RoundTripper may not report connections, in which case every request counts as sent.
func sendTracked(client *http.Client, req *http.Request) (*http.Response, error) {
	o, ok := req.Context().Value(outcomeKey{}).(*outcome)
	if !ok || readOnlyMethod.MatchString(path.Base(req.URL.Path)) {
		return client.Do(req)
	}
	var connecting, connected atomic.Bool
	resp, err := client.Do(req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		GetConn: func(string) { connecting.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})))
	if connected.Load() || !connecting.Load() {
		o.sent.Store(true)
	}
	return resp, err
}

// LeavesOutcomeUnknown reports whether a request that failed with err, which may be nil, could have
// been executed if it was sent.
func LeavesOutcomeUnknown(err error) bool {
	if err == nil {
		return false
	}
	e := apierror.From(err)
	return !e.NotSent && !isTransientRejection(e) &&
		(e.Reason == apierror.OutcomeUnknown || e.Reason == apierror.Unavailable || e.Reason == apierror.Internal && !e.Permanent)
}

// MayHaveExecuted takes the context of an attempt of Retry or Invoke, and reports whether an earlier
// attempt may have changed state.
func MayHaveExecuted(ctx context.Context) bool {
	o, ok := ctx.Value(outcomeKey{}).(*outcome)
	return ok && o.unknown.Load() != nil
}

// UnknownOutcomeHint is the hint of an OUTCOME_UNKNOWN error that the client creates.
const UnknownOutcomeHint = "check whether the request took effect before you repeat it"
