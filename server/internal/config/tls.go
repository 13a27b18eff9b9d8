package config

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

// TLS configures TLS on all ports.
type TLS struct {
	Dir      string  `key:"dir" protects:"true" help:"directory with ca.crt, tls.crt and tls.key; enables TLS on all ports"`
	CertFile string  `key:"cert_file" help:"node certificate, followed by any intermediate CAs (default: tls.crt in --tls-dir)"`
	KeyFile  string  `key:"key_file" help:"private key of the node certificate (default: tls.key in --tls-dir)"`
	CAFile   string  `key:"ca_file" help:"CA bundle used to verify clients and peers (default: ca.crt in --tls-dir)"`
	Peer     PeerTLS `key:"peer" help:"separate files for the peer port"`

	// ReloadInterval is the time between polls of the files (default: 1s). Only tests change it.
	ReloadInterval time.Duration
}

// PeerTLS configures TLS on the peer port. Each file defaults to that of the other ports.
type PeerTLS struct {
	Dir               string   `key:"dir" help:"directory with a separate ca.crt, tls.crt and tls.key for the peer port"`
	CertFile          string   `key:"cert_file" help:"separate certificate for the peer port"`
	KeyFile           string   `key:"key_file" help:"private key of --tls-peer-cert-file"`
	CAFile            string   `key:"ca_file" help:"separate CA bundle used to verify peers"`
	AllowedIdentities []string `key:"allowed_identities" help:"URI or DNS SANs that identify a node; * matches within one segment or label (default: holdfast://node/*)"`
}

const tlsHint = "create the files with 'holdfast cert node', and set --tls-dir; see docs/guides/security.md"

// Enabled reports whether TLS is configured.
func (t TLS) Enabled() bool { return t.Dir != "" || t.CertFile != "" }

// NodeIdentities returns the patterns that identify node certificates.
func (t TLS) NodeIdentities() certstore.Identities {
	if len(t.Peer.AllowedIdentities) == 0 {
		return certstore.Identities{pki.NodeURIPrefix + "*"}
	}
	return t.Peer.AllowedIdentities
}

type tlsFiles struct{ cert, key, ca string }

// files returns the paths for the client and admin ports, and those for the peer port.
func (t TLS) files() (client, peer tlsFiles) {
	client = tlsFiles{t.CertFile, t.KeyFile, t.CAFile}.or(filesIn(t.Dir))
	return client, tlsFiles{t.Peer.CertFile, t.Peer.KeyFile, t.Peer.CAFile}.or(filesIn(t.Peer.Dir)).or(client)
}

func filesIn(dir string) tlsFiles {
	if dir == "" {
		return tlsFiles{}
	}
	return tlsFiles{filepath.Join(dir, pki.CertFile), filepath.Join(dir, pki.KeyFile), filepath.Join(dir, pki.CAFile)}
}

func (f tlsFiles) or(defaults tlsFiles) tlsFiles {
	return tlsFiles{cmp.Or(f.cert, defaults.cert), cmp.Or(f.key, defaults.key), cmp.Or(f.ca, defaults.ca)}
}

func (f tlsFiles) open(nodes certstore.Identities) (*certstore.Store, error) {
	store, err := certstore.Open(certstore.Config{CertFile: f.cert, KeyFile: f.key, CAFile: f.ca, Nodes: nodes})
	if errors.Is(err, fs.ErrPermission) {
		return nil, Errorf("the user that runs the node must be able to read the files and their directory", "cannot load TLS files: %v", err)
	} else if err != nil {
		return nil, Errorf(tlsHint, "cannot load TLS files: %v", err)
	}
	return store, nil
}

// Validate rejects incomplete settings, which would otherwise leave TLS off.
func (t TLS) Validate() error {
	switch client, peer := t.files(); {
	case peer == tlsFiles{} && len(t.Peer.AllowedIdentities) == 0:
		return nil
	case client.cert == "" || client.key == "":
		return Errorf(tlsHint, "TLS requires tls.dir, or both tls.cert_file and tls.key_file")
	case peer.ca == "":
		return Errorf(tlsHint, "TLS requires tls.ca_file or tls.peer.ca_file to verify other nodes")
	}
	if err := t.NodeIdentities().Validate(); err != nil {
		return Errorf("example: spiffe://example.org/ns/locks/sa/holdfast", "tls.peer.allowed_identities: %v", err)
	}
	return nil
}

// Open loads the files for the client and admin ports, and those for the peer port. It returns the
// same store twice if the files are the same, and nil if TLS is not enabled.
func (t TLS) Open() (client, peer *certstore.Store, err error) {
	if !t.Enabled() {
		return nil, nil, nil
	}
	clientFiles, peerFiles := t.files()
	if peer, err = peerFiles.open(t.NodeIdentities()); err != nil || clientFiles == peerFiles {
		return peer, peer, err
	}
	client, err = clientFiles.open(nil)
	return client, peer, err
}

// CheckFiles checks that a node could start with the certificates, keys and CAs.
func (t TLS) CheckFiles() error {
	_, _, err := t.Open()
	return err
}
