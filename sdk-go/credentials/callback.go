package credentials

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

const (
	callbackTimeout     = 10 * time.Second
	minCallbackInterval = 250 * time.Millisecond
	defaultRefreshAfter = time.Minute // for a token without an expiry
	failureRefreshAfter = time.Second
	minTokenLifetime    = time.Second // the local clock may be ahead of the issuer's
)

var errNoResult = errors.New("the token callback has not returned")

// TokenFunc obtains a token. expiry is the zero time if it is unknown. ctx is done after 10s.
type TokenFunc func(ctx context.Context) (token string, expiry time.Time, err error)

// Callback returns a source that caches the result of fn. The first use after half of the token's
// lifetime (1 minute without an expiry) calls fn again in the background. Calls do not overlap unless
// fn outlives its context, which is derived from ctx.
func Callback(ctx context.Context, fn TokenFunc) TokenSource { return &callbackToken{ctx: ctx, fn: fn} }

type callbackToken struct {
	ctx context.Context
	fn  TokenFunc

	mu        sync.Mutex
	token     string
	expiry    time.Time
	refreshAt time.Time
	startedAt time.Time
	pending   *fetch // nil if none is in flight
}

// fetch is one call of the callback. Its result may be read once done is closed.
type fetch struct {
	done chan struct{}
	fetchResult
}

type fetchResult struct {
	token  string
	expiry time.Time
	err    error
}

// Format keeps the token out of formatted output.
func (*callbackToken) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "token callback") }

func (c *callbackToken) Token(ctx context.Context) (string, error) { return c.Refresh(ctx, "") }

func (c *callbackToken) Refresh(ctx context.Context, rejected string) (string, error) {
	now := time.Now()
	c.mu.Lock()
	usable := c.token != "" && c.token != rejected && (c.expiry.IsZero() || now.Before(c.expiry))
	if c.pending == nil && (!usable || !now.Before(c.refreshAt)) {
		delay := max(0, c.startedAt.Add(minCallbackInterval).Sub(now))
		c.pending, c.startedAt = &fetch{done: make(chan struct{})}, now.Add(delay)
		go c.run(c.pending, delay)
	}
	token, pending := c.token, c.pending
	c.mu.Unlock()
	if usable {
		return token, nil
	}
	select {
	case <-pending.done:
		return pending.token, pending.err
	case <-ctx.Done():
		return "", errNoResult
	}
}

// run calls the callback after delay and caches its result.
func (c *callbackToken) run(f *fetch, delay time.Duration) {
	defer close(f.done)
	f.err = errNoResult
	if clock.Sleep(c.ctx, delay) {
		f.fetchResult = c.call()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = nil
	switch now := time.Now().Round(0); { // the wall clock, which also advances during suspend
	case f.err != nil:
		c.refreshAt = now.Add(failureRefreshAfter)
	case f.expiry.IsZero():
		c.token, c.expiry, c.refreshAt = f.token, time.Time{}, now.Add(defaultRefreshAfter)
	default:
		lifetime := max(f.expiry.Sub(now), minTokenLifetime)
		c.token, c.expiry, c.refreshAt = f.token, now.Add(lifetime), now.Add(lifetime/2)
	}
}

// call returns within callbackTimeout even if the callback ignores its context.
func (c *callbackToken) call() fetchResult {
	ctx, cancel := context.WithTimeout(c.ctx, callbackTimeout)
	defer cancel()
	results := make(chan fetchResult, 1)
	go func() {
		token, expiry, err := c.fn(ctx)
		if err == nil {
			token, err = parseToken(token)
		}
		if err != nil {
			token, err = "", fmt.Errorf("token callback: %w", err)
		}
		results <- fetchResult{token, expiry, err}
	}()
	select {
	case result := <-results:
		return result
	case <-ctx.Done():
		return fetchResult{err: errNoResult}
	}
}
