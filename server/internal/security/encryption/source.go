package encryption

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/tink-crypto/tink-go/v2/aead/subtle"
	"github.com/tink-crypto/tink-go/v2/tink"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

// wrappingKey encrypts a keyset. It is also known as a key encryption key.
type wrappingKey struct {
	tink.AEADWithContext
	id string // identifies the key in keysets, logs and status reports; not secret
}

// KeySource locates wrapping keys. The zero value means that encryption is off.
type KeySource struct {
	// Location is the URI of a KMS key or the path of a key file. Each line of a key file is a key
	// from GenerateKey or a KMS URI. Blank lines and lines that start with # are ignored.
	Location string
	// OpenKMS returns a client for a KMS key. If it is nil, KMS keys cannot be used. It is a field so
	// that only the holdfast command links the AWS SDK.
	OpenKMS func(arn, region string) tink.AEADWithContext
}

const (
	secretPrefix    = "holdfast-key-v1:"
	maxKeyFileBytes = 64 << 10
)

// kmsPattern captures the ARN and the region. It does not match an alias, because pointing the
// alias at another key would prevent every node from restarting.
var kmsPattern = regexp.MustCompile(`^awskms://(arn:[a-z-]+:kms:([a-z0-9-]+):\d{12}:key/[A-Za-z0-9-]+)$`)

var errInvalidURI = errors.New("a KMS URI must have the form awskms://arn:aws:kms:REGION:ACCOUNT:key/KEY_ID (aliases are not supported)")

// GenerateKey returns a new secret key as a line for a key file, without a newline, and its ID.
func GenerateKey() (line, id string) {
	secret := randomKey()
	return secretPrefix + base64.StdEncoding.EncodeToString(secret), fingerprint(secret)
}

// Enabled reports whether a key is configured.
func (s KeySource) Enabled() bool { return s.Location != "" }

// Validate checks the form of Location without performing I/O.
func (s KeySource) Validate() error {
	switch {
	case strings.Contains(s.Location, secretPrefix):
		return errors.New("expected the path of a key file, not the key itself")
	case isURI(s.Location) && !kmsPattern.MatchString(s.Location), strings.HasPrefix(s.Location, "arn:"):
		return cmp.Or(parse.Text(s.Location), errInvalidURI)
	}
	return parse.Path(s.Path())
}

// IDs reads the source and returns the IDs of its keys, in order. It does not contact a KMS.
func (s KeySource) IDs() ([]string, error) {
	s.OpenKMS = func(_, _ string) tink.AEADWithContext { return nil }
	keys, err := s.keys()
	return keyIDs(keys), err
}

// keys reads the source and returns at least one key. The first one wraps new keysets, and any of
// them can unwrap a keyset. Errors never contain a secret.
func (s KeySource) keys() ([]wrappingKey, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	if isURI(s.Location) {
		key, err := s.parseKey(s.Location)
		if err != nil {
			return nil, err
		}
		return []wrappingKey{key}, nil
	}
	content, err := readKeyFile(s.Location)
	if err != nil {
		return nil, fmt.Errorf("read the key file: %w", err)
	}
	var keys []wrappingKey
	for i, line := range strings.Split(content, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		key, err := s.parseKey(line)
		if err != nil {
			return nil, fmt.Errorf("key file %s, line %d: %w", s.Location, i+1, err)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("key file %s contains no key", s.Location)
	}
	return keys, nil
}

func keyIDs(keys []wrappingKey) []string {
	ids := make([]string, len(keys))
	for i, key := range keys {
		ids[i] = key.id
	}
	return ids
}

func readKeyFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxKeyFileBytes+1))
	if len(content) > maxKeyFileBytes {
		return "", fmt.Errorf("%s is larger than %d bytes", path, maxKeyFileBytes)
	}
	if err == nil {
		content, err = textfile.Decode(content)
	}
	return string(content), err
}

// isURI excludes secrets explicitly, because their base64 text can start with two slashes.
func isURI(s string) bool { return strings.Contains(s, "://") && !strings.Contains(s, secretPrefix) }

func (s KeySource) parseKey(line string) (wrappingKey, error) {
	if isURI(line) {
		match := kmsPattern.FindStringSubmatch(line)
		if match == nil {
			return wrappingKey{}, errInvalidURI
		}
		if s.OpenKMS == nil {
			return wrappingKey{}, errors.New("this program does not support KMS keys")
		}
		return wrappingKey{s.OpenKMS(match[1], match[2]), line}, nil
	}
	var format int
	if _, err := fmt.Sscanf(line, "holdfast-key-v%d:", &format); err == nil && format > 1 {
		return wrappingKey{}, fmt.Errorf("the key has format %d, but this version supports up to 1", format)
	}
	encoded, ok := strings.CutPrefix(line, secretPrefix)
	secret, err := base64.StdEncoding.DecodeString(encoded)
	if !ok || err != nil || len(secret) != keySize {
		return wrappingKey{}, errors.New(`expected a key from "holdfast encryption keygen" or an awskms:// URI`)
	}
	aead, err := subtle.NewAESGCM(secret)
	return wrappingKey{fileKey{aead}, fingerprint(secret)}, err
}

func fingerprint(secret []byte) string {
	sum := sha256.Sum256(append([]byte("holdfast key ID\x00"), secret...))
	return fmt.Sprintf("file:%x", sum[:8])
}

// fileKey encrypts with a secret from a key file.
type fileKey struct{ aead tink.AEAD }

func (k fileKey) EncryptWithContext(_ context.Context, plaintext, associatedData []byte) ([]byte, error) {
	return k.aead.Encrypt(plaintext, associatedData)
}

func (k fileKey) DecryptWithContext(_ context.Context, ciphertext, associatedData []byte) ([]byte, error) {
	plaintext, err := k.aead.Decrypt(ciphertext, associatedData)
	if err != nil { // the key's ID matched, so the key is the right one
		return nil, errors.New("the keyset is corrupt or belongs to another node")
	}
	return plaintext, nil
}

// Path returns the path of the key file, or "" if there is none.
func (s KeySource) Path() string {
	if isURI(s.Location) {
		return ""
	}
	return s.Location
}
