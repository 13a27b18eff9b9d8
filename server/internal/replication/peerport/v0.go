package peerport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
)

// Commit 9e9b5447 cannot share a cluster with later builds, but its handshake has the same version (HF-10.20). A hello
// without the mark and without a standing comes from that commit or from 810b1277, and only the latter knows kindProbe.

// v0Peers tells which nodes run 9e9b5447.
type v0Peers struct {
	probed   sync.Map    // node ID to whether it does
	expected atomic.Bool // see Port.ExpectV0
}

func (h hello) mayBeV0() bool { return !h.marked && h.standing == Standing{} }

// includes judges a dialer, which cannot be probed because its address is unknown.
func (v *v0Peers) includes(h hello) bool {
	if !h.mayBeV0() {
		v.probed.Delete(h.node)
		return false
	}
	if isV0, ok := v.probed.Load(h.node); ok {
		return isV0.(bool)
	}
	return v.expected.Load()
}

// ExpectV0 makes the port refuse every dialer that may run 9e9b5447, until a probe shows otherwise. Call it if that
// commit has written this node's data.
func (p *Port) ExpectV0() {
	p.v0.expected.Store(true)
	p.disconnect(func(string) bool { return true })
}

func (p *Port) disconnect(match func(node string) bool) {
	if p.raft != nil { // a Prober has no listeners
		p.raft.disconnect(match)
		p.http.disconnect(match)
	}
}

// CheckBuild returns an error if a node ran 9e9b5447 when it last responded.
func (p *Port) CheckBuild(node string) error {
	if isV0, ok := p.v0.probed.Load(node); ok && isV0.(bool) {
		return errV0(node, "")
	}
	return nil
}

func errV0(node, address string) error {
	return &HandshakeError{
		Addr: address, Code: codeVersion, Node: node,
		message: fmt.Sprintf("node %s runs commit 9e9b5447, which cannot share a cluster with this version; upgrade it too", node),
	}
}

// refuseV0 rejects a dialer in the only terms that it can show to its operator.
func (p *Port) refuseV0(conn net.Conn, theirs hello) error {
	reply := p.hello(byte(statusBadVersion))
	reply.version = version + 1
	if named := reply.node + " (refuses commit 9e9b5447)"; len(named) <= maxIDBytes {
		reply.node = named
	}
	return errors.Join(errV0(theirs.node, ""), reply.write(conn))
}

// checkNotV0 probes a node that has accepted a connection, unless its build is known to be later than 9e9b5447.
func (p *Port) checkNotV0(ctx context.Context, address string, theirs hello) error {
	if !theirs.mayBeV0() {
		p.v0.probed.Delete(theirs.node)
		return nil
	}
	if isV0, ok := p.v0.probed.Load(theirs.node); ok && !isV0.(bool) {
		return nil
	}
	_, err := p.dial(ctx, kindProbe, "", address) // a probe always ends with an error
	reply, ok := errors.AsType[*HandshakeError](err)
	if !ok || reply.Node != theirs.node {
		return fmt.Errorf("identify the build of node %s: %w", theirs.node, err)
	}
	p.v0.probed.Store(theirs.node, reply.status == statusBadKind)
	if reply.status != statusBadKind {
		return nil
	}
	p.disconnect(func(node string) bool { return node == theirs.node })
	return errV0(theirs.node, address)
}
