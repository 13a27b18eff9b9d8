package chaos

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// revive starts a node with the data it has, and waits until it serves.
func (r *round) revive(i int) error {
	if err := r.start(i); err != nil {
		return err
	}
	return r.awaitReady(i)
}

func (r *round) start(i int) error {
	r.node(i).JoinAt(r.node((i + 1) % len(r.cluster.Nodes)).PeerAddr)
	if r.node(i).PID() == 0 {
		r.keepLog(i)
	}
	return r.node(i).Start()
}

func (r *round) awaitReady(i int) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return r.node(i).WaitReady(ctx)
}

// replace throws a node's data away, has a new node take its place, and removes the old one.
func (r *round) replace(i int) error {
	n := r.cluster.Nodes[i]
	n.Kill()
	if err := wipe(n.Dir); err != nil {
		return err
	}
	delete(r.flawed, i)
	old := r.member(n.PeerAddr)
	gone := within(patience, func() bool { return old == "" || r.remove(old) })
	if !gone {
		return errors.New("the old node cannot be removed")
	}
	return r.revive(i)
}

// swapNodes kills two nodes or more, and gives each the data of the next: so they come back at each other's addresses.
func swapNodes(r *round) (func() error, error) {
	ring := r.order()
	if len(ring) < 2 {
		return nil, nil
	}
	ring = ring[:2+r.chance.IntN(len(ring)-1)]
	for _, i := range ring {
		r.node(i).Kill()
	}
	return func() error {
		aside, err := os.MkdirTemp(r.places.dir, "aside")
		for k := 1; k < len(ring) && err == nil; k++ {
			i, j := ring[k-1], ring[k]
			a, b := r.node(i).Dir, r.node(j).Dir
			err = errors.Join(moveAll(a, aside), moveAll(b, a), moveAll(aside, b))
			r.flawed[i], r.flawed[j] = r.flawed[j], r.flawed[i]
		}
		return errors.Join(err, os.Remove(aside))
	}, nil
}

// moveAll moves what is in one directory to another, and so that a power cut leaves it there.
func moveAll(from, to string) error {
	names, _ := filepath.Glob(filepath.Join(from, "*"))
	return errors.Join(run(append([]string{"mv", "-t", to}, names...)...), run("sync", "-f", from, to))
}

// member is the id of the node that the cluster knows at an address.
func (r *round) member(peer string) (id string) {
	within(patience, func() bool {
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

func (r *round) remove(id string) bool {
	leader := r.leader()
	if leader < 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	client := holdfastv1connect.NewClusterServiceClient(r.http, r.cluster.Nodes[leader].ClientURL)
	_, _ = client.RemoveMember(ctx, &v1.RemoveMemberRequest{NodeId: id})
	s, err := r.status(r.cluster.Nodes[leader])
	for _, m := range s.GetMembers() {
		if m.GetNodeId() == id {
			return false
		}
	}
	return err == nil
}

// transfer asks the leader to hand over to a node. It may fail; then there is one change less.
func (r *round) transfer(to int) {
	s, err := r.status(r.cluster.Nodes[to])
	if err != nil || s.GetLeaderId() == s.GetNodeId() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	client := holdfastv1connect.NewClusterServiceClient(r.http, r.cluster.Nodes[to].ClientURL)
	_, _ = client.TransferLeadership(ctx, &v1.TransferLeadershipRequest{NodeId: s.GetNodeId()})
}
