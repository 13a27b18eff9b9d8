package authn

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const (
	adminTokenPrefix   = "hfa_"
	minAdminTokenBytes = 32
	maxAdminTokenBytes = 1024
	adminPollInterval  = 250 * time.Millisecond
)

var adminIdentity = &auth.Identity{Principal: policy.AdminPrincipal, Groups: []string{policy.AdminGroup}, Method: auth.MethodToken}

var errBadAdminToken = fmt.Errorf("the admin token must be %d to %d ASCII characters without spaces, and not an API token; "+
	"create one with `holdfast auth generate-admin-token FILE`", minAdminTokenBytes, maxAdminTokenBytes)

// GenerateAdminToken returns a random value for Config.AdminToken.
func GenerateAdminToken() string { return adminTokenPrefix + randomHex(tokenSecretBytes) }

// adminToken is the credential that a node accepts regardless of replicated state (HF-14.5).
type adminToken struct {
	file string
	log  *slog.Logger
	hash atomic.Pointer[Hash] // nil if there is no admin token
}

func newAdminToken(config Config) (*adminToken, error) {
	t := &adminToken{file: config.AdminTokenFile, log: config.Logger}
	var hash *Hash
	var err error
	switch {
	case t.file != "" && config.AdminToken != "":
		err = errors.New("set either the admin token or the admin token file, not both")
	case t.file != "":
		hash, err = t.read()
	case config.AdminToken != "":
		hash, err = parseAdminToken(config.AdminToken)
	}
	t.hash.Store(hash)
	return t, err
}

func parseAdminToken(token string) (*Hash, error) {
	token, err := parse.Secret(token)
	if err != nil {
		return nil, fmt.Errorf("%w; %w", err, errBadAdminToken)
	}
	if len(token) < minAdminTokenBytes || len(token) > maxAdminTokenBytes || strings.HasPrefix(token, TokenPrefix) ||
		strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, errBadAdminToken
	}
	return new(hashToken(token)), nil
}

func (t *adminToken) read() (*Hash, error) {
	content, err := textfile.Read(t.file)
	if err != nil {
		return nil, fmt.Errorf("admin token file: %w", err)
	}
	hash, err := parseAdminToken(string(content))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.file, err)
	}
	return hash, nil
}

func (t *adminToken) matches(hash Hash) bool {
	current := t.hash.Load()
	return current != nil && equalHash(hash, *current)
}

// watch reloads the file until ctx is done. Polling follows symbolic links, which Kubernetes
// replaces to update a secret.
func (t *adminToken) watch(ctx context.Context) {
	for sleep.For(ctx, adminPollInterval) {
		t.reload()
	}
}

// reload disables the token if the operator has removed the file or replaced it with an unusable
// one. Other errors keep the token, so that running out of file descriptors locks nobody out.
func (t *adminToken) reload() {
	hash, err := t.read()
	switch {
	case err == nil:
		if !t.matches(*hash) {
			t.hash.Store(hash)
			t.log.Info("reloaded the admin token", "file", t.file)
		}
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, errBadAdminToken):
		if t.hash.Swap(nil) != nil {
			t.log.Warn("disabled the admin token", "error", err)
		}
	}
}
