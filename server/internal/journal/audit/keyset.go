package audit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// keysetFile has the wrapped data keys of an audit directory. They are not those of the node: signed lines cannot be
// encrypted again, and the directory must stay readable without the rest of the node.
const keysetFile = "keyset.json"

// Encryption is a node's encryption at rest (HF-18.8).
type Encryption struct {
	Source encryption.KeySource
	// WrappingKey returns the ID of the key that wraps the node's own keyset.
	WrappingKey func() string
	// Plaintext leaves new records unencrypted. Earlier ones remain readable.
	Plaintext bool
}

// keyset holds the data keys of a log. It is safe for concurrent use.
type keyset struct {
	cipher encryption.Cipher // nil if there are no keys
	ring   *encryption.Keyring
	wanted bool        // the configuration asks for encrypted records
	active atomic.Bool // new files are encrypted

	mu      sync.Mutex
	dir     string
	pending []byte // the keyset until a file needs it, because earlier builds report it as a foreign file
	stored  bool
	closed  bool
}

func keysetConfig(source encryption.KeySource) encryption.Config {
	return encryption.Config{Source: source, Owner: "audit", Archive: true}
}

// loadKeyring returns nil if the directory has no keyset.
func loadKeyring(ctx context.Context, dir string, config encryption.Config) (*encryption.Keyring, error) {
	path := filepath.Join(dir, keysetFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // a log without encryption
	}
	if err != nil {
		return nil, err
	}
	ring, err := encryption.Load(ctx, config, data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return ring, nil
}

// ReadCipher returns the cipher of an audit directory, or nil if it has never been encrypted. It changes no file.
func ReadCipher(ctx context.Context, dir string, source encryption.KeySource) (cipher encryption.Cipher, err error) {
	ring, err := loadKeyring(ctx, dir, keysetConfig(source))
	if ring != nil {
		cipher = ring
	}
	return cipher, err
}

// open loads the keys of a directory, or generates them in memory. e is nil without encryption at rest.
func (k *keyset) open(ctx context.Context, dir string, e *Encryption) (err error) {
	var config encryption.Config
	if e != nil {
		config, k.wanted = keysetConfig(e.Source), !e.Plaintext
		config.WrappingKey, config.Save = e.WrappingKey, k.save
	}
	k.dir = dir
	if k.ring, err = loadKeyring(ctx, dir, config); err != nil {
		return err
	}
	k.stored = k.ring != nil
	if !k.stored && k.wanted {
		k.ring, err = encryption.Create(ctx, config)
	}
	if k.ring != nil {
		k.cipher = k.ring
	}
	return err
}

// activate makes new files encrypted, if that is wanted.
func (k *keyset) activate() { k.active.Store(k.wanted) }

// version returns the format of new files.
func (k *keyset) version() int {
	if k.active.Load() {
		return sealedFormat
	}
	return 0
}

// save fails after close, because a rotation that outlasts the log could overwrite the keys of the next process.
func (k *keyset) save(data []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.closed:
		return errClosed
	case k.stored:
		return fsutil.WriteFileAtomic(k.dir, keysetFile, data)
	}
	k.pending = data
	return nil
}

// store must succeed before anything is encrypted.
func (k *keyset) store() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.stored {
		return nil
	}
	err := fsutil.WriteFileAtomic(k.dir, keysetFile, k.pending)
	k.stored = err == nil
	return err
}

func (k *keyset) close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closed = true
}

// RotateKeys encrypts later records with a new data key, and wraps all data keys with the node's current wrapping key.
func (l *Log) RotateKeys(ctx context.Context) error {
	if l.keys.ring == nil {
		return nil
	}
	if err := l.keys.ring.Rotate(ctx); err != nil {
		return fmt.Errorf("rotate the keys of the audit log: %w", err)
	}
	return nil
}

// resumeKeys prepares the keys for the loaded chains. A log that has only plain files is not activated yet, so
// that the node can still be rolled back.
func (l *Log) resumeKeys(ctx context.Context) error {
	isNew := true
	for i := range l.chains {
		isNew = isNew && l.chains[i].head.Load().size == 0
	}
	if isNew || l.keys.stored {
		l.keys.activate()
	}
	return l.FinishRotation(ctx)
}

// FinishRotation calls RotateKeys if the node has changed its wrapping key without the log, because the log was
// disabled, or a crash or failure came in between.
func (l *Log) FinishRotation(ctx context.Context) error {
	if l.keys.ring == nil || l.keys.ring.Status().WrappingKey == l.config.Encryption.WrappingKey() {
		return nil
	}
	return l.RotateKeys(ctx)
}
