package controls

import (
	"net/http"
	"strings"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

func TestInstallRefusesOtherNodes(t *testing.T) {
	for name, node := range map[string]serve.Config{
		"member of a cluster": {Join: []string{"127.0.0.1:1"}},
		"TLS":                 {Bootstrap: true, TLS: config.TLS{Dir: "tls"}},
		"authentication":      {Bootstrap: true, Authenticate: true},
		"insecure":            {Bootstrap: true, Insecure: true},
	} {
		if err := Install(&node, secret); err == nil || node.Hooks != nil {
			t.Errorf("%s: the controls were installed", name)
		}
	}
	if err := Install(&serve.Config{Bootstrap: true}, secret[1:]); err == nil {
		t.Error("a short secret was accepted")
	}
}

// The node allows every origin to use the API.
func TestControlsRefuseWebPagesAndStrangers(t *testing.T) {
	n := startNode(t)
	bearer, origin := []string{"Bearer " + secret}, []string{"https://app.example.com"}
	for name, tc := range map[string]struct {
		method string
		header http.Header
	}{
		"no secret":    {http.MethodPost, http.Header{}},
		"wrong secret": {http.MethodPost, http.Header{"Authorization": {"Bearer " + strings.ToUpper(secret)}}},
		"GET":          {http.MethodGet, http.Header{"Authorization": bearer}},
		"web page":     {http.MethodPost, http.Header{"Authorization": bearer, "Origin": origin}},
		"preflight":    {http.MethodOptions, http.Header{"Origin": origin, "Access-Control-Request-Method": {"POST"}}},
	} {
		if status, _ := n.send(tc.method, "hold?name=a", tc.header); status != http.StatusForbidden {
			t.Errorf("%s: got status %d, want 403", name, status)
		}
	}
	expectFree(t, n.client(""), "a", true)
}

func TestBadControlsNameTheCause(t *testing.T) {
	n := startNode(t)
	n.do("hold?name=busy")
	for control, want := range map[string]string{
		"rewind":                         `unknown test control "rewind"`,
		"advance":                        "whole number",
		"advance?ms=-1":                  "by -1 ms",
		"advance?ms=9223372036854775807": "100 years",
		"cut?link=a/b":                   `invalid link "a/b"`,
		"hold?name=a//b":                 `cannot hold "a//b"`,
		"hold?name=a&namespace=%20":      "namespace",
		"hold?name=busy":                 "not free",
		"release?session=x":              `invalid session ID "x"`,
	} {
		if status, body := n.try(control); status != http.StatusBadRequest || !strings.Contains(body, want) {
			t.Errorf("%s: got %d %q, want 400 with %q", control, status, body, want)
		}
	}
}

func TestHoldBlocksUntilReleased(t *testing.T) {
	n := startNode(t)
	c := n.client("", holdfast.WithNamespace("shop"))
	session := n.do("hold?name=a&namespace=shop&shared=true")
	expectFree(t, n.client(""), "a", true)
	reader, ok, err := c.Lock("a").Shared().TryAcquire(t.Context())
	if !ok {
		t.Fatalf("a shared hold blocks a reader: %v", err)
	}
	must(t, reader.Release(t.Context()))
	n.advance(2 * holdTTL)
	result := enqueue(t, c, c, "a")
	n.do("release?session=" + session)
	must(t, receive(t, "the grant", result))
	n.do("release?session=" + session)
	n.advance(holdTTL) // the node forgets the session
	n.do("release?session=" + session)
}
