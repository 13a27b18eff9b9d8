package serve

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
)

// browse sends a request as a page on another site could, and returns the status after redirects.
func browse(t *testing.T, method, url, host, contentType string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	r.Host = cmp.Or(host, r.Host)
	r.Header = http.Header{"Accept": {"text/html"}, "Origin": {"https://evil.example"}, "Content-Type": {contentType}}
	r.Header.Set("Access-Control-Request-Method", "POST")
	resp, err := Unpooled.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got := resp.Header.Get("Access-Control-Allow-Origin"); got != "" {
		t.Errorf("%s %s allows the origin %s", method, url, got)
	}
	return resp.StatusCode
}

// HF-21.1, HF-21.4
func TestOpenNodeRejectsOtherSites(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		s := startNode(t, Config{Dir: memdir.New(t), PeerAddr: "127.0.0.1:0", Bootstrap: true, Console: config.Console{Enabled: true}})
		open := s.ClientURL() + "/holdfast.v1.SessionService/OpenSession"
		for _, c := range []struct {
			method, url, host, contentType string
			want                           int
		}{
			{"GET", s.ClientURL(), "", "", 200},
			{"GET", startNode(t, Config{Dir: memdir.New(t), PeerAddr: "127.0.0.1:0", Bootstrap: true}).ClientURL() + "/ui/", "", "", 404},
			{"GET", s.ClientURL() + "/ui/", "evil.example", "", 403},
			{"POST", open, "evil.example", "application/json", 403},
			{"OPTIONS", open, "", "", 405},
			// Browsers send these without a preflight.
			{"GET", open + "?connect=v1&encoding=json&message={}", "", "", 405},
			{"POST", open, "", "", 415},
			{"POST", open, "", "text/plain; application/json", 415},
			{"POST", open, "", "text/plain;,application/json", 415},
			{"POST", open, "", "application/x-www-form-urlencoded", 415},
			{"POST", open, "", "multipart/form-data", 415},
			// The peer port has no Host check, but does not accept plain HTTP.
			{"POST", "http://" + s.PeerAddr() + "/holdfast.peer.v1.PeerService/Describe", "evil.example", "application/json", 400},
		} {
			if got := browse(t, c.method, c.url, c.host, c.contentType); got != c.want {
				t.Errorf("%+v: got status %d", c, got)
			}
		}
	})
}

// HF-21.1
func TestConsoleIsServedWithoutQuorum(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		first := startNode(t, Config{Dir: memdir.New(t), PeerAddr: "127.0.0.1:0", Bootstrap: true, Console: config.Console{Enabled: true}})
		second := startNode(t, Config{Dir: memdir.New(t), PeerAddr: "127.0.0.1:0", Join: []string{first.PeerAddr()}})
		waitFor(t, "a second voter", func() bool { return first.IsVoter(second.NodeID()) })
		second.Kill()
		waitFor(t, "the loss of the quorum", func() bool { return !first.IsLeader() })
		if got := browse(t, "GET", first.ClientURL()+"/ui/cluster", "", ""); got != http.StatusOK {
			t.Errorf("got status %d, want 200", got)
		}
	})
}

// HF-21.3
func TestOIDCSignIn(t *testing.T) {
	for clientID, want := range map[string]string{"": "holdfast [openid email] false", "web": "web [openid email] true"} {
		c := Config{
			Authenticate: true, Auth: config.Auth{OIDC: []config.OIDCProvider{{Name: "ci"}, {Name: "corp", Audience: "holdfast"}}},
			Console: config.Console{OIDC: config.ConsoleOIDC{Provider: "corp", ClientID: clientID, Scopes: []string{"email"}}},
		}
		if got := c.oidcSignIn(); fmt.Sprintf("%s %s %t", got.GetClientId(), got.GetScopes(), got.GetUseAccessToken()) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
