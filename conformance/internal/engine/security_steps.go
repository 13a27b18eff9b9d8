package engine

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/certs"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Files in an actor's directory.
const (
	tokenFile    = "token"
	callbackFile = "callback"
	caFile       = "ca.crt"
	certFile     = "tls.crt"
	keyFile      = "tls.key"
)

const otherSuffix = "-other" // distinguishes an actor's second principal

// invalidTokens are the contents that `token A STATE` writes.
var invalidTokens = map[string]string{"wrong": "not-a-known-token", "malformed": "Bearer not-a-known-token"}

// identity holds the credentials and the policy of one actor in a secure case.
type identity struct {
	cluster *servers.Cluster
	name    string // of its tokens, certificates and role
	dir     string
	policy  *v1.Policy
	direct  bool                      // the actor bypasses its proxies
	tokens  []*v1.CreateTokenResponse // not revoked, oldest first
	secrets []string
}

// addIdentity gives an actor a valid token, the cluster's CA and access to the case's namespace.
func (ex *execution) addIdentity(a *actor) error {
	dir, err := os.MkdirTemp("", "holdfast-credentials-")
	if err != nil {
		return err
	}
	id := &identity{cluster: ex.env.Servers, name: a.client, dir: dir, policy: &v1.Policy{},
		secrets: []string{invalidTokens["wrong"]}}
	a.identity = id
	return errors.Join(id.trust("cluster"), id.issueToken(ex.ctx, &scenario.Step{}), id.allow(ex.ctx, ex.env.Namespace, []string{"*"}))
}

func (id *identity) close() {
	id.cluster.Security.DropPolicy(id.name)
	_ = os.RemoveAll(id.dir)
}

// configure adds the credentials that an open step selects.
func (id *identity) configure(o *pb.Open, s *scenario.Step) error {
	id.direct = s.Opt("direct") != "" || s.Opt("auth") == "cert"
	if id.direct {
		o.Endpoints, o.CaFile = nil, id.path(caFile)
		for _, n := range id.cluster.Nodes {
			o.Endpoints = append(o.Endpoints, n.URL)
		}
		if s.Opt("scheme") == "http" {
			o.Endpoints, o.CaFile = []string{"http" + strings.TrimPrefix(o.GetEndpoints()[0], "https")}, ""
		}
	}
	switch kind := cmp.Or(s.Opt("auth"), "callback"); kind {
	case "none":
	case "value":
		token, err := os.ReadFile(id.path(tokenFile))
		o.AuthToken = string(token)
		return err
	case "file":
		o.AuthTokenFile = id.path(tokenFile)
	case "callback":
		o.AuthCallbackFile = id.path(callbackFile)
	case "cert":
		o.CertFile, o.KeyFile = id.path(certFile), id.path(keyFile)
	default:
		return fmt.Errorf("auth=%s: must be one of none, value, file, callback, cert", kind)
	}
	return nil
}

// securityStep executes a step that changes an actor's credentials or its part of the policy.
func (ex *execution) securityStep(s *scenario.Step) error {
	a := ex.actors[s.Args[0]]
	if a == nil || a.identity == nil {
		return fmt.Errorf("%s is not an actor of a case with secure: true", s.Args[0])
	}
	switch id := a.identity; s.Verb {
	case "token":
		if len(s.Args) > 1 {
			return id.breakToken(s.Args[1])
		}
		return id.issueToken(ex.ctx, s)
	case "cert":
		return id.issueCert(s)
	case "revoke-tokens":
		return id.revokeTokens(ex.ctx, s.Opt("old") != "")
	case "trust":
		return id.trust(s.Args[1])
	case "lock-policy":
		return id.addLockPolicy(ex.ctx, ex.env.Namespace, s)
	case "audit":
		id.policy.Audit = append(id.policy.Audit, &v1.AuditRule{Namespace: ex.env.Namespace, Prefix: s.Args[1]})
		return id.applyPolicy(ex.ctx)
	case "allow":
		return id.allow(ex.ctx, ex.env.Namespace, s.Args[1:])
	default:
		return id.setQuota(ex.ctx, s)
	}
}

func lifetime(s *scenario.Step) time.Duration {
	return cmp.Or(scenario.Duration(s.Opt("ttl")), time.Hour)
}

func (id *identity) issueToken(ctx context.Context, s *scenario.Step) error {
	req := &v1.CreateTokenRequest{Name: id.name, Ttl: durationpb.New(lifetime(s))}
	if s.Opt("other-principal") != "" {
		req.Name += otherSuffix
	}
	resp, err := id.cluster.Auth().CreateToken(ctx, req)
	if err != nil {
		return err
	}
	id.tokens, id.secrets = append(id.tokens, resp), append(id.secrets, resp.GetSecret())
	var expiryMS int64
	if s.Opt("ttl") != "" {
		expiryMS = resp.GetToken().GetExpireTime().AsTime().UnixMilli()
	}
	return id.writeToken(resp.GetSecret(), expiryMS)
}

