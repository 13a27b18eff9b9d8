package raftnode

import (
	"context"
	"errors"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// ErrKeysInUse means that the node still has to keep data that an old data key encrypted, for
// example for a follower that is catching up.
var ErrKeysInUse = errors.New("old data keys are still in use")

// Keyring returns the node's data keys, or nil if its data directory is not encrypted.
func (n *Node) Keyring() *encryption.Keyring { return n.dir.Keyring() }

// RetiringKeys reports whether the node has old data keys that it has yet to delete.
func (n *Node) RetiringKeys() bool { return n.Keyring() != nil && len(n.Keyring().Status().Old) > 0 }

// Reencrypter rewrites data that another package encrypts with the Keyring, so that it needs no key older
// than primary.
type Reencrypter func(ctx context.Context, primary encryption.KeyID) error

// RetireKeys discards the log entries and snapshots that use old data keys, and then deletes those
// keys (HF-18.6). barrier must commit a new entry and wait until this node has applied it. The node
// must be encrypted. RetireKeys keeps no state, so it can be repeated after any error or crash.
//
// For example, the key is rotated at index 1000 on an idle cluster. Compaction keeps 256 entries,
// so RetireKeys commits barriers up to index 1256. It then takes a snapshot, which uses the new key,
// and deletes the entries up to 1000 and all earlier snapshots.
func (n *Node) RetireKeys(ctx context.Context, barrier func(context.Context) error, others ...Reencrypter) error {
	status := n.Keyring().Status()
	if len(status.Old) == 0 {
		return nil
	}
	// Appends are sequential, so after this barrier none is in flight with an old key.
	if err := barrier(ctx); err != nil {
		return err
	}
	lastOld, err := n.logs.LastIndexWithOtherKey(status.Primary)
	if err != nil {
		return err
	}
	for lastOld > 0 && n.AppliedIndex() < lastOld+n.trigger.trailing {
		if n.AppliedIndex() >= lastOld+defaultTrailing {
			return ErrKeysInUse // a larger Config.Trailing has to be filled by clients
		}
		if err := barrier(ctx); err != nil {
			return err
		}
	}
	if err := n.runWithSnapshotLock(ctx, func() error { return n.discardOldData(status.Primary, lastOld) }); err != nil {
		return err
	}
	for _, reencrypt := range others {
		if err := reencrypt(ctx, status.Primary); err != nil {
			return err
		}
	}
	return n.Keyring().Retire(ctx, status.Primary)
}

// discardOldData succeeds only if a scan finds that all remaining data uses the primary key. The
// caller must hold the snapshot lock.
func (n *Node) discardOldData(primary encryption.KeyID, lastOld uint64) error {
	if err := n.checkOnlyKey(primary); !errors.Is(err, ErrKeysInUse) {
		return err
	}
	if err := n.takeSnapshot(lastOld); err != nil {
		return err
	}
	if err := n.snapshots.RemoveOlder(); err != nil {
		return err
	}
	return n.checkOnlyKey(primary)
}

func (n *Node) checkOnlyKey(key encryption.KeyID) error {
	lastOld, err := n.logs.LastIndexWithOtherKey(key)
	if err != nil {
		return err
	}
	snapshotsCurrent, err := n.snapshots.UsesOnlyKey(key)
	if err == nil && (lastOld > 0 || !snapshotsCurrent) {
		return ErrKeysInUse
	}
	return err
}
