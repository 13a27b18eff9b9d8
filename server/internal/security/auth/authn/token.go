package authn

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// TokenPrefix starts every API token, so that secret scanners can recognize one. The full form is
// hft_ID_SECRET, with both parts in hexadecimal.
const TokenPrefix = "hft_"

const (
	tokenIDBytes     = 8
	tokenSecretBytes = 32

	// minSyncInterval bounds the rate of read barriers that forged tokens can cause.
	minSyncInterval = 50 * time.Millisecond
	// syncAfter is the age of the local tokens at which a request starts a background sync.
	syncAfter = 2 * time.Second
	// maxStaleness is the age at which a request must wait for that sync (HF-14.4).
	maxStaleness = 5 * time.Second

	neverSynced = time.Duration(math.MaxInt64)
)

// Hash is the SHA-256 hash of a whole bearer token. Tokens are random, so they need neither a salt
// nor a slow hash function.
type Hash = [sha256.Size]byte

// GeneratedToken is a new API token.
type GeneratedToken struct {
	ID     string // public identifier: 16 hexadecimal digits
	Secret string // the bearer token, which must not be stored or logged
	Hash   Hash
}

// GenerateToken returns an API token with a random ID and a 256-bit secret.
func GenerateToken() GeneratedToken { return GenerateTokenWithID(NewTokenID()) }

// NewTokenID returns a random ID for an API token.
func NewTokenID() string { return randomHex(tokenIDBytes) }

// GenerateTokenWithID returns an API token with the given ID and a 256-bit secret.
func GenerateTokenWithID(id string) GeneratedToken {
	secret := TokenPrefix + id + "_" + randomHex(tokenSecretBytes)
	return GeneratedToken{ID: id, Secret: secret, Hash: hashToken(secret)}
}

// TokenID returns the public ID within an API token, or false if bearer is not an API token.
func TokenID(bearer string) (string, bool) {
	rest, ok := strings.CutPrefix(bearer, TokenPrefix)
	id, secret, _ := strings.Cut(rest, "_")
	if !ok || len(id) != 2*tokenIDBytes || len(secret) != 2*tokenSecretBytes {
		return "", false
	}
	return id, true
}

func randomHex(bytes int) string {
	b := make([]byte, bytes)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

func hashToken(bearer string) Hash { return sha256.Sum256([]byte(bearer)) }

func equalHash(a, b Hash) bool { return subtle.ConstantTimeCompare(a[:], b[:]) == 1 }

// StoredToken is the replicated record of an API token.
type StoredToken struct {
	Name            string
	Hash            Hash
	Created, Expiry time.Time
	// Age is the time that has certainly passed since the creation, whatever any clock says.
	Age time.Duration
}

// TokenStore is a node's copy of the replicated API tokens. It must be safe for concurrent use.
type TokenStore interface {
	// Token returns the token with the given ID. It runs for every request and must not block.
	Token(id string) (StoredToken, bool)
	// Sync blocks until Token reflects every change that was committed before the call.
	Sync(ctx context.Context) error
}

// tokenVerifier verifies API tokens against a store that may lag behind the leader. Such a store can
// lack a new token, or contain a revoked one, for example while the node replays its log.
type tokenVerifier struct {
	store     TokenStore
	clock     *wallclock.Clock
	refresher *refresher
	syncedAt  atomic.Pointer[time.Time] // start of the last successful sync
}

func newTokenVerifier(store TokenStore, clock *wallclock.Clock) *tokenVerifier {
	v := &tokenVerifier{store: store, clock: clock}
	v.refresher = newRefresher(v.sync, minSyncInterval, func(error) time.Duration {
		if v.age() == neverSynced {
			return time.Second // so that AllowStale works even if the quorum is lost before the first request
		}
		return math.MaxInt64
	})
	return v
}

func (v *tokenVerifier) sync(ctx context.Context) error {
	start := time.Now()
	err := v.store.Sync(ctx)
	if err == nil {
		v.syncedAt.Store(&start)
	}
	return err
}

// age returns an upper bound on how far the store lags behind the leader.
func (v *tokenVerifier) age() time.Duration {
	if at := v.syncedAt.Load(); at != nil {
		return time.Since(*at)
	}
	return neverSynced
}

func (v *tokenVerifier) verify(ctx context.Context, bearer string, mayBlock, allowStale bool) (*auth.Identity, error) {
	id, ok := TokenID(bearer)
	if !ok || v.store == nil {
		return nil, errUnknownToken
	}
	age := v.age() // read before the token, which is then at least this recent
	token, found := v.store.Token(id)
	recent := age <= maxStaleness || allowStale && age != neverSynced
	switch {
	case !mayBlock:
	case !found || !recent:
		if err := v.refresher.wait(ctx); err != nil {
			return nil, unavailable("this node cannot confirm with a leader that its API tokens are up to date")
		}
		token, found = v.store.Token(id)
	case age > syncAfter && !allowStale:
		v.refresher.trigger()
	}
	if !found || !equalHash(hashToken(bearer), token.Hash) {
		return nil, errUnknownToken
	}
	if err := token.checkLifetime(v.clock.Read()); err != nil {
		return nil, err
	}
	return &auth.Identity{
		Principal:    "token:" + token.Name,
		Method:       auth.MethodToken,
		CredentialID: strings.Clone(id), // does not keep the secret in memory
		Expiry:       token.Expiry,
	}, nil
}
