package loadgen

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/netip"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
)

const (
	sessionConcurrency = 512 // sessions opened or closed at a time; enough to batch log entries
	fillConcurrency    = 64  // clients that acquire or release their held locks at a time
	closeTimeout       = 30 * time.Second
	// dialTimeout matches the SDK's default.
	dialTimeout = 12 * time.Second
)

// clientSet holds the clients of a run, plus an observer that is used only for reads and watches.
type clientSet struct {
	all        []*holdfast.Client
	observer   *holdfast.Client
	pools      []*connPool   // shared connection pools; empty if clients do not share
	sessionIDs []uint64      // initial session ID of each client
	openTime   time.Duration // time taken to open all sessions
}

// openClients creates the clients and opens their sessions.
func openClients(ctx context.Context, c Config) (*clientSet, error) {
	if err := checkFileLimit(c, openFilesLimit()); err != nil {
		return nil, err
	}
	observer, err := c.Connect(holdfast.WithLeaderFollowing(!c.NoFollowLeader))
	if err != nil {
		return nil, err
	}
	clients := &clientSet{observer: observer}
	leader, err := leaderURL(ctx, observer, c)
	if err != nil {
		clients.close()
		return nil, err
	}
	clients.pools = newPools(c.Connections, c)
	for i := range c.Clients {
		opts := []holdfast.Option{holdfast.WithTTL(c.TTL), holdfast.WithLeaderFollowing(!c.NoFollowLeader)}
		if leader != "" && !c.NoFollowLeader {
			opts = append(opts, holdfast.Endpoints(leader))
		}
		if len(clients.pools) > 0 {
			shared := clients.pools[i%len(clients.pools)]
			opts = append(opts, holdfast.WithTransport(func() http.RoundTripper { return shared }),
				holdfast.WithTLSFiles("", "", "")) // the pool uses c.TLS
		}
		client, err := c.Connect(opts...)
		if err != nil {
			clients.close()
			return nil, err
		}
		clients.all = append(clients.all, client)
	}
	start := time.Now()
	clients.sessionIDs = make([]uint64, len(clients.all))
	err = forEach(ctx, len(clients.all), sessionConcurrency, func(ctx context.Context, i int) (err error) {
		clients.sessionIDs[i], err = clients.all[i].SessionID(ctx)
		return err
	})
	if err != nil {
		clients.close()
		return nil, err
	}
	clients.openTime = time.Since(start)
	return clients, nil
}

// lostSessions counts the clients whose initial session has ended. The SDK replaces an ended
// session, so a changed ID indicates a loss.
func (clients *clientSet) lostSessions(ctx context.Context) (n int64) {
	for i, client := range clients.all {
		if id, err := client.SessionID(ctx); err != nil || id != clients.sessionIDs[i] {
			n++
		}
	}
	return n
}

// leaderURL returns the leader's client URL, or "" if there is none that is safe to use. Clients could
// discover the leader themselves, but each would then keep an idle connection to a follower.
func leaderURL(ctx context.Context, observer *holdfast.Client, c Config) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.Timeout,
		&holdfast.Error{Reason: holdfast.ErrUnavailable, Message: "no response within " + c.Timeout.String()})
	defer cancel()
	status, err := observer.Admin().Status(ctx)
	if err != nil {
		return "", err
	}
	if status.LeaderURL != "" && c.mayFollow(status.LeaderURL) {
		return status.LeaderURL, nil
	}
	return "", nil
}

// mayFollow reports whether connecting to leader neither bypasses TLS nor exposes the token.
func (c Config) mayFollow(leader string) bool {
	hasTLS := func(url string) bool { return strings.HasPrefix(strings.ToLower(url), "https://") }
	return hasTLS(leader) || !slices.ContainsFunc(c.Endpoints, hasTLS) && (!c.HasToken || credentials.Confidential(leader))
}

// reservedFiles is the allowance for file descriptors other than client connections.
const reservedFiles = 100

// checkFileLimit returns an error if the run needs more than limit file descriptors.
func checkFileLimit(c Config, limit uint64) error {
	batches := c.Clients * min(2, c.Outstanding) // maximum in flight
	connections, advice := 2*c.Clients+batches, "share them with --connections"
	switch {
	case c.Scenario == Hold && c.Connections > 0: // only fillConcurrency clients are active at a time
		connections, advice = 2*c.Connections+min(batches, 2*fillConcurrency), "reduce --connections"
	case c.Connections > 0:
		connections, advice = 2*min(c.Clients, c.Connections)+batches, "reduce --clients"
	}
	if need := uint64(connections + reservedFiles); need > limit {
		return fmt.Errorf("%d connections need %d open files, but the limit is %d: raise ulimit -n, or %s",
			connections, need, limit, advice)
	}
	return nil
}

