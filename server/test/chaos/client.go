package chaos

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// ClientConfig is what a client process is told.
type ClientConfig struct {
	Name      string
	Endpoints []string
	Register  string // base URL of the fenced storage
}

const (
	ttl       = 5 * time.Second
	waitMost  = 5 * time.Second
	stepLimit = 20 * time.Second // after which a step that has no answer is given up
)

// client is a program that uses locks as programs do, through the public SDK.
type client struct {
	config ClientConfig
	shared *shared
	stop   chan struct{}

	mu      sync.Mutex
	current *holdfast.Client
}

// RunClient works until it is told to stop on the standard input, and tells what it does on its output.
// Other lines on the input are what it is to do besides: see command.
func RunClient(ctx context.Context, config ClientConfig, in io.Reader, out io.Writer) error {
	c := &client{config: config, shared: newShared(out), stop: make(chan struct{})}
	var all sync.WaitGroup
	go func() {
		lines := bufio.NewScanner(in)
		for lines.Scan() {
			if lines.Text() == "stop" {
				break
			}
			c.command(ctx, lines.Text())
		}
		close(c.stop) // a harness that has gone wants no more either
	}()
	for i, work := range []func(context.Context, *holdfast.Client) error{c.plain, c.plain, c.tree, c.tree, c.store} {
		all.Go(func() { c.repeat(ctx, i, work) })
	}
	all.Wait()
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	if current := c.client(ctx); current != nil {
		_ = current.Close(ctx) // what it could not close expires
	}
	return nil
}

// client is the present one; a new one is made when its session has ended.
func (c *client) client(ctx context.Context) *holdfast.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil {
		made, err := c.newClient(ctx)
		if err != nil {
			return nil
		}
		c.current = made
	}
	return c.current
}

func (c *client) newClient(ctx context.Context) (*holdfast.Client, error) {
	return holdfast.New(ctx, holdfast.Endpoints(c.config.Endpoints...), holdfast.WithTTL(ttl),
		holdfast.WithTransport(func() http.RoundTripper { return newRecorder(c.config.Name, c.shared) }))
}

// lost gives a client up whose session has ended.
func (c *client) lost(which *holdfast.Client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == which {
		c.current = nil
	}
}

// rest waits, and tells whether there is more to do.
func (c *client) rest(d time.Duration) bool {
	select {
	case <-c.stop:
		return false
	case <-time.After(d):
		return true
	}
}

// repeat does one kind of work until the end.
func (c *client) repeat(ctx context.Context, line int, work func(context.Context, *holdfast.Client) error) {
	for c.rest(rand.N(80 * time.Millisecond)) {
		current := c.client(ctx)
		if current == nil {
			continue
		}
		step, cancel := context.WithTimeout(ctx, stepLimit)
		err := work(step, current)
		cancel()
		if err == nil {
			continue
		}
		if isOneOf(err, gone) {
			c.lost(current)
		}
		if isOneOf(err, wrong) {
			c.shared.tell(message{Trouble: fmt.Sprintf("%s, line %d: %v", c.config.Name, line, err)})
		}
	}
}

var (
	// gone says that a session, or what was held in it, is no more.
	gone = []error{holdfast.ErrSessionExpired, holdfast.ErrSessionNotFound, holdfast.ErrLost, holdfast.ErrClosed}
	// wrong is what no fault of the menu may lead to.
	wrong = []error{holdfast.ErrInternal, holdfast.ErrInvalidArgument, holdfast.ErrInvalidName, holdfast.ErrInvalidMode,
		holdfast.ErrInvalidTTL, holdfast.ErrRequestIDReused, holdfast.ErrStaleRequest, holdfast.ErrPermissionDenied,
		holdfast.ErrForked, holdfast.ErrRevoked, holdfast.ErrCompacted}
)

func isOneOf(err error, list []error) bool {
	return slices.ContainsFunc(list, func(e error) bool { return errors.Is(err, e) })
}

// plain asks for one of two locks without ancestors: what Porcupine understands. It never gives up, since
// Porcupine knows of no cancelled requests.
func (c *client) plain(ctx context.Context, sdk *holdfast.Client) error {
	ctx = context.WithoutCancel(ctx)
	lock := sdk.Lock([]string{"p", "q"}[rand.IntN(2)])
	if rand.IntN(3) == 0 {
		lock = lock.Shared()
	}
	h, err := lock.Acquire(ctx, holdfast.WithWaitLimit([]time.Duration{0, time.Second, waitMost}[rand.IntN(3)]))
	if err != nil {
		return err
	}
	c.rest(rand.N(30 * time.Millisecond))
	return h.Release(ctx)
}

// tree asks for several names of a tree in various modes, converts, asks for more while it holds some,
// and meets deadlocks.
func (c *client) tree(ctx context.Context, sdk *holdfast.Client) error {
	names := []string{"t", "t/a", "t/a/b", "t/a/c", "t/b", "t/bc", "u"}
	pick := func() *holdfast.Lock {
		modes := []holdfast.Mode{holdfast.Exclusive, holdfast.Shared, holdfast.IntentionShared, holdfast.IntentionExclusive}
		return sdk.Lock(names[rand.IntN(len(names))]).Mode(modes[rand.IntN(len(modes))])
	}
	options := []holdfast.AcquireOption{holdfast.WithWaitLimit(rand.N(waitMost)), holdfast.WithPriority(rand.IntN(3) - 1)}
	if rand.IntN(4) == 0 {
		options = append(options, holdfast.WithLease(500*time.Millisecond))
	}
	h, err := pick().Acquire(ctx, options...)
	if err != nil {
		return err
	}
	defer func() { _ = h.Release(context.WithoutCancel(ctx)) }()
	c.rest(rand.N(20 * time.Millisecond))
	switch rand.IntN(4) {
	case 0:
		err = h.Upgrade(ctx, holdfast.WithWaitLimit(time.Second))
	case 1:
		var inner *holdfast.Handle
		owner := []*holdfast.Owner{nil, h.Owner()}[rand.IntN(2)] // a nested scope, or the same owner
		inner, err = pick().Acquire(h.Context(), holdfast.WithOwner(owner), holdfast.WithWaitLimit(time.Second))
		if err == nil {
			err = inner.Release(context.WithoutCancel(ctx))
		}
	}
	if h.Err() != nil {
		return nil // its lease has passed
	}
	return err
}

// store does under a lock what must not be done by two at once: it reads a number and writes the next
// one. It does not ask before the write whether it still holds the lock.
func (c *client) store(ctx context.Context, sdk *holdfast.Client) error {
	h, err := sdk.Lock("store").Acquire(ctx, holdfast.WithWaitLimit(waitMost))
	if err != nil {
		return err
	}
	err = addOne(c.config.Register, h.Token(), func() { c.rest(rand.N(40 * time.Millisecond)) })
	if err != nil {
		c.shared.tell(message{Trouble: c.config.Name + ": " + err.Error()})
	}
	return h.Release(context.WithoutCancel(ctx))
}

// command is one more thing to do, by name and number.
func (c *client) command(ctx context.Context, line string) {
	var what string
	var n int
	if _, err := fmt.Sscan(line, &what, &n); err != nil {
		return
	}
	switch what {
	case "lost":
		c.shared.suffer(replies{lost: n})
	case "late":
		c.shared.suffer(replies{late: n})
	case "doubled":
		c.shared.suffer(replies{doubled: n})
	case "herd":
		go c.herd(ctx, n)
	case "expiry":
		go c.expiry(ctx, n)
	case "deadlocks":
		go c.deadlocks(ctx, n)
	}
}
