package sharding

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

const (
	minTTL   = time.Second
	maxTTL   = 2 * time.Second       // the grace period of a restore must cover it
	maxPause = 80 * time.Millisecond // for holding a lock, and between acquires
)

var lockNames = []string{"a", "b"}

// counters counts events by name. It is safe for concurrent use.
type counters struct {
	mu     sync.Mutex
	values map[string]int
}

func (c *counters) add(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.values == nil {
		c.values = map[string]int{}
	}
	c.values[name]++
}

func (c *counters) String() (text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(c.values)) {
		text += fmt.Sprintf("%7d  %s\n", c.values[name], name)
	}
	return text
}

// workload runs two clients per namespace and cluster, which compete for the same locks. The SDK client
// is given that cluster's endpoints and follows redirects. The raw client ignores redirects, so it gets
// any grant that its cluster makes by mistake.
type workload struct {
	began   time.Time
	http    *http.Client
	auth    connect.ClientInterceptor
	counts  counters
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	latency atomic.Int64 // of a recent redirect, in nanoseconds

	mu        sync.Mutex // guards the fields below
	holds     []hold
	lastGrant map[[2]string]time.Duration // by client and namespace
}

func rawName(c *devcluster.Cluster) string { return "raw client of " + c.Name }
func sdkName(c *devcluster.Cluster) string { return "SDK client of " + c.Name }

func startWorkload(b *testbed, net *network, namespaces ...string) *workload {
	credentials := b.clusters[0].Credentials
	w := &workload{
		began: time.Now(), lastGrant: map[[2]string]time.Duration{},
		http: &http.Client{Transport: &http.Transport{TLSClientConfig: credentials.TLSConfig(), MaxIdleConnsPerHost: 8}, Timeout: maxTTL},
		auth: bearer(credentials.AdminToken),
	}
	w.ctx, w.cancel = context.WithCancel(b.Context())
	for _, namespace := range namespaces {
		for _, c := range b.clusters {
			// Following the leader would bypass the proxies.
			client := b.sdk(namespace, net.endpoints[c], holdfast.WithTTL(maxTTL), holdfast.WithLeaderFollowing(false),
				holdfast.WithAuthToken(credentials.AdminToken))
			w.repeat(func(lock string) { w.useSDK(client, hold{client: sdkName(c), namespace: namespace, lock: lock}) })
			w.repeat(func(lock string) { w.useRaw(c, namespace, lock) })
		}
	}
	b.Cleanup(w.stop)
	return w
}

func bearer(token string) connect.ClientInterceptor {
	return func(next connect.ClientFunc) connect.ClientFunc {
		return func(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
			info, _ := connect.CallInfoForClientContext(ctx)
			info.RequestHeader().Set("Authorization", "Bearer "+token)
			return next(ctx, spec)
		}
	}
}

func (w *workload) repeat(use func(lock string)) {
	w.running.Go(func() {
		for w.pace() {
			use(lockNames[rand.IntN(len(lockNames))])
		}
	})
}

// pace sleeps between two calls, and reports whether to continue. It sleeps longer on a busy machine, where
// the load would otherwise keep sessions from being renewed.
func (w *workload) pace() bool {
	return sleep(w.ctx, rand.N(maxPause+min(30*time.Duration(w.latency.Load()), maxTTL)))
}

func (w *workload) stop() {
	w.cancel()
	w.running.Wait()
}

func (w *workload) now() time.Duration { return time.Since(w.began) }

func (w *workload) record(h hold) {
	w.counts.add("grants to the " + h.client)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.holds = append(w.holds, h)
	w.lastGrant[[2]string{h.client, h.namespace}] = h.granted
}

func (w *workload) violations() violations {
	w.mu.Lock()
	defer w.mu.Unlock()
	return findViolations(w.holds)
}

// servedSince returns an error unless a client has received a grant after the given time.
func (w *workload) servedSince(since time.Duration, client, namespace string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := w.lastGrant[[2]string{client, namespace}]; last <= since {
		return fmt.Errorf("the %s has had no grant in %s since %v", client, namespace, last)
	}
	return nil
}

