package authn

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	// minKeyInterval bounds the rate of requests that forged key IDs can cause (HF-14.7).
	minKeyInterval = 2 * time.Second
	// keyRefreshInterval bounds how long a key stays trusted after the provider has removed it.
	keyRefreshInterval = 45 * time.Second
	keyRetryInterval   = 5 * time.Second
)

// KeyCache stores small files durably. Whoever can write to it can forge identities.
type KeyCache interface {
	// Load returns the stored content, or an error that matches fs.ErrNotExist.
	Load(name string) ([]byte, error)
	// Store atomically replaces the content.
	Store(name string, content []byte) error
}

// keySet is an immutable set of public signing keys.
type keySet struct {
	keys    []jose.JSONWebKey
	encoded []byte        // keys as a JWKS document
	date    *providerDate // of the response that had the keys, if any
}

// parseKeySet skips the keys that it cannot use, as RFC 7517 recommends.
func parseKeySet(document []byte) (*keySet, error) {
	var raw struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(document, &raw); err != nil {
		return nil, fmt.Errorf("invalid JWKS: %w", err)
	}
	var keys []jose.JSONWebKey
	for _, entry := range raw.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(entry) == nil && key.IsPublic() && key.Valid() && (key.Use == "" || key.Use == "sig") {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("the JWKS contains no public signing key")
	}
	encoded, err := json.Marshal(jose.JSONWebKeySet{Keys: keys})
	return &keySet{keys: keys, encoded: encoded}, err
}

// candidates returns the keys that could have signed a token with the given header.
func (s *keySet) candidates(header jose.Header) []crypto.PublicKey {
	var keys []crypto.PublicKey
	for _, key := range s.keys {
		if (header.KeyID == "" || header.KeyID == key.KeyID) && (key.Algorithm == "" || key.Algorithm == header.Algorithm) {
			keys = append(keys, key.Key)
		}
	}
	return keys
}

// keySource keeps a provider's keys up to date. Unlike oidc.RemoteKeySet, it fetches keys before they
// are needed, persists them, notices their removal and limits its request rate.
type keySource struct {
	config    ProviderConfig
	cache     KeyCache // may be nil
	log       *slog.Logger
	metrics   *metrics
	refresher *refresher
	current   atomic.Pointer[keySet]       // never nil; replaced only if the keys change
	date      atomic.Pointer[providerDate] // of the last response, if it had one

	// Only the refresher's goroutine uses these.
	stored  *keySet // the content of cache
	failing bool
}

func newKeySource(config ProviderConfig, cache KeyCache, log *slog.Logger, m *metrics) (*keySource, error) {
	s := &keySource{config: config, log: log.With("provider", config.Name), metrics: m}
	s.refresher = newRefresher(s.refresh, minKeyInterval, func(err error) time.Duration {
		if err != nil {
			return keyRetryInterval
		}
		return keyRefreshInterval
	})
	if config.JWKSFile != "" {
		keys, err := readKeyFile(config.JWKSFile)
		if err != nil {
			return nil, err
		}
		s.set(keys)
		return s, nil
	}
	if _, err := newProviderClient(config); err != nil { // report unreadable files at startup
		return nil, err
	}
	s.cache = cache
	s.stored = s.load()
	s.set(s.stored)
	return s, nil
}

func (s *keySource) set(keys *keySet) {
	s.current.Store(keys)
	s.metrics.keys.WithLabelValues(s.config.Name).Set(float64(len(keys.keys)))
}

// refresh keeps the current keys if it fails, however long the outage lasts (HF-14.8).
func (s *keySource) refresh(ctx context.Context) error {
	keys, err := fetchKeys(ctx, s.config)
	s.metrics.observeKeyRefresh(s.config.Name, err)
	wasFailing := s.failing
	s.failing = err != nil
	if err != nil {
		if !wasFailing && !errors.Is(err, context.Canceled) {
			s.log.Warn("cannot fetch OIDC signing keys; using the known keys", "keys", len(s.current.Load().keys), "error", err)
		}
		return err
	}
	s.date.Store(keys.date)
	changed := !bytes.Equal(keys.encoded, s.current.Load().encoded)
	if changed {
		s.set(keys)
	}
	if changed || wasFailing {
		s.log.Info("fetched OIDC signing keys", "keys", len(keys.keys))
	}
	s.store()
	return nil
}

// cacheName depends on the origin of the keys, so a reconfigured provider does not inherit them.
func (s *keySource) cacheName() string {
	sum := sha256.Sum256([]byte(s.config.Issuer + "\n" + s.config.JWKSURL))
	return fmt.Sprintf("oidc-%s-%x.jwks", s.config.Name, sum[:8])
}

// load returns the cached keys, or an empty set.
func (s *keySource) load() *keySet {
	if s.cache == nil {
		return &keySet{}
	}
	document, err := s.cache.Load(s.cacheName())
	if err == nil {
		var keys *keySet
		if keys, err = parseKeySet(document); err == nil {
			return keys
		}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("ignoring the saved OIDC signing keys", "error", err)
	}
	return &keySet{}
}

func (s *keySource) store() {
	keys := s.current.Load()
	if s.cache == nil || keys == s.stored {
		return
	}
	if err := s.cache.Store(s.cacheName(), keys.encoded); err != nil {
		s.log.Warn("cannot save the OIDC signing keys", "error", err)
		return
	}
	s.stored = keys
}
