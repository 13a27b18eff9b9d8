package proxy

import (
	"crypto/tls"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"
)

// These limits make a runaway client fail its case instead of exhausting the runner's memory.
const (
	maxTracedCalls  = 50_000   // per client
	maxSummaryBytes = 16 << 10 // per stream
	maxMessageBytes = 16 << 20
)

// Rule injects a fault into the calls that contain an operation.
type Rule struct {
	Op string // an Op.Kind, or "any"
	// drop-request, drop-response, duplicate, delay-response or error
	Action string
	Delay  time.Duration
	Reason string   // for the error action: a name that operation.Status knows
	Leader string   // for the error action: the node to report as leader or as the home
	Nodes  []string // nodes to which the rule applies; nil means all
	Skip   int      // number of matching calls to let through first
	Times  int      // number of calls to affect; 0 means unlimited

	RetryAfter time.Duration // for the error action

	applied bool
}

// Call is the trace record of one RPC.
type Call struct {
	At       time.Time
	Took     time.Duration
	Node     string
	Method   string
	Protocol string
	Session  uint64
	Ops      []Op
	Response string // short summary
	Fault    string // action of the rule that was applied, if any
	Refused  bool   // the node failed a unary call with UNAUTHENTICATED or PERMISSION_DENIED
	Done     bool
}

// Link connects one client to the cluster through a proxy endpoint per node. The endpoints share
// the fault rules and the trace. A Link is safe for concurrent use.
type Link struct {
	TLS   *TLS // nil for plaintext
	start time.Time

	name      string       // the DNS name; empty if the endpoints are addressed by their ports
	portOwner net.Listener // reserves the port of a link with a name

	mu         sync.Mutex
	rules      []*Rule
	calls      []*Call
	overflowed bool // the trace exceeded maxTracedCalls
	sessions   []uint64
	endpoints  []*endpoint

	redirectBase string // see RedirectTo
}

// NewLink starts an endpoint for each entry of nodes, which maps node names to base URLs.
// backendTLS is used for those that start with https. dnsName is empty or from NewName.
func NewLink(nodes map[string]string, dnsName string, tlsSetup *TLS, backendTLS *tls.Config) (*Link, error) {
	l := &Link{TLS: tlsSetup, start: time.Now(), name: dnsName}
	names := make([]string, 0, len(nodes))
	for name := range nodes {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		ep, err := newEndpoint(l, name, nodes[name], backendTLS)
		if err != nil {
			l.Close()
			return nil, err
		}
		l.endpoints = append(l.endpoints, ep)
	}
	if dnsName != "" {
		if err := l.Resolve(names); err != nil {
			l.Close()
			return nil, err
		}
	}
	return l, nil
}

// urlAt returns the URL of a host with the port of a listener.
func (l *Link) urlAt(host string, ln net.Listener) string {
	address := net.JoinHostPort(host, strconv.Itoa(ln.Addr().(*net.TCPAddr).Port))
	if l.TLS != nil {
		return "https://" + address
	}
	return "http://" + address
}

// URL returns the proxy URL for a node, or "" if the node is unknown.
func (l *Link) URL(node string) string {
	for _, ep := range l.endpoints {
		if ep.node == node {
			return ep.url
		}
	}
	return ""
}

// URLs returns the proxy URLs of the listed nodes in that order, or of all nodes if only is empty.
func (l *Link) URLs(only []string) []string {
	var urls []string
	inOrderGiven := func(a, b *endpoint) int { return slices.Index(only, a.node) - slices.Index(only, b.node) }
	for _, ep := range slices.SortedStableFunc(slices.Values(l.endpoints), inOrderGiven) {
		if len(only) == 0 || slices.Contains(only, ep.node) {
			urls = append(urls, ep.url)
		}
	}
	return urls
}

// Add appends a rule. Only the first active rule that matches a call is applied.
func (l *Link) Add(r Rule) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rules = append(l.rules, &r)
}

// Unapplied returns the rules that have not affected any call.
func (l *Link) Unapplied() (rules []Rule) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.rules {
		if !r.applied {
			rules = append(rules, *r)
		}
	}
	return rules
}

// Cut resets existing and new connections to the listed nodes, or to all nodes if only is empty.
func (l *Link) Cut(only []string) { l.each(only, func(ep *endpoint) { ep.gate.sever() }) }

// Freeze blocks all traffic to and from the listed nodes without closing connections.
func (l *Link) Freeze(only []string) { l.each(only, func(ep *endpoint) { ep.gate.freeze() }) }

// FreezeStreams blocks only streaming responses, like a proxy that buffers response bodies.
func (l *Link) FreezeStreams(only []string) { l.each(only, func(ep *endpoint) { ep.streams.freeze() }) }

// Heal undoes Cut, Freeze and FreezeStreams. Rules remain active.
func (l *Link) Heal() {
	l.each(nil, func(ep *endpoint) {
		ep.gate.heal()
		ep.streams.heal()
	})
}

// Clear heals the link and removes all rules.
func (l *Link) Clear() {
	l.mu.Lock()
	l.rules = nil
	l.mu.Unlock()
	l.Heal()
}

func (l *Link) each(only []string, do func(*endpoint)) {
	for _, ep := range l.endpoints {
		if len(only) == 0 || slices.Contains(only, ep.node) {
			do(ep)
		}
	}
}

// Calls returns a copy of the trace.
func (l *Link) Calls() []Call {
	l.mu.Lock()
	defer l.mu.Unlock()
	calls := make([]Call, 0, len(l.calls))
	for _, c := range l.calls {
		calls = append(calls, *c)
	}
	return calls
}

// Overflowed reports whether the client made more calls than the trace can hold.
func (l *Link) Overflowed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.overflowed
}

// Sessions returns the IDs of the sessions that the client opened, oldest first.
func (l *Link) Sessions() []uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.sessions)
}

// Start returns the creation time of the link.
func (l *Link) Start() time.Time { return l.start }

// Close stops all endpoints.
func (l *Link) Close() {
	l.Clear()
	for _, ep := range l.endpoints {
		ep.close()
	}
	if l.portOwner != nil {
		_ = l.portOwner.Close()
	}
}
