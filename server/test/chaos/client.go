package chaos

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// ClientConfig configures a client process.
type ClientConfig struct {
	Name        string
	Endpoints   []string
	RegisterURL string // base URL of the register server
	Crowd       int    // if not 0, the process runs this many crowd clients instead of the workloads
}

const (
	ttl         = 5 * time.Second
	maxWait     = 5 * time.Second
	stepTimeout = 20 * time.Second // limit for one workload step, including retries

	// registerLock is long enough not to occur in ciphertext by chance; see scanRaftFiles.
	registerLock = "fenced-register"
)

// client runs the workloads of one client process through the public Go SDK.
type client struct {
	config    ClientConfig
	reporter  *reporter
	stop      chan struct{}
	token     string // empty on an open cluster
	tls       *tls.Config
	epoch     atomic.Uint32 // selects the simple locks
	namespace string        // empty for the default

	mu      sync.Mutex
	current *holdfast.Client
}

// RunClient runs the workloads until it reads "stop" or EOF from in. Other input lines inject
// client-side faults or start bursts of load. It writes a gob record of every RPC to out.
func RunClient(ctx context.Context, config ClientConfig, in io.Reader, out io.Writer) error {
	c := &client{config: config, reporter: newReporter(out), stop: make(chan struct{})}
	if err := c.loadCredentials(); err != nil {
		return err
	}
	go func() {
		lines := bufio.NewScanner(in)
		for lines.Scan() {
			if lines.Text() == "stop" {
				break
			}
			c.handleCommand(ctx, lines.Text())
		}
		close(c.stop) // also reached on EOF, when the harness has exited
	}()
	if config.Crowd > 0 {
		c.runCrowd(ctx)
		return nil
	}
	caching := c.sibling()
	caching.namespace = cachedNamespace
	var wg sync.WaitGroup
	wg.Go(func() { caching.run(ctx, caching.cachedStep, caching.cachedStep) })
	c.run(ctx, c.simpleLockStep, c.simpleLockStep, c.hierarchyStep, c.hierarchyStep, c.registerStep)
	wg.Wait()
	return nil
}

// sibling returns a client of the same process that has its own SDK client.
func (c *client) sibling() *client {
	return &client{config: c.config, reporter: c.reporter, stop: c.stop, token: c.token, tls: c.tls}
}

// run repeats each step in its own goroutine until the client is stopped, and then closes the SDK client.
func (c *client) run(ctx context.Context, steps ...func(context.Context, *holdfast.Client) error) {
	var wg sync.WaitGroup
	for i, work := range steps {
		wg.Go(func() { c.repeat(ctx, i, work) })
	}
	wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if current := c.sdkClient(); current != nil {
		_ = current.Close(ctx, holdfast.ReleaseLocks()) // on failure the session expires
	}
}

// sdkClient returns the current SDK client, creating one if needed. It returns nil on failure.
func (c *client) sdkClient() *holdfast.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil {
		created, err := c.newClient()
		if isOneOf(err, forbiddenErrors) {
			c.reporter.report(message{Violation: c.config.Name + ": " + err.Error()})
		}
		if err != nil {
			return nil
		}
		c.current = created
	}
	return c.current
}

func (c *client) newClient() (*holdfast.Client, error) {
	options := []holdfast.Option{holdfast.Endpoints(c.config.Endpoints...), holdfast.WithTTL(ttl), holdfast.WithTransport(c.newRecorder)}
	if c.namespace != "" {
		options = append(options, holdfast.WithNamespace(c.namespace))
	}
	if c.token != "" {
		options = append(options, holdfast.WithAuthToken(c.token))
	}
	return holdfast.New(options...)
}

// discard drops an SDK client whose session has ended, unless it was already replaced.
func (c *client) discard(expired *holdfast.Client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == expired {
		c.current = nil
	}
}

// sleep waits for d. It returns false if the client is stopped first.
func (c *client) sleep(d time.Duration) bool {
	select {
	case <-c.stop:
		return false
	case <-time.After(d):
		return true
	}
}

// repeat runs a workload step in a loop until the client is stopped.
func (c *client) repeat(ctx context.Context, worker int, work func(context.Context, *holdfast.Client) error) {
	for c.sleep(rand.N(80 * time.Millisecond)) {
		current := c.sdkClient()
		if current == nil {
			continue
		}
		step, cancel := context.WithTimeout(ctx, stepTimeout)
		err := work(step, current)
		cancel()
		if err == nil {
			continue
		}
		if isOneOf(err, sessionLostErrors) {
			c.discard(current)
		}
		if isOneOf(err, forbiddenErrors) {
			c.reporter.report(message{Violation: fmt.Sprintf("%s, worker %d: %v", c.config.Name, worker, err)})
		}
	}
}

