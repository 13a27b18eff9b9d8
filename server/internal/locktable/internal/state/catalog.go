package state

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// CatalogStore implements catalog.Store with an entity for each API token and directory record.
type CatalogStore struct {
	st      *State
	Tokens  map[string]*StoredToken // by ID
	records map[string]*StoredDirectoryRecord
}

func (s *CatalogStore) AddToken(token *catalog.APIToken) {
	s.Tokens[token.ID] = &StoredToken{APIToken: *token}
	s.st.Store.Add(s.Tokens[token.ID])
}

func (s *CatalogStore) MarkTokenRevoked(id string) {
	s.st.Store.Touch(s.Tokens[id].Header())
	s.Tokens[id].RevokedAt = s.st.At
}

func (s *CatalogStore) DeleteToken(id string) {
	s.st.Store.Drop(s.Tokens[id])
	delete(s.Tokens, id)
}

func (s *CatalogStore) AddRecord(r catalog.DirectoryRecord) {
	s.records[r.Key] = &StoredDirectoryRecord{DirectoryRecord: r}
	s.st.Store.Add(s.records[r.Key])
}

func (s *CatalogStore) DeleteRecord(key string) {
	s.st.Store.Drop(s.records[key])
	delete(s.records, key)
}

// StoredToken is a valid, expired or revoked API token (HF-15.4).
type StoredToken struct {
	EntityHeader
	catalog.APIToken               // shared with the catalog after a restore, so never modified
	RevokedAt        lockcmd.Index // zero unless the token is revoked
}

func (token *StoredToken) IsRevoked() bool { return token.RevokedAt != lockcmd.Index{} }

func (token *StoredToken) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordToken)
	catalog.EncodeToken(&e.Encoder, token.APIToken)
	e.Index(token.RevokedAt)
	return e.Encoder
}

func (token *StoredToken) Decode(d *encoding.Decoder) {
	token.APIToken, token.RevokedAt = catalog.DecodeToken(&d.Decoder), d.Index()
}

type StoredDirectoryRecord struct {
	EntityHeader
	catalog.DirectoryRecord
}

func (r *StoredDirectoryRecord) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordDirectory)
	e.Text(r.Key)
	e.Text(string(r.Value))
	return e.Encoder
}
