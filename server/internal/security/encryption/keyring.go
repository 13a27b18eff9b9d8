package encryption

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tink-crypto/tink-go/v2/aead"
	"github.com/tink-crypto/tink-go/v2/core/cryptofmt"
	"github.com/tink-crypto/tink-go/v2/keyset"
	"github.com/tink-crypto/tink-go/v2/tink"
)

const (
	keysetFormat = 1
	// maxDataKeys keeps a keyset within the 4 KiB that AWS KMS can encrypt.
	maxDataKeys = 32
	// wrapTimeout bounds the KMS calls for loading or changing a keyset.
	wrapTimeout = 10 * time.Second
	// PrefixSize is the number of bytes at the start of a record or stream that name its data key.
	PrefixSize = cryptofmt.NonRawPrefixSize
)

// KeyID identifies a data key within a Keyring.
type KeyID uint32

func (id KeyID) String() string { return fmt.Sprintf("%08x", uint32(id)) }

// Matches reports whether a record or stream names this key in its prefix.
func (id KeyID) Matches(ciphertext []byte) bool {
	return len(ciphertext) >= PrefixSize && KeyID(binary.BigEndian.Uint32(ciphertext[1:])) == id
}

// Config configures a Keyring.
type Config struct {
	Source KeySource
	// Owner is bound to the stored keyset, so that it cannot be loaded for another owner.
	Owner string
	// Save atomically and durably replaces the stored keyset. Load does not call it.
	Save func(stored []byte) error
	// Archive is for data that cannot be rewritten, so that its keys are never retired. It removes the limit on
	// their number, by wrapping only a key that in turn encrypts the keyset.
	Archive bool
	// WrappingKey, if not nil, returns the ID of the key in Source that wraps new keysets, in place of the first.
	WrappingKey func() string
}

// Keyring is a Cipher with one primary data key, which encrypts, and any older keys that stored
// data may still need. It is safe for concurrent use, and encryption never waits for a rotation.
//
// Data keys use XAES-256-GCM. Plain AES-GCM allows 2^32 messages per key, which a node writes in
// ten days at 5,000 entries per second. The longer nonce raises that limit to about 2^80.
type Keyring struct {
	config   Config
	updateMu sync.Mutex // serializes Rotate and Retire
	state    atomic.Pointer[keyState]
}

// keyState is an immutable version of the keyset. It is published only after it has been saved.
type keyState struct {
	handle    *keyset.Handle
	aead      tink.AEAD
	wrapping  wrappingKey
	rotatedAt time.Time
}

// storedKeyset is the JSON form of a keyset.
type storedKeyset struct {
	Format      int       `json:"format"`
	WrappingKey string    `json:"wrapping_key"`
	RotatedAt   time.Time `json:"rotated_at"`
	Keyset      []byte    `json:"encrypted_keyset"`
}

// Create generates and saves a new keyring.
func Create(ctx context.Context, config Config) (*Keyring, error) {
	k := &Keyring{config: config}
	if err := k.addPrimary(ctx, keyset.NewManager()); err != nil {
		return nil, err
	}
	return k, nil
}

// Load decrypts a keyring from the data that was last passed to Config.Save.
func Load(ctx context.Context, config Config, data []byte) (*Keyring, error) {
	var stored storedKeyset
	if err := json.Unmarshal(data, &stored); err != nil {
		return nil, fmt.Errorf("the keyset is corrupt: %w", err)
	}
	if stored.Format != keysetFormat {
		return nil, fmt.Errorf("the keyset has format %d, but this version supports only format %d", stored.Format, keysetFormat)
	}
	wrapping, err := findKey(config.Source, stored.WrappingKey)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, wrapTimeout)
	defer cancel()
	k := &Keyring{config: config}
	state, err := k.unwrap(ctx, wrapping, stored)
	if err != nil {
		return nil, err
	}
	k.state.Store(state)
	return k, nil
}

func findKey(source KeySource, id string) (wrappingKey, error) {
	if !source.Enabled() {
		return wrappingKey{}, fmt.Errorf("key %q is required, but no encryption key is configured", id)
	}
	keys, err := source.keys()
	if err != nil {
		return wrappingKey{}, fmt.Errorf("key %q is required: %w", id, err)
	}
	ids := keyIDs(keys)
	i := slices.Index(ids, id)
	if i < 0 {
		return wrappingKey{}, fmt.Errorf("wrong encryption key: %q is required, but only %s is configured", id, strings.Join(ids, " or "))
	}
	return keys[i], nil
}

func (k *Keyring) associatedData() []byte { return []byte("holdfast keyset " + k.config.Owner) }

// keysetAEAD returns what encrypts the stored keyset.
func (k *Keyring) keysetAEAD(wrapping wrappingKey) (tink.AEADWithContext, error) {
	if !k.config.Archive {
		return wrapping, nil
	}
	return aead.NewKMSEnvelopeAEADWithContext(aead.AES256GCMKeyTemplate(), wrapping)
}

