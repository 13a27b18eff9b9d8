package auth

import "context"

// WaitLimiter bounds the requests that are blocked before they have been authenticated. Anyone can
// cause such a wait, for example with an unknown key ID.
type WaitLimiter interface {
	// BeginWait reports whether the request may block. If so, the caller must call done afterwards.
	BeginWait() (done func(), ok bool)
}

type waitLimiterKey struct{}

// WithWaitLimiter returns a request context for which BeginWait uses limiter.
func WithWaitLimiter(ctx context.Context, limiter WaitLimiter) context.Context {
	return context.WithValue(ctx, waitLimiterKey{}, limiter)
}

// BeginWait calls the context's WaitLimiter. Without one, it allows the wait.
func BeginWait(ctx context.Context) (done func(), ok bool) {
	if limiter, ok := ctx.Value(waitLimiterKey{}).(WaitLimiter); ok {
		return limiter.BeginWait()
	}
	return func() {}, true
}
