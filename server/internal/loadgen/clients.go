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
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	openAtOnce = 512 // sessions that are opened or closed at the same time: enough to share entries of the log
	fillAtOnce = 64  // clients that acquire or release the locks they hold at the same time
	closeLimit = 30 * time.Second
	// dialTimeout is that of the SDK.
	dialTimeout = 12 * time.Second
)

// clients are those of a run, each with its session, and one that only looks.
type clients struct {
	all      []*holdfast.Client
	observer *holdfast.Client
	pools    []*pool       // that they share; none if each has connections of its own
	ids      []uint64      // of their sessions
	took     time.Duration // until all sessions were open
}

// openClients makes the clients and opens their sessions.
func openClients(ctx context.Context, c Config) (*clients, error) {
	if err := enoughFiles(c, openFilesLimit()); err != nil {
		return nil, err
	}
	cs := &clients{}
	observer, err := c.Connect(holdfast.WithLeaderFollowing(!c.Stay))
	if err != nil {
		return nil, err
	}
	cs.observer = observer
	leader, err := leaderURL(ctx, observer, c.Timeout)
	if err != nil {
		cs.close()
		return nil, err
	}
	cs.pools = newPools(c.Connections, c)
	for i := range c.Clients {
		opts := []holdfast.Option{holdfast.WithTTL(c.TTL), holdfast.WithLeaderFollowing(!c.Stay)}
		if leader != "" && !c.Stay {
			opts = append(opts, holdfast.Endpoints(leader))
		}
		if len(cs.pools) > 0 {
			shared := cs.pools[i%len(cs.pools)]
			opts = append(opts, holdfast.WithTransport(func() http.RoundTripper { return shared }))
		}
		client, err := c.Connect(opts...)
		if err != nil {
			cs.close()
			return nil, err
		}
		cs.all = append(cs.all, client)
	}
	began := time.Now()
	cs.ids = make([]uint64, len(cs.all))
	err = each(ctx, len(cs.all), openAtOnce, func(ctx context.Context, i int) (err error) {
		cs.ids[i], err = cs.all[i].SessionID(ctx)
		return err
	})
	if err != nil {
		cs.close()
		return nil, err
	}
	cs.took = time.Since(began)
	return cs, nil
}

// lost is how many sessions have ended by themselves: a client whose session has opens another one.
func (cs *clients) lost(ctx context.Context) (n int64) {
	for i, client := range cs.all {
		if now, err := client.SessionID(ctx); err != nil || now != cs.ids[i] {
			n++
		}
	}
	return n
}

// leaderURL is where the leader is, or empty if nobody leads just now. Clients are told to ask there
// first. They would find it by themselves, but each would keep the connection on which it asked
// somebody else, and ten thousand of those are in the way.
func leaderURL(ctx context.Context, observer *holdfast.Client, timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout,
		&holdfast.Error{Reason: holdfast.ReasonUnavailable, Message: "no answer within " + timeout.String()})
	defer cancel()
	status, err := observer.Admin().Status(ctx)
	if err != nil {
		return "", err
	}
	for _, m := range status.Members {
		if m.NodeID == status.LeaderID {
			return m.ClientURL, nil
		}
	}
	return "", nil
}

// filesBeside is how many files are open beside the connections of the clients.
const filesBeside = 100

// enoughFiles says so if the connections would be too many for this process.
func enoughFiles(c Config, limit uint64) error {
	batches := c.Clients * min(2, c.Outstanding) // under way at the same time
	connections, way := 2*c.Clients+batches, "share them with --connections"
	switch {
	case c.Scenario == Unary && c.version() == 2:
		return nil // all share a few
	case c.Scenario == Unary:
		connections, way = c.Clients*c.Outstanding, "have fewer clients"
	case c.Scenario == Hold && c.Connections > 0: // few fill at the same time, and leave their connections to the next
		connections, way = 2*c.Connections+min(batches, 2*fillAtOnce), "share fewer"
	case c.Connections > 0:
		connections, way = 2*min(c.Clients, c.Connections)+batches, "have fewer clients"
	}
	if need := uint64(connections + filesBeside); need > limit {
		return fmt.Errorf("%d connections need %d open files, and the limit is %d: raise ulimit -n, or %s",
			connections, need, limit, way)
	}
	return nil
}

