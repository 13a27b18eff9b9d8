package serve_test

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

func TestAllowedOrigins(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		const ours, other = "https://app.example.com", "https://other.example.com"
		for _, test := range []struct {
			allowed []string
			origin  string
			want    string // Access-Control-Allow-Origin
		}{
			{nil, ours, ""},
			{[]string{ours}, ours, ours},
			{[]string{"http://localhost:3000", ours}, ours, ours},
			{[]string{ours}, other, ""},
			{[]string{"*"}, other, "*"},
		} {
			srv, err := serve.StartInMemory(t.Context(), serve.Config{
				Dir: memdir.New(t), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", Bootstrap: true,
				AllowOrigins: test.allowed, Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
			waitFor(t, "the node is ready", srv.Ready)
			url := srv.ClientURL() + "/holdfast.v1.LockService/Acquire"

			status, preflight := do(t, http.MethodOptions, url, "", map[string]string{
				"Origin": test.origin, "Access-Control-Request-Method": "POST",
				"Access-Control-Request-Headers": "connect-protocol-version,connect-timeout-ms,content-type,traceparent",
			})
			if got := preflight.Get("Access-Control-Allow-Origin"); got != test.want {
				t.Errorf("allowed %v: preflight from %s: Allow-Origin = %q, want %q", test.allowed, test.origin, got, test.want)
			}
			if test.want != "" {
				if got := preflight.Get("Access-Control-Allow-Methods"); status != 204 || got != "POST" {
					t.Errorf("%v: status %d, methods %q", test.allowed, status, got)
				}
				if got := preflight.Get("Access-Control-Allow-Headers"); !strings.Contains(got, "connect-timeout-ms") {
					t.Errorf("%v: headers %q", test.allowed, got)
				}
			}

			status, header := do(t, http.MethodPost, url, `{"name":"a"}`, map[string]string{
				"Origin": test.origin, "Content-Type": "application/json",
			})
			if status != 200 || header.Get("Access-Control-Allow-Origin") != test.want {
				t.Errorf("allowed %v: POST from %s: status %d, Allow-Origin %q", test.allowed, test.origin, status,
					header.Get("Access-Control-Allow-Origin"))
			}
			if got := header.Get("Access-Control-Allow-Credentials"); got != "" {
				t.Errorf("Allow-Credentials = %q, want none", got)
			}
			srv.Kill()
		}
	})
}

// do sends an HTTP request and returns the response's status and headers.
func do(t *testing.T, method, url, body string, header map[string]string) (int, http.Header) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range header {
		request.Header.Set(name, value)
	}
	response, err := serve.Unpooled.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, response.Header
}
