package locktable

import (
	"errors"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// This file authorizes the commands for API tokens and directory records, and passes them to package catalog.

func (t *engine) createToken(c *lockcmd.CreateToken) {
	if t.require(admit.Admin(t.state, c)) {
		t.finishTokenCommand(t.state.Catalog.CreateToken(catalog.APIToken{
			ID: c.ID, Name: c.Name, Hash: c.Hash, CreatedAt: c.CreatedAt, ExpiresAt: c.ExpiresAt, CreatedBy: c.Principal,
		}, !t.state.IsV0()))
	}
}

func (t *engine) revokeToken(c *lockcmd.RevokeToken) {
	if t.require(admit.Admin(t.state, c)) {
		t.finishTokenCommand(t.state.Catalog.RevokeToken(c.ID))
	}
}

// finishTokenCommand sets the result, and makes later exports supersede earlier ones.
func (t *engine) finishTokenCommand(changed bool, err error) {
	t.state.PublishTokens()
	if changed && t.state.Globals.Sharding.IsDirectory {
		t.state.Globals.APITokenVersion++
	}
	switch {
	case err == nil:
		t.succeed()
	case errors.Is(err, catalog.ErrTokenExists):
		t.reject(lockcmd.TokenExists)
	case errors.Is(err, catalog.ErrTokenNotFound):
		t.reject(lockcmd.TokenNotFound)
	default: // catalog.ErrTooManyTokens
		t.reject(lockcmd.TooManyTokens)
		t.result.Limit = uint32(t.state.Tuning.Tokens)
	}
}

func (t *engine) ExportTokens() []byte {
	return t.state.Catalog.ExportTokens(t.state.Globals.APITokenVersion)
}

// syncTokens imports the directory's tokens into a member, unless it has imported later ones (HF-30.13).
func (t *engine) syncTokens(c *lockcmd.SyncTokens) {
	if !t.requireGuard(c.Guard) {
		return
	}
	export, ok := t.state.Catalog.DecodeExport(c.Tokens)
	if !ok {
		t.refuse(errMalformedExport)
		return
	}
	t.succeed()
	if t.state.Globals.Sharding.IsDirectory || export.Version < t.state.Globals.APITokenVersion {
		return
	}
	t.state.Globals.APITokenVersion = export.Version
	t.state.Catalog.ImportTokens(export)
	t.state.PublishTokens()
}

func (t *engine) DirectoryRevision() uint64 { return t.state.Globals.DirectoryRevision }

func (t *engine) DirectoryRecord(key string) []byte { return t.state.Catalog.Record(key) }

func (t *engine) updateDirectory(c *lockcmd.UpdateDirectory) {
	t.result.Revision = t.state.Globals.DirectoryRevision
	if c.ExpectedRevision != t.state.Globals.DirectoryRevision {
		t.reject(lockcmd.RevisionMismatch)
		return
	}
	for _, r := range c.Records {
		t.state.Catalog.PutRecord(r)
	}
	t.state.Globals.DirectoryRevision++
	t.result.Revision++
	t.succeed()
}
