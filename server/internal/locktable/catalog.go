package locktable

import (
	"errors"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// This file authorizes the commands for API tokens and directory records, and passes them to package catalog.

func (t *Table) createToken(c *lockcmd.CreateToken) {
	if t.requireAdmin(c) {
		t.finishTokenCommand(t.catalog.CreateToken(catalog.APIToken{
			ID: c.ID, Name: c.Name, Hash: c.Hash, CreatedAt: c.CreatedAt, ExpiresAt: c.ExpiresAt, CreatedBy: c.Principal,
		}, !t.isV0()))
	}
}

func (t *Table) revokeToken(c *lockcmd.RevokeToken) {
	if t.requireAdmin(c) {
		t.finishTokenCommand(t.catalog.RevokeToken(c.ID))
	}
}

// finishTokenCommand sets the result, and makes later exports supersede earlier ones.
func (t *Table) finishTokenCommand(changed bool, err error) {
	t.publishTokens()
	if changed && t.globals.sharding.IsDirectory {
		t.globals.apiTokenVersion++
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
		t.result.Limit = uint32(t.tuning.Tokens)
	}
}

// publishTokens must follow every call that can change the catalog's tokens.
func (t *Table) publishTokens() {
	if tokens := t.catalog.Tokens(); t.admission.Tokens != tokens {
		t.admission = t.admission.Clone()
		t.admission.Tokens = tokens
	}
}

// ExportTokens encodes the unrevoked API tokens for lockcmd.SyncTokens. The result changes only when they do.
func (t *Table) ExportTokens() []byte { return t.catalog.ExportTokens(t.globals.apiTokenVersion) }

// syncTokens imports the directory's tokens into a member, unless it has imported later ones (HF-30.13).
func (t *Table) syncTokens(c *lockcmd.SyncTokens) {
	if !t.requireGuard(c.Guard) {
		return
	}
	export, ok := t.catalog.DecodeExport(c.Tokens)
	if !ok {
		t.refuse(errMalformedExport)
		return
	}
	t.succeed()
	if t.globals.sharding.IsDirectory || export.Version < t.globals.apiTokenVersion {
		return
	}
	t.globals.apiTokenVersion = export.Version
	t.catalog.ImportTokens(export)
	t.publishTokens()
}

// DirectoryRevision returns the number of successful lockcmd.UpdateDirectory commands.
func (t *Table) DirectoryRevision() uint64 { return t.globals.directoryRevision }

// DirectoryRecord returns the value of a record, or nil. The caller may retain it, but must not modify it.
func (t *Table) DirectoryRecord(key string) []byte { return t.catalog.Record(key) }

func (t *Table) updateDirectory(c *lockcmd.UpdateDirectory) {
	t.result.Revision = t.globals.directoryRevision
	if c.ExpectedRevision != t.globals.directoryRevision {
		t.reject(lockcmd.RevisionMismatch)
		return
	}
	for _, r := range c.Records {
		t.catalog.PutRecord(r)
	}
	t.globals.directoryRevision++
	t.result.Revision++
	t.succeed()
}
