package locktable

import (
	"maps"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// catalogStore implements catalog.Store with an entity for each API token and directory record.
type catalogStore struct {
	t       *Table
	tokens  map[string]*storedToken // by ID
	records map[string]*storedDirectoryRecord
}

func (s *catalogStore) AddToken(token *catalog.APIToken) {
	s.tokens[token.ID] = &storedToken{APIToken: *token}
	s.t.store.add(s.tokens[token.ID])
}

func (s *catalogStore) MarkTokenRevoked(id string) {
	s.t.store.touch(s.tokens[id].header())
	s.tokens[id].revokedAt = s.t.at
}

func (s *catalogStore) DeleteToken(id string) {
	s.t.store.drop(s.tokens[id])
	delete(s.tokens, id)
}

func (s *catalogStore) AddRecord(r catalog.DirectoryRecord) {
	s.records[r.Key] = &storedDirectoryRecord{DirectoryRecord: r}
	s.t.store.add(s.records[r.Key])
}

func (s *catalogStore) DeleteRecord(key string) {
	s.t.store.drop(s.records[key])
	delete(s.records, key)
}

// storedToken is a valid, expired or revoked API token (HF-15.4).
type storedToken struct {
	entityHeader
	catalog.APIToken               // shared with the catalog after a restore, so never modified
	revokedAt        lockcmd.Index // zero unless the token is revoked
}

func (token *storedToken) isRevoked() bool { return token.revokedAt != lockcmd.Index{} }

func (token *storedToken) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordToken)
	catalog.EncodeToken(&e.Encoder, token.APIToken)
	e.index(token.revokedAt)
	return e.Encoder
}

func (token *storedToken) decode(d *decoder) {
	token.APIToken, token.revokedAt = catalog.DecodeToken(&d.Decoder), d.index()
}

func (l *loader) buildTokens() {
	t := l.t
	var valid, revoked []*catalog.APIToken
	stored := t.catalogStore.tokens
	for _, id := range slices.Sorted(maps.Keys(stored)) {
		token := stored[id]
		t.store.add(token)
		if token.isRevoked() {
			revoked = append(revoked, &token.APIToken)
		} else {
			valid = append(valid, &token.APIToken)
		}
	}
	slices.SortFunc(revoked, func(a, b *catalog.APIToken) int { return stored[a.ID].revokedAt.Compare(stored[b.ID].revokedAt) })
	t.catalog.RestoreTokens(valid, revoked)
	t.publishTokens()
}

type storedDirectoryRecord struct {
	entityHeader
	catalog.DirectoryRecord
}

func (r *storedDirectoryRecord) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordDirectory)
	e.Text(r.Key)
	e.Text(string(r.Value))
	return e.Encoder
}

func (d *decoder) directoryRecord() catalog.DirectoryRecord {
	return catalog.DirectoryRecord{Key: d.Text(), Value: []byte(d.BorrowText())}
}
