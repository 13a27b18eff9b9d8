package proxy

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/conformance/internal/hosts"
)

// A link with a DNS name looks like a headless Kubernetes service. Its endpoints have one port at different
// addresses. The name resolves to all of them, and each node advertises a name of its own below it.

var lastName atomic.Int64

// NewName returns a DNS name that no other link has, so that no cache knows it.
func NewName() string { return fmt.Sprintf("c%d.holdfast.test", lastName.Add(1)) }

// listenForName opens a listener for the link's next endpoint.
func (l *Link) listenForName() (net.Listener, error) {
	if l.portOwner == nil {
		owner, err := listen()
		if err != nil {
			return nil, err
		}
		l.portOwner = owner
	}
	port := l.portOwner.Addr().(*net.TCPAddr).Port
	return net.Listen("tcp", net.JoinHostPort(fmt.Sprintf("127.0.0.%d", 2+len(l.endpoints)), strconv.Itoa(port)))
}

// NamedURL returns the URL with the link's DNS name.
func (l *Link) NamedURL() string { return l.urlAt(l.name, l.portOwner) }

// Resolve makes the link's names resolve only to the listed nodes.
func (l *Link) Resolve(nodes []string) error {
	if l.name == "" {
		return errors.New("the actor was not opened with dns")
	}
	var all []string
	for _, ep := range l.endpoints {
		var own []string
		if slices.Contains(nodes, ep.node) {
			own = []string{ep.address}
		}
		if err := hosts.Set(ep.node+"."+l.name, own...); err != nil {
			return err
		}
		all = append(all, own...)
	}
	return hosts.Set(l.name, all...)
}