// openFilesLimit is how many files this process may have open; the Go runtime raises the soft limit
// to the hard one when it starts.
func openFilesLimit() uint64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxUint64
	}
	return limit.Cur
}

// leave closes all clients but the observer at the same time, which ends what they wait for.
func (cs *clients) leave() {
	var all sync.WaitGroup
	for _, client := range cs.all {
		all.Go(func() { _ = client.Close(context.Background()) }) // what it cannot tell ends with its ttl
	}
	all.Wait()
}

// close ends the sessions. What cannot be told to the service in time ends with its ttl.
func (cs *clients) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeLimit)
	defer cancel()
	everyone := append(cs.all, cs.observer)
	_ = each(ctx, len(everyone), openAtOnce, func(ctx context.Context, i int) error {
		_ = everyone[i].Close(ctx)
		return nil
	})
	for _, p := range cs.pools {
		p.close()
	}
}

// each does something for 0 to n-1, so many at the same time, until all is done or one fails.
func each(ctx context.Context, n, atOnce int, do func(context.Context, int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var all sync.WaitGroup
	for range min(n, atOnce) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(n) && ctx.Err() == nil; i = next.Add(1) - 1 {
				if err := do(ctx, int(i)); err != nil {
					cancel(err)
					return
				}
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// pool is a set of HTTP transports that several clients share, as they would behind one proxy. It
// keeps apart what the SDK keeps apart: renewals, which nothing may block; streams and reads; and
// batches, which go over HTTP/1.1, so that those under way have a connection each.
type pool struct{ control, data, batches *http.Transport }

func newPools(n int, c Config) []*pool {
	pools := make([]*pool, n)
	for i := range pools {
		pools[i] = &pool{newTransport(2, c), newTransport(2, c), newTransport(1, c)}
		for _, t := range []*http.Transport{pools[i].control, pools[i].data, pools[i].batches} {
			t.DialContext = dialFrom(i)
		}
	}
	return pools
}

// RoundTrip sends a call over the connection for its kind.
func (p *pool) RoundTrip(req *http.Request) (*http.Response, error) {
	return p.of(req.URL.Path).RoundTrip(req)
}

// of finds the transport of a call, by the path of its URL.
func (p *pool) of(call string) *http.Transport {
	switch path.Base(call) {
	case "OpenSession", "RenewSession", "CloseSession":
		return p.control
	case "Execute":
		return p.batches
	}
	return p.data
}

func (p *pool) close() {
	for _, t := range []*http.Transport{p.control, p.data, p.batches} {
		t.CloseIdleConnections()
	}
}

// sources is from how many addresses of this machine the clients call.
const sources = 64

// dialFrom calls a node on this machine from the ith address of the loopback network, as clients on
// other machines call from theirs. From one address there are 28,000 ports to call one node from, and
// once half of them are taken Linux searches through the other half for every connection.
func dialFrom(i int) func(ctx context.Context, network, address string) (net.Conn, error) {
	anywhere := &net.Dialer{Timeout: dialTimeout}
	here := &net.Dialer{Timeout: dialTimeout, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%sources))},
		Control: choosePortLate}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		node, err := netip.ParseAddrPort(address)
		if runtime.GOOS == "linux" && err == nil && node.Addr().Is4() && node.Addr().IsLoopback() {
			return here.DialContext(ctx, network, address)
		}
		return anywhere.DialContext(ctx, network, address)
	}
}

// choosePortLate lets Linux choose the port when it knows whom we call, and not before, when it would look for one
// that nobody uses for any call: that takes long once thousands are in use.
func choosePortLate(_, _ string, c syscall.RawConn) error {
	const bindAddressNoPort = 24 // IP_BIND_ADDRESS_NO_PORT, which other systems lack
	var failed error
	err := c.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, bindAddressNoPort, 1)
	})
	return errors.Join(err, failed)
}

// newTransport speaks one version of HTTP, without TLS or, to https endpoints, with it.
func newTransport(version int, c Config) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(version == 1)
	protocols.SetHTTP2(version == 2)
	protocols.SetUnencryptedHTTP2(version == 2)
	return &http.Transport{
		Proxy:               c.Proxy,
		DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSClientConfig:     c.TLS.Clone(),
		Protocols:           protocols,
		DisableCompression:  true,
		IdleConnTimeout:     30 * time.Second,
		MaxIdleConnsPerHost: 1 << 16, // HTTP/1.1: every worker keeps its connection
	}
}
