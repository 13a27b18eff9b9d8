package config

import "github.com/holdfast-dev/holdfast/server/internal/security/encryption"

// Encryption configures encryption at rest (HF-18.1).
type Encryption struct {
	Key string `key:"key" protects:"true" help:"key file or awskms://KEY_ARN that protects the Raft log and snapshots; must be set from the node's first start"`
}

// Source returns the configured key source, without a KMS client.
func (e Encryption) Source() encryption.KeySource { return encryption.KeySource{Location: e.Key} }

// Validate checks the form of the key's location.
func (e Encryption) Validate() error { return keyError(e.Source().Validate()) }

// CheckFiles parses the key file. It does not contact KMS.
func (e Encryption) CheckFiles() error {
	if e.Key == "" {
		return nil
	}
	_, err := e.Source().IDs()
	return keyError(err)
}

func keyError(err error) error {
	if err == nil {
		return nil
	}
	return Errorf("for a new node, create a key file with holdfast encryption keygen FILE", "--encryption-key: %v", err)
}
