package membership

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership/nodekeys"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// With TLS, the leader records each member's key in the lock table, so that any later leader can revoke it even if the
// member is down by then (HF-13.9). Nodes also pass the committed list on in Describe, because a node that has missed
// a readmission would otherwise refuse the leader that could tell it.

const (
	nodeKeysRecord = "node-keys"
	// keyCheckInterval is the time between the leader's searches for renewed certificates.
	keyCheckInterval = 30 * time.Second
	// adoptInterval is short, so that all members accept a node that starts right after its readmission.
	adoptInterval = 50 * time.Millisecond
)

// enforceKeys adopts each change of the committed list.
func (m *Manager) enforceKeys(ctx context.Context) {
	var adopted, revision uint64
	for interval := adoptInterval; sleep.For(ctx, interval); {
		m.node.View(func(t locktable.Table) { revision = t.DirectoryRevision() })
		if revision == adopted {
			continue
		}
		if _, err := m.adoptKeys(); err != nil {
			m.log.Error("failed to save the list of node keys", "error", err)
			interval = pollInterval
			continue
		}
		adopted, interval = revision, adoptInterval
	}
}

// trackKeys keeps the list complete while this node leads.
func (m *Manager) trackKeys(ctx context.Context) {
	var lastCheck time.Time
	sleep.Repeat(ctx, pollInterval, func() {
		if m.config.IsLeader() && (time.Since(lastCheck) >= keyCheckInterval || m.hasUnknownKey()) {
			lastCheck = time.Now()
			members, seen := m.memberIDs(), m.surveyKeys(ctx)
			if err := m.updateKeys(ctx, func(r nodekeys.Registry) nodekeys.Registry { return r.Observe(members, seen) }); err != nil {
				m.log.Debug("failed to record the members' keys", "error", err)
			}
		}
	})
}

func (m *Manager) memberIDs() (ids []string) {
	for _, member := range m.node.Members() {
		ids = append(ids, member.ID)
	}
	return ids
}

// hasUnknownKey reports whether a member responds whose key has never been recorded.
func (m *Manager) hasUnknownKey() bool {
	keys := m.config.Keys.Current()
	return slices.ContainsFunc(m.memberIDs(), func(id string) bool {
		known, _ := m.peers.get(id)
		return known.reachable && !keys.Knows(id)
	})
}

// surveyKeys returns the keys of this node and of the members that accept a new connection. It is empty without TLS.
func (m *Manager) surveyKeys(ctx context.Context) map[string]certstore.Key {
	if m.config.Keys == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	seen := map[string]certstore.Key{m.node.ID(): m.config.Keys.OwnKey()}
	var mu sync.Mutex
	parallel.Each(m.otherMembers(), func(member raftnode.Member) {
		if key, err := m.port.KeyOf(ctx, member.ID, m.peers.Address(member)); err == nil {
			mu.Lock()
			defer mu.Unlock()
			seen[member.ID] = key
		}
	})
	return seen
}

// checkKey fails if the committed list revokes the key of a node, which would become a voter that nobody accepts. An
// earlier connection proves nothing: it may precede the revocation, or its adoption by a new leader.
func (m *Manager) checkKey(ctx context.Context, nodeID, peerAddr string) error {
	if m.config.Keys == nil {
		return nil
	}
	_, _ = m.adoptKeys() // enforceKeys reports the error
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := m.port.KeyOf(ctx, nodeID, peerAddr)
	return err
}

// adoptKeys enforces the list in the lock table, and returns the revision at which it was read.
func (m *Manager) adoptKeys() (revision uint64, err error) {
	var record []byte
	m.node.View(func(t locktable.Table) { record, revision = t.DirectoryRecord(nodeKeysRecord), t.DirectoryRevision() })
	return revision, m.config.Keys.Adopt(record)
}

