package datadir

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// Keyring returns the directory's data keys, or nil if it is not encrypted.
func (d *Dir) Keyring() *encryption.Keyring { return d.keys }

// KeyLocation returns the path or URI of the wrapping key, or "" if the directory is not encrypted.
func (d *Dir) KeyLocation() string { return d.keyLocation }

// Cipher returns the cipher for the log and the snapshots, which may be encryption.None.
func (d *Dir) Cipher() encryption.Cipher {
	if d.keys == nil {
		return encryption.None
	}
	return d.keys
}

// ReadCipher returns the cipher of a directory without locking or modifying it. It is meant for
// offline tools, so it accepts a directory on which a node would refuse to start. The key is
// ignored if the directory is not encrypted.
func ReadCipher(ctx context.Context, path string, key encryption.KeySource) (encryption.Cipher, error) {
	d := &Dir{path: path, closed: true}
	b, err := os.ReadFile(d.file(NodeFile))
	if err == nil {
		err = json.Unmarshal(b, &d.id)
	}
	if err != nil && d.has(KeysetFile) {
		return nil, &StartError{Failure: Corrupt, Dir: path, Problem: "is encrypted, and its " + NodeFile + " cannot be read", Err: err}
	}
	if d.id.Encrypted {
		if err := d.loadKeys(ctx, key); err != nil {
			return nil, err
		}
	}
	return d.Cipher(), nil
}

// openKeys loads the keyset of an existing node, or creates one if the node has no log yet. A log
// is never converted, because its plaintext would remain in free pages and disk blocks (HF-18.4).
func (d *Dir) openKeys(ctx context.Context, key encryption.KeySource) error {
	switch {
	case d.id.Encrypted:
		if err := d.loadKeys(ctx, key); err != nil {
			return err
		}
		// The previous process may have been killed between renaming a new keyset and syncing it.
		if err := fsutil.SyncDir(d.path); err != nil {
			return &StartError{Failure: Inaccessible, Dir: d.path, Problem: "cannot be synced", Err: err}
		}
		return nil
	case !key.Enabled():
		return nil
	case d.has(DatabaseFile):
		return &StartError{Failure: NotEncrypted, Dir: d.path, Problem: "is not encrypted, but an encryption key is configured"}
	}
	return d.createKeys(ctx, key)
}

// createKeys saves a new keyset and then node.json. After a crash in between, the unused keyset is
// replaced.
func (d *Dir) createKeys(ctx context.Context, key encryption.KeySource) (err error) {
	if d.keys, err = encryption.Create(ctx, d.keyConfig(key)); err != nil {
		return &StartError{Failure: KeyUnavailable, Dir: d.path, Problem: "cannot be encrypted", Err: err}
	}
	d.id.Encrypted = true
	return d.save()
}

func (d *Dir) loadKeys(ctx context.Context, key encryption.KeySource) error {
	stored, err := os.ReadFile(d.file(KeysetFile))
	if errors.Is(err, fs.ErrNotExist) {
		return &StartError{Failure: KeysetMissing, Dir: d.path, Problem: "is encrypted, but its " + KeysetFile + " is missing"}
	}
	if err != nil {
		return &StartError{Failure: Inaccessible, Dir: d.path, Problem: "cannot be read", Err: err}
	}
	if d.keys, err = encryption.Load(ctx, d.keyConfig(key), stored); err != nil {
		return &StartError{Failure: KeyUnavailable, Dir: d.path, Problem: "cannot be decrypted", Err: err}
	}
	return nil
}

func (d *Dir) keyConfig(key encryption.KeySource) encryption.Config {
	return encryption.Config{Source: key, Owner: d.id.NodeID, Save: d.saveKeyset}
}

// saveKeyset fails after Close, because a rotation that outlasts the node could otherwise overwrite
// the keys of the next process.
func (d *Dir) saveKeyset(stored []byte) error {
	d.closeMu.Lock()
	defer d.closeMu.Unlock()
	if d.closed {
		return errors.New("the data directory is closed")
	}
	return fsutil.WriteFileAtomic(d.path, KeysetFile, stored)
}

// has returns false only if the file is known not to exist.
func (d *Dir) has(name string) bool {
	_, err := os.Stat(d.file(name))
	return !errors.Is(err, fs.ErrNotExist)
}
