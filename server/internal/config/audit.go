package config

import (
	"cmp"
	"path/filepath"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
)

// Audit configures the audit log (HF-17).
type Audit struct {
	Enabled    *bool         `key:"enabled" help:"write an audit log (default: true if authentication is on)"`
	Dir        string        `key:"dir" help:"directory of this node's audit files (default: audit in the data directory)"`
	KeyFile    string        `key:"key_file" help:"Ed25519 private key in PEM format that signs checkpoints (default: audit.key in the data directory, which is generated)"`
	Plaintext  bool          `key:"plaintext" help:"leave new audit records unencrypted in spite of encryption.key, so that a log shipper can read them"`
	MaxSizeMiB int64         `key:"max_size_mib" default:"1024" help:"size in MiB above which the oldest files are deleted, for each of the three categories"`
	MaxAge     time.Duration `key:"max_age" default:"365d" help:"age above which audit files are deleted"`
}

const maxAuditSizeMiB = 1 << 20

// AuditEnabled reports whether the node writes an audit log.
func (c *Config) AuditEnabled() bool {
	if c.Audit.Enabled != nil {
		return *c.Audit.Enabled
	}
	return c.AuthEnabled()
}

// Validate checks the retention limits.
func (a Audit) Validate() error {
	switch {
	case a.MaxSizeMiB < 1 || a.MaxSizeMiB > maxAuditSizeMiB:
		return Errorf("", "--audit-max-size-mib %d: must be between 1 and %d", a.MaxSizeMiB, maxAuditSizeMiB)
	case a.MaxAge < time.Hour:
		return Errorf("for example 90d", "--audit-max-age %s: must be at least 1h", a.MaxAge)
	}
	return nil
}

// CheckFiles checks the signing key, if one is configured.
func (a Audit) CheckFiles() error {
	if a.KeyFile == "" {
		return nil
	}
	if _, err := audit.ReadPrivateKey(a.KeyFile); err != nil {
		return Errorf("create one with: openssl genpkey -algorithm ed25519 -out FILE", "--audit-key-file: %v", err)
	}
	return nil
}

// Directory returns the audit directory of the node with the given data directory.
func (a Audit) Directory(dataDir string) string {
	return cmp.Or(a.Dir, filepath.Join(dataDir, "audit"))
}

// validateAuditKey keeps the signing key away from those who can read the audit files.
func (c *Config) validateAuditKey() error {
	dir, dirErr := filepath.Abs(c.Audit.Directory(c.Dir))
	key, keyErr := filepath.Abs(cmp.Or(c.Audit.KeyFile, filepath.Join(c.Dir, audit.PrivateKeyFile)))
	if rel, _ := filepath.Rel(dir, key); filepath.IsLocal(rel) {
		return Errorf("anyone who can read the key can forge the log; change --audit-dir or --audit-key-file",
			"the audit key %s must be outside the audit directory", key)
	}
	return cmp.Or(dirErr, keyErr)
}