// updateKeys commits what edit makes of the list. It calls edit again until that has nothing to change, because a
// concurrent update of any record rejects the command.
func (m *Manager) updateKeys(ctx context.Context, edit func(nodekeys.Registry) nodekeys.Registry) error {
	for {
		revision, err := m.adoptKeys()
		current := m.config.Keys.Current()
		next := edit(current)
		if bytes.Equal(next.Encode(), current.Encode()) {
			return err
		}
		next.Serial++
		records := []catalog.DirectoryRecord{{Key: nodeKeysRecord, Value: next.Encode()}}
		if err := m.config.Submit(ctx, &lockcmd.UpdateDirectory{ExpectedRevision: revision, Records: records}); err != nil {
			return err
		}
	}
}

// formerMember returns the ID of the former member with the given ID or name whose key is known, or "".
func (m *Manager) formerMember(node string) string {
	if m.config.Keys == nil {
		return ""
	}
	_, _ = m.adoptKeys() // enforceKeys reports the error
	return m.config.Keys.Current().Find(m.memberIDs(), node)
}

// revokeFormer fails if it revokes nothing, because the request has no other effect.
func (m *Manager) revokeFormer(ctx context.Context, nodeID string, seen map[string]certstore.Key) error {
	revoked, err := m.revoke(ctx, nodeID, seen)
	if err != nil || revoked {
		return err
	}
	return invalidFieldError("node_id", nodeID+" is not a member of this cluster, and its certificate stays valid, because a member uses it too",
		"if the key may have leaked, rotate the CA")
}

// revoke revokes the keys of a node that has been removed. seen is a recent result of surveyKeys.
func (m *Manager) revoke(ctx context.Context, nodeID string, seen map[string]certstore.Key) (revoked bool, err error) {
	if m.config.Keys == nil {
		return false, nil
	}
	members := slices.DeleteFunc(m.memberIDs(), func(id string) bool { return id == nodeID })
	err = m.updateKeys(ctx, func(r nodekeys.Registry) nodekeys.Registry {
		r, revoked = r.Observe(append(slices.Clone(members), nodeID), seen).Revoke(members, nodeID)
		return r
	})
	switch {
	case err != nil:
		return false, invalidFieldError("node_id", nodeID+" was removed, but its certificate may still be valid: "+err.Error(),
			"run `holdfast cluster remove --former "+nodeID+"`")
	case revoked:
		m.log.Info("revoked the certificate of a removed member", "member", nodeID)
	default:
		m.log.Warn("the certificate of a removed member stays valid, because another member uses it or no leader has seen it", "member", nodeID)
	}
	return revoked, nil
}

// Readmit makes the certificate of the removed member with the given ID or name valid again. It succeeds if the
// certificate is valid already, so that a call with an unknown outcome can be repeated.
func (m *Manager) Readmit(ctx context.Context, node string) error {
	return m.changes.exclusively(ctx, func() error {
		var id string // fixed by the first call of edit, because an earlier node may have the same name
		var err error
		if m.config.Keys != nil {
			err = m.updateKeys(ctx, func(r nodekeys.Registry) nodekeys.Registry {
				if id == "" {
					id = r.FindRevoked(node)
				}
				return r.Readmit(id)
			})
		}
		if err == nil && id == "" && m.formerMember(node) == "" {
			return invalidFieldError("node_id", "no certificate was revoked with the removal of "+node, "use the name or ID of a removed member")
		}
		return m.toAPIError(err, node)
	})
}

// keysAfter returns the encoded list if it is newer than the given serial, and otherwise nil.
func (m *Manager) keysAfter(serial uint64) []byte {
	if m.keysSerial() > serial {
		return m.config.Keys.Current().Encode()
	}
	return nil
}

func (m *Manager) keysSerial() uint64 {
	if m.config.Keys == nil {
		return 0
	}
	return m.config.Keys.Current().Serial
}

// learnKeys adopts the list that another node has sent, if any.
func (m *Manager) learnKeys(encoded []byte) {
	if m.config.Keys == nil || len(encoded) == 0 {
		return
	}
	if err := m.config.Keys.Adopt(encoded); err != nil {
		m.log.Debug("failed to adopt another node's list of node keys", "error", err)
	}
}