func (w *workload) useSDK(client *holdfast.Client, h hold) {
	h.requested = w.now()
	handle, err := client.Lock(h.lock).Acquire(w.ctx)
	if err != nil {
		if w.ctx.Err() == nil {
			failure := &holdfast.Error{Reason: "another error"}
			errors.As(err, &failure)
			w.counts.add(fmt.Sprintf("SDK acquires that failed with %v", failure.Reason))
		}
		return
	}
	h.granted, h.token = w.now(), handle.Token()
	for end := h.granted + rand.N(maxPause); h.until < end; time.Sleep(maxPause / 8) {
		now := w.now()
		if handle.Check() != nil {
			break
		}
		h.until = now
	}
	w.record(h)
	handle.Release(w.ctx)
}

// rawGrant is a grant in an implicit session.
type rawGrant struct {
	hold
	locks   holdfastv1connect.LockServiceClient
	session uint64
	id      int64
}

// trustedFor is how long after sending a request a client may rely on it (HF-2.6).
func trustedFor(ttl time.Duration) time.Duration { return ttl * 99 / 100 }

// acquireRaw returns nil unless the lock is granted.
func (w *workload) acquireRaw(c *devcluster.Cluster, namespace, lock string, ttl time.Duration) *rawGrant {
	g := &rawGrant{
		hold:  hold{client: rawName(c), namespace: namespace, lock: lock, requested: w.now()},
		locks: holdfastv1connect.NewLockServiceClient(connect.NewClient(connecthttp.NewTransport(w.http, anyURL(c)), w.auth)),
	}
	res, err := g.locks.Acquire(w.ctx, &v1.AcquireRequest{
		Namespace: namespace, Name: lock, Ttl: durationpb.New(ttl), Wait: durationpb.New(2 * maxPause),
	})
	if reason := reasonOf(err); reason != v1.ErrorReason_ERROR_REASON_UNSPECIFIED {
		w.counts.add("raw acquires that got " + reason.String())
		if reason == v1.ErrorReason_ERROR_REASON_WRONG_CLUSTER {
			w.latency.Store(min(int64(w.now()-g.requested), 2*w.latency.Load()+int64(time.Millisecond))) // damps outliers
		}
	}
	if res.GetOutcome() != v1.Outcome_OUTCOME_GRANTED || res.GetEnded() != v1.EndReason_END_REASON_UNSPECIFIED {
		return nil
	}
	g.granted, g.until = w.now(), g.requested+trustedFor(ttl)
	g.session, g.id, g.token = res.GetSessionId(), res.GetGrant().GetId(), res.GetGrant().GetToken()
	return g
}

func (w *workload) useRaw(c *devcluster.Cluster, namespace, lock string) {
	g := w.acquireRaw(c, namespace, lock, minTTL)
	if g == nil {
		return
	}
	sleep(w.ctx, rand.N(maxPause))
	g.until = min(g.until, w.now())
	w.record(g.hold)
	_, _ = g.locks.Release(w.ctx, &v1.ReleaseRequest{SessionId: g.session, GrantId: g.id}) // otherwise it expires
}

// holdSilently tries to acquire a lock for a client that hears of no release request, revocation or
// recovery. The client renews until ctx is done or a renewal fails, and relies on the rest of its TTL.
func (w *workload) holdSilently(ctx context.Context, c *devcluster.Cluster, namespace string) error {
	g := w.acquireRaw(c, namespace, lockNames[0], maxTTL)
	if g == nil {
		return fmt.Errorf("%s does not grant %s/%s", c.Name, namespace, lockNames[0])
	}
	g.client = "silent holders"
	w.running.Go(func() {
		for sleep(ctx, maxTTL/10) {
			sent := w.now()
			if _, err := g.locks.Renew(w.ctx, &v1.RenewRequest{SessionId: g.session, GrantId: g.id}); err != nil {
				break
			}
			g.until = sent + trustedFor(maxTTL)
		}
		w.record(g.hold)
	})
	return nil
}
