// Package nodekeys tracks which TLS keys the nodes of a cluster have used, and which of them are revoked (HF-13.9).
//
// It tracks keys instead of certificates, because the holder of a certificate can change its signature without
// invalidating it.
package nodekeys

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

const (
	format = 1
	// maxKeys is the number of keys that are remembered for a node. Earlier certificates may still be valid.
	maxKeys = 8
	// maxFormer is the number of former members that are remembered although they are not revoked.
	maxFormer = 64
)

// Registry is a version of the list. Its methods return changed copies, so it can be shared.
type Registry struct {
	Format int `json:"format"`
	// Serial orders the versions within an incarnation of a cluster.
	Serial uint64 `json:"serial"`
	Nodes  []Node `json:"nodes"` // in the order in which they were first seen
}

// Node is a current or former member.
type Node struct {
	ID      string          `json:"id"`
	Keys    []certstore.Key `json:"keys"` // the latest is last
	Revoked bool            `json:"revoked,omitempty"`
}

// Decode parses the result of Encode. No data is an empty Registry.
func Decode(data []byte) (r Registry, err error) {
	if len(data) == 0 {
		return r, nil
	}
	err = json.Unmarshal(data, &r)
	switch {
	case r.Format > format:
		return Registry{}, datadir.UnsupportedVersionf("the list of node keys has format %d, but this version supports up to %d", r.Format, format)
	case err != nil:
		return Registry{}, fmt.Errorf("malformed list of node keys: %w", err)
	case r.Format != format:
		return Registry{}, fmt.Errorf("the list of node keys has invalid format %d", r.Format)
	}
	return r, nil
}

// Encode returns the stored form.
func (r Registry) Encode() []byte {
	r.Format = format
	data, _ := json.Marshal(r) // every value has a JSON form
	return data
}

// Knows reports whether a key of the node has been seen.
func (r Registry) Knows(id string) bool { return r.index(id) >= 0 }

func (r Registry) index(id string) int {
	return slices.IndexFunc(r.Nodes, func(n Node) bool { return n.ID == id })
}

// Revoked returns the revoked keys, each with the ID of the node that had it.
func (r Registry) Revoked() map[certstore.Key]string {
	revoked := map[certstore.Key]string{}
	for _, n := range r.Nodes {
		if !n.Revoked {
			continue
		}
		for _, key := range n.Keys {
			revoked[key] = n.ID
		}
	}
	return revoked
}

// Observe records the keys that members have presented, by node ID, and forgets the oldest former members.
func (r Registry) Observe(members []string, seen map[string]certstore.Key) Registry {
	r.Nodes = slices.Clone(r.Nodes)
	for _, id := range members {
		key, ok := seen[id]
		switch i := r.index(id); {
		case !ok:
		case i < 0:
			r.Nodes = append(r.Nodes, Node{ID: id, Keys: []certstore.Key{key}})
		case !r.Nodes[i].Revoked && !slices.Contains(r.Nodes[i].Keys, key):
			keys := r.Nodes[i].Keys
			r.Nodes[i].Keys = slices.Concat(keys[max(0, len(keys)+1-maxKeys):], []certstore.Key{key})
		}
	}
	former := 0
	for i, n := range slices.Backward(slices.Clone(r.Nodes)) {
		if n.Revoked || slices.Contains(members, n.ID) {
			continue
		}
		former++
		if former > maxFormer {
			r.Nodes = slices.Delete(r.Nodes, i, i+1)
		}
	}
	return r
}

// Find returns the ID of the latest node with the given ID or name that is not a member, or "".
func (r Registry) Find(members []string, node string) string {
	for _, n := range slices.Backward(r.Nodes) {
		if n.isCalled(node) && !slices.Contains(members, n.ID) {
			return n.ID
		}
	}
	return ""
}

func (n Node) isCalled(node string) bool {
	return n.ID == node || raftnode.Member{ID: n.ID}.Name() == node
}

// Revoke revokes the keys of a former member, except those that a member has used too. revoked is false if that
// leaves none.
func (r Registry) Revoke(members []string, id string) (_ Registry, revoked bool) {
	i := r.index(id)
	if i < 0 {
		return r, false
	}
	own := slices.DeleteFunc(slices.Clone(r.Nodes[i].Keys), func(key certstore.Key) bool {
		return slices.ContainsFunc(r.Nodes, func(n Node) bool { return slices.Contains(members, n.ID) && slices.Contains(n.Keys, key) })
	})
	if len(own) == 0 {
		return r, false
	}
	r.Nodes = slices.Clone(r.Nodes)
	r.Nodes[i] = Node{ID: id, Keys: own, Revoked: true}
	return r, true
}

// FindRevoked returns the ID of the latest revoked node with the given ID or name, or "".
func (r Registry) FindRevoked(node string) string {
	for _, n := range slices.Backward(r.Nodes) {
		if n.Revoked && n.isCalled(node) {
			return n.ID
		}
	}
	return ""
}

// Readmit undoes Revoke. The node's keys become valid even if they were also revoked under another ID.
func (r Registry) Readmit(id string) Registry {
	at := r.index(id)
	if at < 0 {
		return r
	}
	valid := r.Nodes[at].Keys
	r.Nodes = slices.Clone(r.Nodes)
	for i, n := range r.Nodes {
		rest := slices.DeleteFunc(slices.Clone(n.Keys), func(key certstore.Key) bool { return slices.Contains(valid, key) })
		if len(rest) == 0 {
			r.Nodes[i].Revoked = false
		} else if n.Revoked {
			r.Nodes[i].Keys = rest
		}
	}
	return r
}
