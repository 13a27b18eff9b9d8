package membership

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// The peer handshake compares incarnations, so a node from before a recovery cannot affect the new
// cluster. It could still serve old state to clients, and therefore stops when it finds a later
// incarnation (HF-23.6).
//
// Only connections that this node dials count, because those go to the addresses of its members and of
// --join. A rehearsal that was started with the live cluster's flags dials in, and must not stop it.

func incarnationOf(node *peerv1.DescribeResponse) datadir.Incarnation {
	return datadir.Incarnation{ClusterID: node.GetClusterId(), Epoch: node.GetEpoch(), RecoveryID: node.GetRecoveryId()}
}

// CheckIncarnation must be called when this node has dialed a node of another cluster or incarnation. If
// that incarnation supersedes this one, it marks dir and returns the error with which the node must stop.
func CheckIncarnation(dir *datadir.Dir, peer *peerport.HandshakeError) error {
	ours, theirs := datadir.ParseIncarnation(peer.Ours), datadir.ParseIncarnation(peer.Theirs)
	if !theirs.Supersedes(ours) {
		return nil
	}
	evidence := fmt.Sprintf("node %s at %s is in epoch %d, and this node is in epoch %d", peer.Node, peer.Addr, theirs.Epoch, ours.Epoch)
	if theirs.Epoch == ours.Epoch {
		evidence = fmt.Sprintf("node %s at %s comes from a separate recovery to epoch %d", peer.Node, peer.Addr, theirs.Epoch)
	}
	return dir.MarkSuperseded(evidence)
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
	for {
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return
		}
		if m.config.Promoted || len(m.memberAddresses()) == 0 {
			if err := m.checkNoCopies(ctx, m.greet(ctx, m.config.Join)); err != nil {
				m.config.OnFatal(err)
			}
		}
	}
}

// greet performs a handshake with every address, for at most pollTimeout, and returns those that accept it.
// The port reports mismatches; see CheckIncarnation.
func (m *Manager) greet(ctx context.Context, addresses []string) (accepted []string) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, entry := range addresses {
		wg.Go(func() {
			for _, address := range resolve(ctx, entry) {
				wg.Go(func() {
					if conn, err := m.port.DialContext(ctx, "tcp", address); err == nil {
						_ = conn.Close()
						mu.Lock()
						defer mu.Unlock()
						accepted = append(accepted, address)
					}
				})
			}
		})
	}
	wg.Wait()
	return accepted
}
