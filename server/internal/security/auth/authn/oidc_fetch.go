package authn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

const maxProviderResponseBytes = 1 << 20

// fetchKeys returns the provider's current keys.
func fetchKeys(ctx context.Context, config ProviderConfig) (*keySet, error) {
	if config.JWKSFile != "" {
		return readKeyFile(config.JWKSFile)
	}
	client, err := newProviderClient(config) // rereads the CA and the bearer token, which rotate
	if err != nil {
		return nil, err
	}
	url := config.JWKSURL
	if url == "" {
		if url, err = discoverKeysURL(ctx, client, config.Issuer); err != nil {
			return nil, fmt.Errorf("discovery: %w", err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Cache-Control", "no-cache")
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	document, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	keys, err := parseKeySet(document)
	if date, dateErr := http.ParseTime(resp.Header.Get("Date")); err == nil && dateErr == nil {
		keys.date = &providerDate{date, time.Now()}
	}
	return keys, err
}

func readKeyFile(path string) (*keySet, error) {
	document, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("jwks_file: %w", err)
	}
	keys, err := parseKeySet(document)
	if err != nil {
		return nil, fmt.Errorf("jwks_file %s: %w", path, err)
	}
	return keys, nil
}

func discoverKeysURL(ctx context.Context, client *http.Client, issuer string) (string, error) {
	discovered, err := oidc.NewProvider(oidc.ClientContext(ctx, client), issuer)
	if err != nil {
		return "", err
	}
	var metadata struct {
		URL string `json:"jwks_uri"`
	}
	if err := discovered.Claims(&metadata); err != nil {
		return "", err
	}
	if strings.HasPrefix(issuer, "https:") && !strings.HasPrefix(metadata.URL, "https:") {
		return "", errors.New("the jwks_uri of an https issuer must be an https URL")
	}
	return metadata.URL, checkProviderURL("jwks_uri", metadata.URL)
}

func newProviderClient(config ProviderConfig) (*http.Client, error) {
	t := &providerTransport{base: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	if config.CAFile != "" {
		bundle, err := textfile.Read(config.CAFile)
		if err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(bundle) {
			return nil, fmt.Errorf("ca_file: %s contains no PEM certificate", config.CAFile)
		}
		t.base.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	if config.BearerTokenFile != "" {
		token, err := textfile.Read(config.BearerTokenFile)
		if err != nil {
			return nil, fmt.Errorf("bearer_token_file: %w", err)
		}
		t.bearer = strings.TrimSpace(string(token))
	}
	return &http.Client{Transport: t}, nil
}

// providerTransport adds the bearer token and bounds the response size. It turns any status but 200
// into an error, so a redirect cannot take the token elsewhere and error pages are not logged.
type providerTransport struct {
	base   *http.Transport
	bearer string
}

func (t *providerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.bearer != "" {
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", "Bearer "+t.bearer)
	}
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("HTTP status %d", resp.StatusCode)
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, maxProviderResponseBytes)
	return resp, nil
}