func (id *identity) writeToken(token string, expiryMS int64) error {
	return errors.Join(id.write(tokenFile, token+"\n"), id.write(callbackFile, fmt.Sprintf("%s %d", token, expiryMS)))
}

func (id *identity) breakToken(state string) error {
	if token, known := invalidTokens[state]; known {
		return id.writeToken(token, 0)
	}
	return fmt.Errorf("unknown token state %q: must be wrong or malformed", state)
}

// revokeTokens returns once every node has applied the revocations.
func (id *identity) revokeTokens(ctx context.Context, keepNewest bool) error {
	for ; len(id.tokens) > 1 || len(id.tokens) == 1 && !keepNewest; id.tokens = id.tokens[1:] {
		if _, err := id.cluster.Auth().RevokeToken(ctx, &v1.RevokeTokenRequest{Id: id.tokens[0].GetToken().GetId()}); err != nil {
			return err
		}
	}
	return id.awaitNodes(ctx)
}

// awaitNodes makes every node catch up with the leader, by means of a linearizable read.
func (id *identity) awaitNodes(ctx context.Context) error {
	for _, n := range id.cluster.Nodes {
		if _, err := lockRows(ctx, n, "", "conformance/barrier"); err != nil {
			return err
		}
	}
	return nil
}

func (id *identity) revealedIn(text string) bool {
	return slices.ContainsFunc(id.secrets, func(secret string) bool { return strings.Contains(text, secret) })
}

// issueCert replaces the key and then the certificate, so the two files briefly do not match.
func (id *identity) issueCert(s *scenario.Step) error {
	cert := certs.New(id.name, id.cluster.Security.CA, func(c *x509.Certificate) {
		c.NotAfter, c.DNSNames, c.ExtKeyUsage = time.Now().Add(lifetime(s)), nil, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	})
	if err := id.write(keyFile, certs.KeyPEM(cert)); err != nil || s.Opt("key-only") != "" {
		return err
	}
	return id.write(certFile, certs.CertPEM(cert))
}

// trust writes a CA bundle that contains an unrelated CA and, if ca is "cluster", that of the cluster.
func (id *identity) trust(ca string) error {
	bundle := certs.CertPEM(certs.New("unrelated-ca", nil))
	if ca == "cluster" {
		bundle += certs.CertPEM(id.cluster.Security.CA)
	}
	return id.write(caFile, bundle)
}

// allow replaces the actor's role with one that may lock the prefixes. "*" is the whole namespace.
func (id *identity) allow(ctx context.Context, namespace string, prefixes []string) error {
	role := &v1.Role{Name: id.name, Subjects: []string{"token:" + id.name, "token:" + id.name + otherSuffix, "cert:" + id.name}}
	for _, prefix := range prefixes {
		role.Rules = append(role.Rules, &v1.Rule{Actions: []string{"lock"}, Namespace: namespace, Prefix: strings.TrimSuffix(prefix, "*")})
	}
	id.policy.Roles = nil
	if len(prefixes) > 0 {
		id.policy.Roles = []*v1.Role{role}
	}
	return id.applyPolicy(ctx)
}

func (id *identity) setQuota(ctx context.Context, s *scenario.Step) error {
	limit := func(name string) uint32 {
		n, _ := strconv.Atoi(s.Opt(name)) // validated by the parser
		return uint32(n)
	}
	id.policy.Quotas = []*v1.Quota{{Principal: "token:" + id.name, MaxGrants: limit("max-grants"), Rate: limit("rate"), Burst: limit("burst")}}
	return id.applyPolicy(ctx)
}

func (id *identity) addLockPolicy(ctx context.Context, namespace string, s *scenario.Step) error {
	permits, _ := strconv.Atoi(s.Opt("permits")) // the parser has checked the numbers
	rank, _ := strconv.Atoi(s.Opt("rank"))
	resize, _ := strconv.Atoi(s.Opt("resize"))
	id.policy.Locks = slices.DeleteFunc(id.policy.Locks, func(p *v1.LockPolicy) bool { return p.GetPrefix() == s.Args[1] })
	policy := &v1.LockPolicy{Namespace: namespace, Prefix: s.Args[1],
		Permits: uint32(permits), Resize: uint32(resize), Rank: uint32(rank), Ordering: s.Opt("ordering")}
	if text := s.Opt("max-hold"); text != "" {
		policy.MaxHold = durationpb.New(scenario.Duration(text))
	}
	id.policy.Locks = append(id.policy.Locks, policy)
	return id.applyPolicy(ctx)
}

func (id *identity) applyPolicy(ctx context.Context) error {
	return errors.Join(id.cluster.SetPolicy(ctx, id.name, id.policy), id.awaitNodes(ctx))
}

func (id *identity) path(name string) string { return filepath.Join(id.dir, name) }

// write replaces a file atomically.
func (id *identity) write(name, text string) error {
	temp := id.path(name + ".new")
	return errors.Join(os.WriteFile(temp, []byte(text), 0o600), os.Rename(temp, id.path(name)))
}
