package sim

import (
	"net"
	"sync"
	"syscall"
	"time"
)

// network simulates TCP between hosts. Data is ordered within a connection and is lost only if the
// connection breaks. Data sent during a partition is delivered when the partition heals.
type network struct {
	rng  *lockedRand
	done chan struct{} // closed when the simulation ends

	mu          sync.Mutex
	changed     chan struct{}                              // closed and replaced by update
	cut         map[[2]string]int                          // number of active cuts per directed link
	isolated    map[string]int                             // number of active isolations per host
	impairments map[*impairment]bool                       // active latency and loss faults
	conns       map[*connection]struct{}                   // open connections
	filter      func(from, to string, message []byte) bool // matches messages to block; may be nil
}

// impairment describes degraded network conditions.
type impairment struct {
	latency        time.Duration // mean one-way latency
	lossPercent    int           // percentage of messages delayed by retransmission
	resetsPerMille int           // messages per 1,000 that reset their connection
}

func newNetwork(rng *lockedRand) *network {
	return &network{
		rng: rng, done: make(chan struct{}), changed: make(chan struct{}),
		cut: map[[2]string]int{}, isolated: map[string]int{}, impairments: map[*impairment]bool{},
		conns: map[*connection]struct{}{},
	}
}

// update runs f with n.mu held and wakes all blocked senders.
func (n *network) update(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.changed)
	n.changed = make(chan struct{})
}

// cutLinks blocks the given directed links until heal is called.
func (n *network) cutLinks(links [][2]string) (heal func()) {
	add := func(delta int) {
		n.update(func() {
			for _, link := range links {
				n.cut[link] += delta
			}
		})
	}
	add(1)
	return func() { add(-1) }
}

// isolate blocks all traffic to and from a host until resume is called.
func (n *network) isolate(host string) (resume func()) {
	n.update(func() { n.isolated[host]++ })
	return func() { n.update(func() { n.isolated[host]-- }) }
}

// block delays messages that match filter until the filter is replaced. A nil filter matches
// nothing.
func (n *network) block(filter func(from, to string, message []byte) bool) {
	n.update(func() { n.filter = filter })
}

// awaitUnblocked waits until the filter lets a message through. It returns false if stopped first.
func (n *network) awaitUnblocked(from, to string, message []byte, stop <-chan struct{}) bool {
	for {
		n.mu.Lock()
		held, changed := n.filter != nil && n.filter(from, to, message), n.changed
		n.mu.Unlock()
		if !held {
			return true
		}
		select {
		case <-changed:
		case <-stop:
			return false
		case <-n.done:
			return false
		}
	}
}

// impair degrades the network until restore is called. Impairments can overlap and end in any
// order.
func (n *network) impair(imp impairment) (restore func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.impairments[&imp] = true
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.impairments, &imp)
	}
}

// worst returns the maximum of each field over the active impairments. The caller must hold n.mu.
func (n *network) worst() impairment {
	worst := impairment{latency: 500 * time.Microsecond}
	for r := range n.impairments {
		worst = impairment{max(worst.latency, r.latency), max(worst.lossPercent, r.lossPercent), max(worst.resetsPerMille, r.resetsPerMille)}
	}
	return worst
}

// linkUp reports whether a link is usable, and returns a channel that is closed on the next update.
func (n *network) linkUp(from, to string) (bool, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut[[2]string{from, to}] == 0 && n.isolated[from] == 0 && n.isolated[to] == 0, n.changed
}

// transmit waits until the link is up and then for one message's latency. It returns false if stop
// is closed or the simulation ends first.
func (n *network) transmit(from, to string, stop <-chan struct{}) bool {
	for {
		open, changed := n.linkUp(from, to)
		if open {
			break
		}
		select {
		case <-changed:
		case <-stop:
			return false
		case <-n.done:
			return false
		}
	}
	n.mu.Lock()
	conditions := n.worst()
	n.mu.Unlock()
	latency, lossPercent := conditions.latency, conditions.lossPercent
	wait := n.rng.jitter(latency)
	for lossPercent > 0 && n.rng.percent(lossPercent) {
		wait += n.rng.between(20*time.Millisecond, 200*time.Millisecond)
	}
	select {
	case <-time.After(wait):
	case <-stop:
		return false
	case <-n.done:
		return false
	}
	return true
}

// shouldReset randomly decides whether a message resets its connection.
func (n *network) shouldReset() bool {
	n.mu.Lock()
	resetsPerMille := n.worst().resetsPerMille
	n.mu.Unlock()
	return resetsPerMille > 0 && n.rng.intN(1000) < resetsPerMille
}

// connection joins two hosts. Each host has its own pipe, and the network copies data between them.
type connection struct {
	net       *network
	hosts     [2]string
	inner     [2]net.Conn // the network's ends of the two pipes
	broken    chan struct{}
	resetOnce sync.Once
}

// connect creates a connection and returns its two ends.
func (n *network) connect(from, to string) (near, far net.Conn) {
	near, nearInner := net.Pipe()
	far, farInner := net.Pipe()
	c := &connection{net: n, hosts: [2]string{from, to}, inner: [2]net.Conn{nearInner, farInner}, broken: make(chan struct{})}
	n.mu.Lock()
	n.conns[c] = struct{}{}
	n.mu.Unlock()
	go c.forward(0)
	go c.forward(1)
	return near, far
}

// forward copies data from one side to the other. A close is subject to the same delays as data.
func (c *connection) forward(side int) {
	from, to := c.hosts[side], c.hosts[1-side]
	src, dst := c.inner[side], c.inner[1-side]
	defer func() {
		_ = dst.Close()
		c.net.mu.Lock()
		delete(c.net.conns, c)
		c.net.mu.Unlock()
	}()
	buf := make([]byte, 64<<10)
	for {
		k, err := src.Read(buf)
		if !c.net.awaitUnblocked(from, to, buf[:k], c.broken) || !c.net.transmit(from, to, c.broken) || err != nil {
			return
		}
		if c.net.shouldReset() {
			c.reset()
			return
		}
		if _, err := dst.Write(buf[:k]); err != nil {
			_ = src.Close() // the receiver has closed; TCP would send a reset
			return
		}
	}
}

// reset closes both sides immediately and drops data in flight.
func (c *connection) reset() {
	c.resetOnce.Do(func() {
		close(c.broken)
		_ = c.inner[0].Close()
		_ = c.inner[1].Close()
	})
}

// resetConns resets all connections between two hosts. They can reconnect.
func (n *network) resetConns(a, b string) {
	n.mu.Lock()
	var between []*connection
	for c := range n.conns {
		if c.hosts == [2]string{a, b} || c.hosts == [2]string{b, a} {
			between = append(between, c)
		}
	}
	n.mu.Unlock()
	for _, c := range between {
		c.reset()
	}
}

// close resets all connections and releases blocked senders.
func (n *network) close() {
	close(n.done)
	n.mu.Lock()
	var all []*connection
	for c := range n.conns {
		all = append(all, c)
	}
	n.mu.Unlock()
	for _, c := range all {
		c.reset()
	}
}

// address implements net.Addr.
type address string

func (address) Network() string  { return "sim" }
func (a address) String() string { return string(a) }

// connRefused returns the error for dialing a host without a listener.
func connRefused(to string) error {
	return &net.OpError{Op: "dial", Net: "sim", Addr: address(to), Err: syscall.ECONNREFUSED}
}
