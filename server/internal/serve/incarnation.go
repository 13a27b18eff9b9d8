package serve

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

// onForeignPeer is called when this node has dialed a node of another cluster or incarnation.
func (s *Server) onForeignPeer(dir *datadir.Dir, peer *peerport.HandshakeError) {
	ours, theirs := datadir.ParseIncarnation(peer.Ours), datadir.ParseIncarnation(peer.Theirs)
	if !theirs.Supersedes(ours) {
		return
	}
	if datadir.KindOf(dir.NodeID()) == datadir.Standby && theirs.IsPromotionOf(ours) {
		s.fail(&promotion{join: theirs, address: peer.Addr})
		return
	}
	evidence := fmt.Sprintf("node %s at %s is in epoch %d, and this node is in epoch %d", peer.Node, peer.Addr, theirs.Epoch, ours.Epoch)
	if theirs.Epoch == ours.Epoch {
		evidence = fmt.Sprintf("node %s at %s comes from a separate recovery to epoch %d", peer.Node, peer.Addr, theirs.Epoch)
	}
	s.fail(dir.MarkSuperseded(evidence))
}

// checkNotSuperseded looks for a later incarnation before a restarted node serves clients.
func (s *Server) checkNotSuperseded(ctx context.Context) error {
	accepted := s.greet(ctx, slices.Concat(s.config.Join, s.memberAddresses()))
	select {
	case err := <-s.failed:
		return err
	default:
		return s.checkNoCopies(ctx, accepted)
	}
}

// checkNoCopies fails if this node is the only member, and a copy of it runs at one of the addresses. Copies
// of a recovered directory each record their own address, so checkNotClone does not find them. The calls
// are sequential, because one that reaches this node would hide the result of another.
func (s *Server) checkNoCopies(ctx context.Context, addresses []string) error {
	if len(s.memberAddresses()) > 0 {
		return nil
	}
	for _, address := range addresses {
		if s.port.HasCloneAt(ctx, address) {
			return s.cloneError(address)
		}
	}
	return nil
}

// watchIncarnations keeps looking for a later incarnation in Config.Join while this node is the only
// member and so has no other reason to dial. This ends all but one of the clusters that result from
// restoring a backup on every node.
//
// A promoted standby keeps dialing while it has its old flags. Config.Join then lists the old primary,
// whose nodes must not bootstrap if they return without their data; see bootstrapGuard.
func (s *Server) watchIncarnations(ctx context.Context) {
	promoted := s.config.Kind == datadir.Standby && s.Kind() == datadir.Regular
	for {
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return
		}
		if promoted || len(s.memberAddresses()) == 0 {
			if err := s.checkNoCopies(ctx, s.greet(ctx, s.config.Join)); err != nil {
				s.fail(err)
			}
		}
	}
}

// greet performs a handshake with every address, for at most pollTimeout, and returns those that accept it.
// The port reports mismatches to onForeignPeer.
func (s *Server) greet(ctx context.Context, addresses []string) (accepted []string) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, entry := range addresses {
		wg.Go(func() {
			for _, address := range resolve(ctx, entry) {
				wg.Go(func() {
					if conn, err := s.port.DialContext(ctx, "tcp", address); err == nil {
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
