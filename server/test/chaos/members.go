package chaos

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// startAndWait starts node i from its data directory and waits until it is ready.
func (r *round) startAndWait(i int) error {
	if err := r.start(i); err != nil {
		return err
	}
	return r.awaitReady(i)
}

func (r *round) start(i int) error {
	r.node(i).JoinAt(r.node((i + 1) % len(r.cluster.Nodes)).PeerAddr)
	if r.node(i).PID() == 0 {
		r.archiveLog(i)
	}
	return r.node(i).Start()
}

func (r *round) awaitReady(i int) error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	return r.node(i).WaitReady(ctx)
}

// replace wipes node i, removes it from the cluster and starts a new member at the same address.
func (r *round) replace(i int) error {
	n := r.cluster.Nodes[i]
	n.Kill()
	if err := wipe(n.Dir); err != nil {
		return err
	}
	delete(r.corrupted, i)
	r.dataDestroyed = true
	old := r.memberID(n.PeerAddr)
	removed := waitFor(recoveryTimeout, func() bool { return old == "" || r.removeMember(old) })
	if !removed {
		return errors.New("timed out removing the old member")
	}
	return r.startAndWait(i)
}

// swapNodes kills two or more nodes and rotates their data directories, so that they restart at
// each other's addresses.
func swapNodes(r *round) (func() error, error) {
	ring := r.shuffledNodes()
	if len(ring) < 2 {
		return nil, nil
	}
	ring = ring[:2+r.rng.IntN(len(ring)-1)]
	for _, i := range ring {
		r.node(i).Kill()
	}
	return func() error {
		tmp, err := os.MkdirTemp(r.testbed.dir, "swap")
		for k := 1; k < len(ring) && err == nil; k++ {
			i, j := ring[k-1], ring[k]
			a, b := r.node(i).Dir, r.node(j).Dir
			err = errors.Join(moveAll(a, tmp), moveAll(b, a), moveAll(tmp, b))
			r.corrupted[i], r.corrupted[j] = r.corrupted[j], r.corrupted[i]
		}
		return errors.Join(err, os.Remove(tmp))
	}, nil
}

// moveAll moves a directory's contents and syncs them, so that the move survives a later power
// loss.
func moveAll(from, to string) error {
	names, _ := filepath.Glob(filepath.Join(from, "*"))
	return errors.Join(run(append([]string{"mv", "-t", to}, names...)...), run("sync", "-f", from, to))
}

// memberID returns the ID of the member with the given peer address, or "" if there is none.
func (r *round) memberID(peer string) (id string) {
	waitFor(recoveryTimeout, func() bool {
		leader := r.leader()
		if leader < 0 {
			return false
		}
		s, err := r.status(r.cluster.Nodes[leader])
		for _, m := range s.GetMembers() {
			if m.GetPeerAddress() == peer {
				id = m.GetNodeId()
			}
		}
		return err == nil
	})
	return id
}

// removeMember reports whether the member is gone, and its machine's certificate is valid.
func (r *round) removeMember(id string) bool {
	leader := r.leader()
	if leader < 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	client := holdfastv1connect.NewClusterServiceClient(rpcclient.New(r.http, r.cluster.Nodes[leader].ClientURL))
	_, _ = client.RemoveMember(ctx, &v1.RemoveMemberRequest{NodeId: id})
	s, err := r.status(r.cluster.Nodes[leader])
	for _, m := range s.GetMembers() {
		if m.GetNodeId() == id {
			return false
		}
	}
	if err != nil {
		return false
	}
	_, err = client.ReadmitMember(ctx, &v1.ReadmitMemberRequest{NodeId: id})
	return err == nil || connect.CodeOf(err) == connect.CodeInvalidArgument // nothing was revoked
}

// transfer requests a leadership transfer to the given node. Failures are ignored.
func (r *round) transfer(to int) {
	s, err := r.status(r.cluster.Nodes[to])
	if err != nil || s.GetLeaderId() == s.GetNodeId() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	client := holdfastv1connect.NewClusterServiceClient(rpcclient.New(r.http, r.cluster.Nodes[to].ClientURL))
	_, _ = client.TransferLeadership(ctx, &v1.TransferLeadershipRequest{NodeId: s.GetNodeId()})
}
