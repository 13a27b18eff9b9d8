package locktable

import (
	"slices"
	"strings"
)

// SyncedCreator is the CreatedBy of an API token that was copied from the directory cluster. No caller has
// this principal.
const SyncedCreator = "system:directory"

func (token *APIToken) isSynced() bool { return token.CreatedBy == SyncedCreator }

// ExportTokens encodes the unrevoked API tokens for SyncTokens. The result changes only when they do.
func (t *Table) ExportTokens() []byte {
	e := &encoder{}
	e.Uint(exportFormat)
	e.Uint(t.globals.apiTokenVersion)
	encodeList(e, t.admission.apiTokens, func(e *encoder, token *APIToken) {
		e.apiToken(APIToken{ID: token.ID, Name: token.Name, Hash: token.Hash, CreatedAt: token.CreatedAt, ExpiresAt: token.ExpiresAt})
	})
	return e.Encoder
}

// noteTokenChange makes later exports supersede earlier ones.
func (t *Table) noteTokenChange() {
	if t.globals.sharding.IsDirectory {
		t.globals.apiTokenVersion++
	}
}

// syncTokens replaces the whole set, so a member cannot miss a revocation, however long it was cut off. The
// member's own tokens and revocations stay (HF-30.13).
func (t *Table) syncTokens(c *SyncTokens) {
	if !t.requireGuard(c.Guard) {
		return
	}
	d := newDecoder(string(c.Tokens))
	format, version, tokens := d.Uint(), d.Uint(), decodeList(d, (*decoder).apiToken)
	if format != exportFormat || !d.Done() || len(tokens) > t.tuning.Tokens {
		t.refuse(errMalformedExport)
		return
	}
	t.succeed()
	if t.globals.sharding.IsDirectory || version < t.globals.apiTokenVersion {
		return
	}
	t.globals.apiTokenVersion = version
	var valid []*APIToken
	for _, token := range t.admission.apiTokens {
		if token.isSynced() {
			t.dropToken(t.apiTokens[token.ID])
		} else {
			valid = append(valid, token)
		}
	}
	for _, token := range tokens {
		if t.apiTokens[token.ID] == nil {
			token.CreatedBy = SyncedCreator
			stored := &storedToken{APIToken: token}
			t.apiTokens[token.ID] = stored
			t.store.add(stored)
			valid = append(valid, &stored.APIToken)
		}
	}
	slices.SortFunc(valid, func(a, b *APIToken) int { return strings.Compare(a.ID, b.ID) })
	t.admission = t.admission.withTokens(valid)
}

// ownTokens counts the unrevoked tokens that were created in this cluster.
func (t *Table) ownTokens() (n int) {
	for _, token := range t.admission.apiTokens {
		if !token.isSynced() {
			n++
		}
	}
	return n
}
