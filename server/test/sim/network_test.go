package sim

import (
	"net"
	"sync"
	"syscall"
	"time"
)

// network carries bytes between hosts, late, and between some not at all. What it carries is ordered
// within a connection, as with TCP: nothing is lost unless the connection is. What cannot get through
// waits at its sender until it can, and so arrives long after anybody has asked for it.
type network struct {
	chance *chance
	over   chan struct{} // closed when the world ends

	mu      sync.Mutex
	changed chan struct{}                              // closed when something below changes
	cut     map[[2]string]int                          // faults that cut the way from one to another
	still   map[string]int                             // faults for which nothing leaves or reaches a host
	rough   map[*roughness]bool                        // faults that make it rough
	conns   map[*wire]struct{}                         // that are open
	holds   func(from, to string, message []byte) bool // messages that wait until it changes; may be nil
}

// roughness of the network.
type roughness struct {
	latency time.Duration // of a way, about
	lossy   int           // of a hundred messages, how many have to be sent again
	resets  int           // of a thousand, how many break their connection instead
}

func newNetwork(chance *chance) *network {
	return &network{
		chance: chance, over: make(chan struct{}), changed: make(chan struct{}),
		cut: map[[2]string]int{}, still: map[string]int{}, rough: map[*roughness]bool{},
		conns: map[*wire]struct{}{},
	}
}

// change changes what gets through, and lets all who wait look again.
func (n *network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.changed)
	n.changed = make(chan struct{})
}

// cuts closes ways until the function that it returns is called.
func (n *network) cuts(ways [][2]string) (heal func()) {
	add := func(by int) {
		n.change(func() {
			for _, w := range ways {
				n.cut[w] += by
			}
		})
	}
	add(1)
	return func() { add(-1) }
}

// stills keeps everything from leaving or reaching a host until the function that it returns is called.
func (n *network) stills(host string) (resume func()) {
	n.change(func() { n.still[host]++ })
	return func() { n.change(func() { n.still[host]-- }) }
}

// hold keeps messages on their way for which the function says so, until another one is set.
func (n *network) hold(what func(from, to string, message []byte) bool) {
	n.change(func() { n.holds = what })
}

// awaitTurn waits until a message is not held.
func (n *network) awaitTurn(from, to string, message []byte, stop <-chan struct{}) bool {
	for {
		n.mu.Lock()
		held, changed := n.holds != nil && n.holds(from, to, message), n.changed
		n.mu.Unlock()
		if !held {
			return true
		}
		select {
		case <-changed:
		case <-stop:
			return false
		case <-n.over:
			return false
		}
	}
}

// roughens makes the network slow and lossy until the function that it returns is called. Several faults
// may at a time, and end in any order: the worst of each counts.
func (n *network) roughens(by roughness) (smooth func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rough[&by] = true
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.rough, &by)
	}
}

// worst is how rough the network is. The lock is held.
func (n *network) worst() roughness {
	w := roughness{latency: 500 * time.Microsecond}
	for r := range n.rough {
		w = roughness{max(w.latency, r.latency), max(w.lossy, r.lossy), max(w.resets, r.resets)}
	}
	return w
}

// open tells whether a way is open, and what to wait for if it is not.
func (n *network) open(from, to string) (bool, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut[[2]string{from, to}] == 0 && n.still[from] == 0 && n.still[to] == 0, n.changed
}

// pass takes as long as a message from one host to another, and tells whether it has got there before
// stop was closed.
func (n *network) pass(from, to string, stop <-chan struct{}) bool {
	for {
		open, changed := n.open(from, to)
		if open {
			break
		}
		select {
		case <-changed:
		case <-stop:
			return false
		case <-n.over:
			return false
		}
	}
	n.mu.Lock()
	now := n.worst()
	n.mu.Unlock()
	latency, lossy := now.latency, now.lossy
	wait := n.chance.about(latency)
	for lossy > 0 && n.chance.percent(lossy) {
		wait += n.chance.between(20*time.Millisecond, 200*time.Millisecond)
	}
	select {
	case <-time.After(wait):
	case <-stop:
		return false
	case <-n.over:
		return false
	}
	return true
}

// breaks tells whether a message breaks its connection.
func (n *network) breaks() bool {
	n.mu.Lock()
	resets := n.worst().resets
	n.mu.Unlock()
	return resets > 0 && n.chance.of(1000) < resets
}

// wire is a connection between two hosts: what each writes into its own pipe is carried over to the
// pipe of the other.
type wire struct {
	net      *network
	hosts    [2]string
	inner    [2]net.Conn // the network's ends of the two pipes
	broken   chan struct{}
	breaking sync.Once
}

// connect makes a connection and returns its two ends.
func (n *network) connect(from, to string) (near, far net.Conn) {
	near, nearInner := net.Pipe()
	far, farInner := net.Pipe()
	w := &wire{net: n, hosts: [2]string{from, to}, inner: [2]net.Conn{nearInner, farInner}, broken: make(chan struct{})}
	n.mu.Lock()
	n.conns[w] = struct{}{}
	n.mu.Unlock()
	go w.carry(0)
	go w.carry(1)
	return near, far
}

// carry carries what one side writes to the other. If that side has closed its end, the other learns it
// when the news has got there.
func (w *wire) carry(side int) {
	from, to := w.hosts[side], w.hosts[1-side]
	src, dst := w.inner[side], w.inner[1-side]
	defer func() {
		_ = dst.Close()
		w.net.mu.Lock()
		delete(w.net.conns, w)
		w.net.mu.Unlock()
	}()
	buf := make([]byte, 64<<10)
	for {
		k, err := src.Read(buf)
		if !w.net.awaitTurn(from, to, buf[:k], w.broken) || !w.net.pass(from, to, w.broken) || err != nil {
			return
		}
		if w.net.breaks() {
			w.breakUp()
			return
		}
		if _, err := dst.Write(buf[:k]); err != nil {
			_ = src.Close() // the other side has closed; a real sender would learn it from the answer
			return
		}
	}
}

// breakUp ends a connection at once, for both sides.
func (w *wire) breakUp() {
	w.breaking.Do(func() {
		close(w.broken)
		_ = w.inner[0].Close()
		_ = w.inner[1].Close()
	})
}

// separate breaks the connections between two hosts; they may make new ones.
func (n *network) separate(a, b string) {
	n.mu.Lock()
	var between []*wire
	for w := range n.conns {
		if w.hosts == [2]string{a, b} || w.hosts == [2]string{b, a} {
			between = append(between, w)
		}
	}
	n.mu.Unlock()
	for _, w := range between {
		w.breakUp()
	}
}

// end ends all connections and everything that is under way.
func (n *network) end() {
	close(n.over)
	n.mu.Lock()
	var all []*wire
	for w := range n.conns {
		all = append(all, w)
	}
	n.mu.Unlock()
	for _, w := range all {
		w.breakUp()
	}
}

// address of a host, as net.Addr.
type address string

func (address) Network() string  { return "sim" }
func (a address) String() string { return string(a) }

// refused is what dialling says when nobody listens.
func refused(to string) error {
	return &net.OpError{Op: "dial", Net: "sim", Addr: address(to), Err: syscall.ECONNREFUSED}
}