func (k *Keyring) unwrap(ctx context.Context, wrapping wrappingKey, stored storedKeyset) (*keyState, error) {
	outer, err := k.keysetAEAD(wrapping)
	if err != nil {
		return nil, err
	}
	src := keyset.NewBinaryReader(bytes.NewReader(stored.Keyset))
	handle, err := keyset.ReadWithContext(ctx, src, outer, k.associatedData())
	if err != nil {
		return nil, fmt.Errorf("unwrap the keyset with %s: %w", wrapping.id, err)
	}
	primitive, err := aead.New(handle)
	return &keyState{handle: handle, aead: primitive, wrapping: wrapping, rotatedAt: stored.RotatedAt}, err
}

// update saves a keyset and then starts using it. It first checks that the keyset can be unwrapped,
// because a KMS policy that allows only encryption would otherwise go unnoticed until a restart.
func (k *Keyring) update(ctx context.Context, keys *keyset.Manager, wrapping wrappingKey, rotatedAt time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, wrapTimeout)
	defer cancel()
	handle, err := keys.Handle()
	if err != nil {
		return err
	}
	outer, err := k.keysetAEAD(wrapping)
	if err != nil {
		return err
	}
	var wrapped bytes.Buffer
	if err := handle.WriteWithContext(ctx, keyset.NewBinaryWriter(&wrapped), outer, k.associatedData()); err != nil {
		return fmt.Errorf("wrap the keyset with %s: %w", wrapping.id, err)
	}
	stored := storedKeyset{keysetFormat, wrapping.id, rotatedAt, wrapped.Bytes()}
	next, err := k.unwrap(ctx, wrapping, stored)
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(stored, "", "  ")
	if err != nil {
		return err
	}
	if err := k.config.Save(append(data, '\n')); err != nil {
		return fmt.Errorf("save the keyset: %w", err)
	}
	k.state.Store(next)
	return nil
}

// Rotate adds a new primary data key, reads the key source again, and wraps the keyset with the
// source's first key (HF-18.5). On error, the keyring continues with its previous keys.
func (k *Keyring) Rotate(ctx context.Context) error {
	k.updateMu.Lock()
	defer k.updateMu.Unlock()
	handle := k.state.Load().handle
	if handle.Len() >= maxDataKeys && !k.config.Archive {
		return fmt.Errorf("the keyset has reached its limit of %d data keys; wait until the old ones are retired", maxDataKeys)
	}
	return k.addPrimary(ctx, keyset.NewManagerFromHandle(handle))
}

func (k *Keyring) nextWrappingKey() (wrappingKey, error) {
	if k.config.WrappingKey != nil {
		return findKey(k.config.Source, k.config.WrappingKey())
	}
	configured, err := k.config.Source.keys()
	if err != nil {
		return wrappingKey{}, err
	}
	return configured[0], nil
}

func (k *Keyring) addPrimary(ctx context.Context, keys *keyset.Manager) error {
	wrapping, err := k.nextWrappingKey()
	if err != nil {
		return err
	}
	id, err := keys.Add(aead.XAES256GCM192BitNonceKeyTemplate())
	if err != nil {
		return err
	}
	if err := keys.SetPrimary(id); err != nil {
		return err
	}
	return k.update(ctx, keys, wrapping, time.Now().UTC().Truncate(time.Second))
}

// Retire permanently deletes all data keys except primary. The caller must have verified that no
// stored data uses them. Retire fails if another rotation has replaced primary in the meantime.
func (k *Keyring) Retire(ctx context.Context, primary KeyID) error {
	k.updateMu.Lock()
	defer k.updateMu.Unlock()
	state, status := k.state.Load(), k.Status()
	if status.Primary != primary {
		return errors.New("the data key was rotated again")
	}
	keys := keyset.NewManagerFromHandle(state.handle)
	for _, id := range status.Old {
		if err := keys.Delete(uint32(id)); err != nil {
			return err
		}
	}
	return k.update(ctx, keys, state.wrapping, state.rotatedAt)
}

// Status describes a keyring. It contains no secrets.
type Status struct {
	WrappingKey string    // ID of the key that wraps the stored keyset
	Primary     KeyID     // the data key that encrypts new data
	Old         []KeyID   // data keys that have not been retired yet
	RotatedAt   time.Time // when Primary was created
}

// Status returns the current state of the keyring.
func (k *Keyring) Status() Status {
	state := k.state.Load()
	info := state.handle.KeysetInfo()
	status := Status{WrappingKey: state.wrapping.id, Primary: KeyID(info.GetPrimaryKeyId()), RotatedAt: state.rotatedAt}
	for _, key := range info.GetKeyInfo() {
		if id := KeyID(key.GetKeyId()); id != status.Primary {
			status.Old = append(status.Old, id)
		}
	}
	return status
}

// Encrypt implements Cipher. It adds 45 bytes.
func (k *Keyring) Encrypt(plaintext, associatedData []byte) ([]byte, error) {
	return k.state.Load().aead.Encrypt(plaintext, associatedData)
}

// Decrypt implements Cipher.
func (k *Keyring) Decrypt(ciphertext, associatedData []byte) ([]byte, error) {
	plaintext, err := k.state.Load().aead.Decrypt(ciphertext, associatedData)
	if err != nil {
		return nil, ErrDecrypt
	}
	return plaintext, nil
}