var (
	// sessionLostErrors indicate that the session or one of its grants has ended.
	sessionLostErrors = []error{holdfast.ErrSessionExpired, holdfast.ErrSessionNotFound, holdfast.ErrLost, holdfast.ErrClosed}
	// forbiddenErrors are violations, because no injected fault should cause them.
	forbiddenErrors = []error{holdfast.ErrInternal, holdfast.ErrInvalidArgument, holdfast.ErrInvalidName, holdfast.ErrInvalidMode,
		holdfast.ErrInvalidTTL, holdfast.ErrRequestIDReused, holdfast.ErrStaleRequest, holdfast.ErrPermissionDenied,
		holdfast.ErrUnauthenticated, holdfast.ErrForked, holdfast.ErrRevoked, holdfast.ErrCompacted}
)

func isOneOf(err error, list []error) bool {
	return slices.ContainsFunc(list, func(e error) bool { return errors.Is(err, e) })
}

// simpleLockStep acquires and releases one of the two top-level locks that Porcupine checks. It
// ignores cancellation, which the Porcupine model does not support.
func (c *client) simpleLockStep(ctx context.Context, sdk *holdfast.Client) error {
	ctx = context.WithoutCancel(ctx)
	lock := sdk.Lock(simpleLocks(c.epoch.Load())[rand.IntN(2)])
	if rand.IntN(3) == 0 {
		lock = lock.Shared()
	}
	h, err := lock.Acquire(ctx, holdfast.WithWaitLimit([]time.Duration{0, time.Second, maxWait}[rand.IntN(3)]))
	if err != nil {
		return err
	}
	c.sleep(rand.N(30 * time.Millisecond))
	return h.Release(ctx)
}

// hierarchyStep locks a hierarchical name in a random mode or takes permits, and may then upgrade or
// acquire a second lock. Concurrent steps can deadlock.
func (c *client) hierarchyStep(ctx context.Context, sdk *holdfast.Client) error {
	names := []string{"t", "t/a", "t/a/b", "t/a/c", "t/b", "t/bc", "u"}
	pick := func() holdfast.Lockable {
		if rand.IntN(5) == 0 {
			return sdk.Semaphore("t/pool", 3).Take(1 + rand.IntN(2))
		}
		modes := []holdfast.Mode{holdfast.Exclusive, holdfast.Shared, holdfast.IntentionShared, holdfast.IntentionExclusive}
		return sdk.Lock(names[rand.IntN(len(names))]).Mode(modes[rand.IntN(len(modes))])
	}
	options := []holdfast.AcquireOption{holdfast.WithWaitLimit(rand.N(maxWait)), holdfast.WithPriority(rand.IntN(3) - 1)}
	if rand.IntN(4) == 0 {
		options = append(options, holdfast.WithLease(500*time.Millisecond))
	}
	h, err := pick().Acquire(ctx, options...)
	if err != nil {
		return err
	}
	defer func() { _ = h.Release(context.WithoutCancel(ctx)) }()
	c.sleep(rand.N(20 * time.Millisecond))
	switch rand.IntN(4) {
	case 0:
		if h.Claims()[0].Take == 0 {
			err = h.Upgrade(ctx, holdfast.WithWaitLimit(time.Second))
		}
	case 1:
		var inner *holdfast.Handle
		entry := []holdfast.AcquireOption{holdfast.WithParent(h), holdfast.WithOwner(h.Owner()), holdfast.WithParent(nil)}[rand.IntN(3)]
		inner, err = pick().Acquire(h.Context(), entry, holdfast.WithWaitLimit(time.Second))
		if errors.Is(err, holdfast.ErrSelfDeadlock) {
			return nil // it did not enter h, and conflicts with it
		}
		if err == nil {
			err = inner.Release(context.WithoutCancel(ctx))
		}
	}
	if h.Err() != nil {
		return nil // the lease expired
	}
	return err
}

// registerStep increments the registers under a lock. It deliberately does not check the handle
// before writing, so only the fencing token protects the write.
func (c *client) registerStep(ctx context.Context, sdk *holdfast.Client) error {
	requested := now()
	h, err := sdk.Lock(registerLock).Acquire(ctx, holdfast.WithWaitLimit(maxWait))
	if err != nil {
		return err
	}
	use := &registerUse{Requested: requested, Granted: now(), Token: h.Token()}
	err = increment(c.config.RegisterURL, h.Token(), func() { c.sleep(rand.N(40 * time.Millisecond)) })
	if err != nil {
		c.reporter.report(message{Violation: c.config.Name + ": " + err.Error()})
	}
	c.reporter.report(message{Use: use})
	return h.Release(context.WithoutCancel(ctx))
}

// handleCommand executes a line from the harness. The line has a name followed by a percentage or a
// count, such as "lost 30" or "herd 150".
func (c *client) handleCommand(ctx context.Context, line string) {
	var name string
	var n int
	if _, err := fmt.Sscan(line, &name, &n); err != nil {
		return
	}
	switch name {
	case "lost":
		c.reporter.setRates(faultRates{lost: n})
	case "delayed":
		c.reporter.setRates(faultRates{delayed: n})
	case "duplicated":
		c.reporter.setRates(faultRates{duplicated: n})
	case "epoch":
		c.epoch.Store(uint32(n))
	case "herd":
		go c.thunderingHerd(ctx, n)
	case "expiry":
		go c.massExpiry(ctx, n)
	case "deadlocks":
		go c.deadlockStorm(ctx, n)
	}
}
