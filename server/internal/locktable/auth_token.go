package locktable

import (
	"cmp"
	"slices"
	"strings"
)

// prunedPerCreate is the number of expired tokens that one CreateToken deletes. It is small so that
// a command from a node whose clock is far ahead cannot delete every token.
const prunedPerCreate = 2

// createToken stores a token, unless the command is a retry (HF-15.4).
func (t *Table) createToken(c *CreateToken) {
	if !t.requireAdmin(c) {
		return
	}
	if existing := t.apiTokens[c.ID]; existing != nil { // a revoked token stays revoked
		if existing.Hash == c.Hash && existing.Name == c.Name {
			t.succeed()
		} else {
			t.reject(TokenExists)
		}
		return
	}
	t.pruneTokens(c.CreatedAt)
	if t.ownTokens() >= t.tuning.Tokens {
		t.reject(TooManyTokens)
		t.result.Limit = uint32(t.tuning.Tokens)
		return
	}
	token := &storedToken{APIToken: APIToken{
		ID: strings.Clone(c.ID), Name: strings.Clone(c.Name), Hash: c.Hash,
		CreatedAt: c.CreatedAt, ExpiresAt: c.ExpiresAt, CreatedBy: strings.Clone(c.Principal),
	}}
	t.apiTokens[token.ID] = token
	t.store.add(token)
	t.admission = t.admission.withToken(&token.APIToken)
	t.noteTokenChange()
	t.succeed()
}

// pruneTokens deletes the tokens that expired first, if they had expired by now, in Unix milliseconds.
func (t *Table) pruneTokens(now int64) {
	for range min(prunedPerCreate, len(t.admission.apiTokens)) {
		oldest := slices.MinFunc(t.admission.apiTokens, func(a, b *APIToken) int { return cmp.Compare(a.ExpiresAt, b.ExpiresAt) })
		if oldest.ExpiresAt > now {
			return
		}
		t.admission = t.admission.withoutToken(oldest.ID)
		t.dropToken(t.apiTokens[oldest.ID])
	}
}

// revokeToken invalidates a token. Its record is retained to recognize retries of both commands.
func (t *Table) revokeToken(c *RevokeToken) {
	if !t.requireAdmin(c) {
		return
	}
	token := t.apiTokens[c.ID]
	if token == nil {
		t.reject(TokenNotFound)
		return
	}
	t.succeed()
	if token.isRevoked() {
		return
	}
	t.store.touch(token.header())
	token.revokedAt = t.at
	t.admission = t.admission.withoutToken(token.ID)
	t.noteTokenChange()
	t.revokedAPITokens.push(token)
	if t.revokedAPITokens.len() > t.tuning.Tokens {
		t.dropToken(t.revokedAPITokens.pop())
	}
}

func (t *Table) dropToken(token *storedToken) {
	delete(t.apiTokens, token.ID)
	t.store.drop(token)
}