// openFilesLimit returns the soft RLIMIT_NOFILE, which the Go runtime raises to the hard limit at
// startup.
func openFilesLimit() uint64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxUint64
	}
	return limit.Cur
}

// abort closes all clients except the observer concurrently, which fails their pending operations.
func (clients *clientSet) abort() {
	var wg sync.WaitGroup
	for _, client := range clients.all {
		wg.Go(func() { _ = client.Close(context.Background(), holdfast.ReleaseLocks()) }) // on failure, the session expires
	}
	wg.Wait()
}

// close closes all sessions. Any that remain after closeTimeout expire with their TTL.
func (clients *clientSet) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	all := append(clients.all, clients.observer)
	_ = forEach(ctx, len(all), sessionConcurrency, func(ctx context.Context, i int) error {
		_ = all[i].Close(ctx, holdfast.ReleaseLocks())
		return nil
	})
	for _, p := range clients.pools {
		p.close()
	}
}

// forEach calls do for 0 to n-1 with bounded concurrency. It stops at the first error and returns
// it.
func forEach(ctx context.Context, n, concurrency int, do func(context.Context, int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(n, concurrency) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(n) && ctx.Err() == nil; i = next.Add(1) - 1 {
				if err := do(ctx, int(i)); err != nil {
					cancel(err)
					return
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// connPool is a set of HTTP transports shared by several clients, as behind a proxy. Like the SDK,
// it separates three kinds of traffic: session control, which must never be blocked; streams and
// reads; and batches, which use HTTP/1.1 and so need one connection per request in flight.
type connPool struct{ control, data, batches *http.Transport }

func newPools(n int, c Config) []*connPool {
	pools := make([]*connPool, n)
	for i := range pools {
		pools[i] = &connPool{newTransport(2, i, c), newTransport(2, i, c), newTransport(1, i, c)}
	}
	return pools
}

// RoundTrip implements http.RoundTripper.
func (p *connPool) RoundTrip(req *http.Request) (*http.Response, error) {
	return p.transportFor(req.URL.Path).RoundTrip(req)
}

// transportFor selects the transport for an RPC by its URL path.
func (p *connPool) transportFor(procedure string) *http.Transport {
	switch path.Base(procedure) {
	case "OpenSession", "RenewSession", "CloseSession":
		return p.control
	case "Execute":
		return p.batches
	}
	return p.data
}

func (p *connPool) close() {
	for _, t := range []*http.Transport{p.control, p.data, p.batches} {
		t.CloseIdleConnections()
	}
}

// sourceAddresses is the number of loopback addresses that the pools dial from.
const sourceAddresses = 64

// dialFrom returns a dialer that reaches loopback servers from the i-th address in 127.0.1.0/24.
// One source address has only about 28,000 ephemeral ports per destination, and Linux's port search
// becomes slow once half of them are in use.
func dialFrom(i int) func(ctx context.Context, network, address string) (net.Conn, error) {
	remote := &net.Dialer{Timeout: dialTimeout}
	loopback := &net.Dialer{Timeout: dialTimeout, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%sourceAddresses))},
		Control: deferPortSelection}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		node, err := netip.ParseAddrPort(address)
		if runtime.GOOS == "linux" && err == nil && node.Addr().Is4() && node.Addr().IsLoopback() {
			return loopback.DialContext(ctx, network, address)
		}
		return remote.DialContext(ctx, network, address)
	}
}

// deferPortSelection makes Linux choose the source port at connect instead of bind. At bind it must
// find a port that is unused for all destinations, which is slow with thousands of connections.
func deferPortSelection(_, _ string, c syscall.RawConn) error {
	const bindAddressNoPort = 24 // IP_BIND_ADDRESS_NO_PORT, defined only on Linux
	var sockErr error
	err := c.Control(func(fd uintptr) {
		sockErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, bindAddressNoPort, 1)
	})
	return errors.Join(err, sockErr)
}

// newTransport returns a transport restricted to one HTTP version, with or without TLS.
func newTransport(version, pool int, c Config) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(version == 1)
	protocols.SetHTTP2(version == 2)
	protocols.SetUnencryptedHTTP2(version == 2)
	return &http.Transport{
		Proxy:               c.Proxy,
		DialContext:         dialFrom(pool),
		TLSClientConfig:     c.TLS.Clone(),
		Protocols:           protocols,
		DisableCompression:  true,
		IdleConnTimeout:     30 * time.Second,
		MaxIdleConnsPerHost: 1 << 16, // HTTP/1.1: every worker keeps its connection
	}
}
