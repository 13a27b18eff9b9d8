package membership

import (
	"context"
	"slices"
	"sync"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// The peer handshake compares incarnations, so a node from before a recovery cannot affect the new
// cluster. It could still serve old state to clients, and therefore stops when it finds a later
// incarnation (HF-23.6). This file makes it dial its members and --join, and Referee judges what it finds.

func incarnationOf(node *peerv1.DescribeResponse) datadir.Incarnation {
	return datadir.Incarnation{ClusterID: node.GetClusterId(), Epoch: node.GetEpoch(), RecoveryID: node.GetRecoveryId()}
}

// checkNotSuperseded looks for a later incarnation before a restarted node serves clients.
func (m *Manager) checkNotSuperseded(ctx context.Context, fatal <-chan error) error {
	accepted := m.greet(ctx, slices.Concat(m.config.Join, m.memberAddresses()))
	select {
	case err := <-fatal:
		return err
	default:
		return m.checkNoCopies(ctx, accepted)
	}
}

// watchIncarnations keeps looking for a later incarnation in Config.Join while this node is the only
// member and so has no other reason to dial. This ends all but one of the clusters that result from
// restoring a backup on every node.
//
// A promoted standby keeps dialing while it has its old flags. Config.Join then lists the old primary,
// whose nodes must not bootstrap if they return without their data; see bootstrapGuard.
func (m *Manager) watchIncarnations(ctx context.Context) {
	for sleep.For(ctx, pollInterval) {
		if address := m.node.Rollback().CopyAt(); address != "" {
			m.config.OnFatal(m.cloneError(address))
		}
		if m.config.Dir.Provisional() && m.hasSecondRegular() {
			if err := m.config.Dir.Confirm(); err != nil {
				m.log.Error("failed to record that a node has joined the recovered cluster", "error", err)
			}
		}
		if m.config.Promoted || len(m.memberAddresses()) == 0 {
			if err := m.checkNoCopies(ctx, m.greet(ctx, m.config.Join)); err != nil {
				m.config.OnFatal(err)
			}
		}
	}
}

// greet performs a handshake with every address, for at most pollTimeout, and returns those that accept it.
// The port reports mismatches; see Referee.Judge.
func (m *Manager) greet(ctx context.Context, addresses []string) (accepted []string) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var mu sync.Mutex
	parallel.Each(addresses, func(entry string) {
		parallel.Each(m.resolve(ctx, entry), func(address string) {
			if conn, err := m.port.DialContext(ctx, "tcp", address); err == nil {
				_ = conn.Close()
				mu.Lock()
				defer mu.Unlock()
				accepted = append(accepted, address)
			}
		})
	})
	return accepted
}
