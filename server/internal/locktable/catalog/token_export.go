package catalog

import "github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"

// The members of a sharded cluster copy the API tokens of the directory cluster (HF-30.13).

// exportFormat starts an export. Exports are stored in the log, so a new format needs a new semantics version.
const exportFormat = 1

// importedBy is the CreatedBy of a token that was copied from the directory cluster. No caller has this
// principal.
const importedBy = "system:directory"

func (token *APIToken) isImported() bool { return token.CreatedBy == importedBy }

// TokenExport is a decoded result of ExportTokens.
type TokenExport struct {
	Version uint64
	tokens  []APIToken
}

// ExportTokens encodes the unrevoked tokens, and a version by which the importer orders exports.
func (c *Catalog) ExportTokens(version uint64) []byte {
	var e codec.Encoder
	e.Uint(exportFormat)
	e.Uint(version)
	e.Uint(uint64(len(c.valid.sorted)))
	for token := range c.valid.All {
		token.CreatedBy = ""
		EncodeToken(&e, token)
	}
	return e
}

// DecodeExport returns false if data is malformed, has an unknown format or exceeds the catalog's limit.
func (c *Catalog) DecodeExport(data []byte) (export TokenExport, ok bool) {
	d := codec.NewDecoder(string(data))
	d.FailIf(d.Uint() != exportFormat)
	export.Version = d.Uint()
	for n := d.Size(); n > 0 && !d.Failed(); n-- {
		export.tokens = append(export.tokens, DecodeToken(&d))
	}
	return export, d.Done() && len(export.tokens) <= c.maxTokens
}

// ImportTokens replaces all tokens of earlier imports, so a member cannot miss a revocation, however long it
// was cut off. The member's own tokens and revocations stay.
func (c *Catalog) ImportTokens(export TokenExport) {
	var valid []*APIToken
	for _, token := range c.valid.sorted {
		if token.isImported() {
			c.drop(token)
		} else {
			valid = append(valid, token)
		}
	}
	for _, token := range export.tokens {
		if c.tokens[token.ID] == nil {
			token.CreatedBy = importedBy
			c.add(&token)
			valid = append(valid, &token)
		}
	}
	c.valid = newTokenSet(valid)
}

// EncodeToken writes a token for an export or a snapshot.
func EncodeToken(e *codec.Encoder, token APIToken) {
	e.Text(token.ID)
	e.Text(token.Name)
	e.Text(string(token.Hash[:]))
	e.Int(token.CreatedAt)
	e.Int(token.ExpiresAt)
	e.Text(token.CreatedBy)
}

// DecodeToken reads the output of EncodeToken.
func DecodeToken(d *codec.Decoder) (token APIToken) {
	token.ID = d.Text()
	token.Name = d.Text()
	hash := d.BorrowText()
	d.FailIf(len(hash) != len(token.Hash))
	copy(token.Hash[:], hash)
	token.CreatedAt = d.Int()
	token.ExpiresAt = d.Int()
	token.CreatedBy = d.Text()
	return token
}
