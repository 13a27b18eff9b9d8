// Package catalog keeps the replicated state that has nothing to do with locks: API tokens (HF-15.4,
// HF-30.13) and the records of the directory (HF-30.12).
//
// The lock table authorizes the commands and calls a Catalog, which reports each change to a Store, so that
// it becomes part of the state hash and of snapshots. Like the table, the package is deterministic.
package catalog

import (
	"bytes"
	"strings"
)

// Store persists a catalog. It may retain the arguments, which are never modified.
type Store interface {
	// AddToken stores a valid token with a new ID.
	AddToken(token *APIToken)
	// MarkTokenRevoked changes a valid token. RestoreTokens needs the order of these calls.
	MarkTokenRevoked(id string)
	// DeleteToken deletes a valid or revoked token.
	DeleteToken(id string)
	// AddRecord stores a directory record with a new key.
	AddRecord(r DirectoryRecord)
	// DeleteRecord deletes an existing directory record.
	DeleteRecord(key string)
}

// Catalog holds the API tokens and directory records of a cluster. Methods that change it need exclusive
// access. They copy their arguments, which may point into a large log entry.
type Catalog struct {
	store     Store
	maxTokens int

	tokens  map[string]*APIToken // by ID; the union of valid and revoked
	valid   *TokenSet
	revoked []*APIToken // retained to recognize retries; in eviction order

	records map[string][]byte
}

// New returns an empty catalog. maxTokens is a separate limit for each of the tokens that are created in this
// cluster, those that are imported, and those that are retained after their revocation.
func New(store Store, maxTokens int) *Catalog {
	return &Catalog{store: store, maxTokens: maxTokens, tokens: map[string]*APIToken{}, valid: &TokenSet{}, records: map[string][]byte{}}
}

// DirectoryRecord is a value that the catalog stores but does not interpret.
type DirectoryRecord struct {
	Key   string
	Value []byte // empty deletes the record
}

// Record returns the value of a directory record, or nil. The caller may retain it, but must not modify it.
func (c *Catalog) Record(key string) []byte { return c.records[key] }

// PutRecord creates, replaces or deletes a directory record.
func (c *Catalog) PutRecord(r DirectoryRecord) {
	if _, exists := c.records[r.Key]; exists {
		delete(c.records, r.Key)
		c.store.DeleteRecord(r.Key)
	}
	if len(r.Value) > 0 {
		r = DirectoryRecord{strings.Clone(r.Key), bytes.Clone(r.Value)}
		c.records[r.Key] = r.Value
		c.store.AddRecord(r)
	}
}
