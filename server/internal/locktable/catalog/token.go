package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// APIToken describes an API token (HF-15.4). The catalog never sees its secret.
type APIToken struct {
	ID        string
	Name      string   // the token authenticates as the principal token:NAME
	Hash      [32]byte // of the secret
	CreatedAt int64    // Unix time in milliseconds
	ExpiresAt int64    // Unix time in milliseconds
	CreatedBy string   // principal
}

// Errors of CreateToken and RevokeToken.
var (
	ErrTokenExists   = errors.New("a different API token has the same ID")
	ErrTokenNotFound = errors.New("the API token is unknown")
	ErrTooManyTokens = errors.New("the cluster has too many API tokens")
)

// prunedPerCreate is the number of expired tokens that one CreateToken deletes. It is small so that
// a command from a node whose clock is far ahead cannot delete every token.
const prunedPerCreate = 2

// ExpiredTokenRetentionMillis is how long an expired token is kept unless its room is needed. The doctor
// reports it for as long (HF-26.11), so the creation of another token must not remove it earlier.
const ExpiredTokenRetentionMillis = 7 * 24 * 60 * 60 * 1000

// Tokens returns the unrevoked tokens. It returns the same pointer until the next change.
func (c *Catalog) Tokens() *TokenSet { return c.valid }

// RevokedTokens returns the IDs of the retained revoked tokens, oldest revocation first.
func (c *Catalog) RevokedTokens() (ids []string) {
	for _, token := range c.revoked {
		ids = append(ids, token.ID)
	}
	return ids
}

// CreateToken stores a token. If it has the ID, name and hash of a known one, the call is a retry and changes
// nothing, so a revoked token stays revoked. Otherwise it first deletes a few expired tokens (HF-15.4),
// even if it then returns ErrTooManyTokens. retainExpired spares those that have expired recently, while there is room.
func (c *Catalog) CreateToken(token APIToken, retainExpired bool) (created bool, err error) {
	if existing := c.tokens[token.ID]; existing != nil {
		if existing.Hash != token.Hash || existing.Name != token.Name {
			return false, ErrTokenExists
		}
		return false, nil
	}
	cutoff := token.CreatedAt
	if retainExpired && c.ownTokens() < c.maxTokens {
		cutoff -= ExpiredTokenRetentionMillis
	}
	c.prune(cutoff)
	if c.ownTokens() >= c.maxTokens {
		return false, ErrTooManyTokens
	}
	token.ID, token.Name, token.CreatedBy = strings.Clone(token.ID), strings.Clone(token.Name), strings.Clone(token.CreatedBy)
	c.add(&token)
	c.valid = c.valid.with(&token)
	return true, nil
}

// prune deletes the tokens that expired first, if they had expired by cutoff, in Unix milliseconds.
func (c *Catalog) prune(cutoff int64) {
	for range min(prunedPerCreate, len(c.valid.sorted)) {
		oldest := slices.MinFunc(c.valid.sorted, func(a, b *APIToken) int { return cmp.Compare(a.ExpiresAt, b.ExpiresAt) })
		if oldest.ExpiresAt > cutoff {
			return
		}
		c.valid = c.valid.without(oldest.ID)
		c.drop(oldest)
	}
}

// RevokeToken invalidates a token. It returns false and no error if the token was already revoked.
func (c *Catalog) RevokeToken(id string) (revoked bool, err error) {
	token := c.tokens[id]
	if token == nil {
		return false, ErrTokenNotFound
	}
	if _, valid := c.valid.find(id); !valid {
		return false, nil
	}
	c.store.MarkTokenRevoked(token.ID)
	c.valid, c.revoked = c.valid.without(id), append(c.revoked, token)
	if len(c.revoked) > c.maxTokens {
		c.drop(c.revoked[0])
		c.revoked = c.revoked[1:]
	}
	return true, nil
}

func (c *Catalog) add(token *APIToken) {
	c.tokens[token.ID] = token
	c.store.AddToken(token)
}

func (c *Catalog) drop(token *APIToken) {
	delete(c.tokens, token.ID)
	c.store.DeleteToken(token.ID)
}

// ownTokens counts the unrevoked tokens that were created in this cluster.
func (c *Catalog) ownTokens() (n int) {
	for _, token := range c.valid.sorted {
		if !token.isImported() {
			n++
		}
	}
	return n
}

// RestoreTokens fills an empty catalog with the tokens that its store already has. revoked must be in the order
// of revocation. The catalog takes ownership of both lists.
func (c *Catalog) RestoreTokens(valid, revoked []*APIToken) {
	c.valid, c.revoked = newTokenSet(valid), revoked
	for _, token := range slices.Concat(valid, revoked) {
		c.tokens[token.ID] = token
	}
}

// CheckInvariants verifies that each token is either valid or revoked, and that the limits hold.
func (c *Catalog) CheckInvariants() error {
	valid, own, revoked := len(c.valid.sorted), c.ownTokens(), len(c.revoked)
	if valid+revoked != len(c.tokens) || max(own, valid-own, revoked) > c.maxTokens {
		return fmt.Errorf("%d tokens are known, but %d are valid and %d revoked", len(c.tokens), valid, revoked)
	}
	return nil
}
