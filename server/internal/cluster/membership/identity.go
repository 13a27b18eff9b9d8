package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// CheckIdentity returns an error if this node must not serve clients: it is a copy of a running node, or,
// after a restart, its cluster has been superseded or is not the one in Config.Join. It must be called
// before Run.
//
// The port's OnForeign hook must send the errors of Referee.Judge to fatal, from which this method
// takes them.
func (m *Manager) CheckIdentity(ctx context.Context, restarted bool, fatal <-chan error) error {
	if err := m.checkNotClone(ctx); err != nil || !restarted {
		return err
	}
	if err := m.checkNotSuperseded(ctx, fatal); err != nil {
		return err
	}
	return m.checkCluster(ctx)
}

// checkNotClone fails if another process with this node's ID is running at its address in the Raft
// configuration. The two would share one vote, and each would lack entries that the other
// acknowledged. The check also runs if the address is unchanged, because a cloned machine may
// advertise the original's address.
func (m *Manager) checkNotClone(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	self, isMember := m.member(m.node.ID())
	if !isMember || !m.port.HasCloneAt(ctx, self.Address) {
		return nil
	}
	return m.cloneError(self.Address)
}

func (m *Manager) cloneError(address string) error {
	return &SafetyError{fmt.Sprintf("data directory %s is a copy: node %s is already running at %s", m.config.Dir.Path(), m.node.ID(), address),
		"to add a node, start it with an empty data directory and --join"}
}

// checkNoCopies fails if this node is the only member, and a copy of it runs at one of the addresses. Copies
// of a recovered directory each record their own address, so checkNotClone does not find them. The calls
// are sequential, because one that reaches this node would hide the result of another.
func (m *Manager) checkNoCopies(ctx context.Context, addresses []string) error {
	if len(m.memberAddresses()) > 0 {
		return nil
	}
	for _, address := range addresses {
		if m.port.HasCloneAt(ctx, address) {
			return m.cloneError(address)
		}
	}
	return nil
}

// checkCluster looks for nodes of another cluster in Config.Join after a restart (HF-10.9). If this
// node knows other members, a mismatch is only logged. Otherwise it is an error, because the node
// would serve as a second cluster alongside the one it is configured to join.
func (m *Manager) checkCluster(ctx context.Context) error {
	if len(m.memberAddresses()) > 0 {
		if m.config.Bootstrap {
			m.log.Warn("--bootstrap can create a second cluster if this node loses its data; use --bootstrap-expect with --join")
		}
		m.logForeignNodes = true
		return nil
	}
	if foreign := m.findForeignNodes(ctx); foreign != "" {
		return m.config.Dir.Join(foreign) // fails, naming both clusters
	}
	if len(m.config.Join) > 0 {
		return ctx.Err() // an interrupted check may have missed the other cluster
	}
	return nil
}

// findForeignNodes logs the nodes in Config.Join that belong to another cluster. It returns the ID of
// one such cluster, or "" if there is none.
func (m *Manager) findForeignNodes(ctx context.Context) (foreign string) {
	for _, entry := range m.config.Join {
		for _, address := range m.resolve(ctx, entry) {
			dial, cancel := context.WithTimeout(ctx, pollTimeout)
			conn, err := m.port.DialContext(dial, "tcp", address)
			cancel()
			var handshakeErr *peerport.HandshakeError
			switch {
			case err == nil:
				_ = conn.Close()
			case !errors.As(err, &handshakeErr) || !handshakeErr.Foreign():
			case m.node.Incarnation().Supersedes(datadir.ParseIncarnation(handshakeErr.Theirs)):
				m.log.Warn("a node in --join is from before the recovery; restart it with an empty data directory", "address", address)
			default:
				m.log.Error("a node in --join belongs to another cluster", "error", err)
				foreign = handshakeErr.Theirs
			}
		}
	}
	return foreign
}
