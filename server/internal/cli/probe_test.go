package cli

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// A frozen node accepts connections but never responds. It must not use up the whole --timeout.
func TestFailoverFromFrozenNode(t *testing.T) {
	t.Parallel()
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = frozen.Close() })
	endpoints := frozen.Addr().String() + "," + holdfasttest.Start(t).URL()
	runCLI := func(t *testing.T, line string) string {
		var out strings.Builder
		run(t.Context(), "test", append(strings.Fields(line), "--endpoints", endpoints), nil, &out, &out)
		return out.String()
	}
	t.Run("idempotent call", func(t *testing.T) {
		t.Parallel()
		if out := runCLI(t, "acquire a --wait 30s"); !strings.Contains(out, "granted a") {
			t.Error(out)
		}
	})
	t.Run("non-idempotent call", func(t *testing.T) {
		t.Parallel()
		if out := runCLI(t, "cluster transfer"); !strings.Contains(out, "there is no other voter") {
			t.Error(out)
		}
	})
	t.Run("watch", func(t *testing.T) {
		t.Parallel()
		if out := runCLI(t, "watch --cursor nonsense"); !strings.Contains(out, "cursor") {
			t.Error(out)
		}
	})
}

// startFreezingProxy starts an endpoint that responds only to the preview that precedes a revocation. It
// forwards the first write to url and then calls done.
func startFreezingProxy(t *testing.T, url string, done func()) (endpoint string) {
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(url, "://")
	}}
	write := regexp.MustCompile(`/(Acquire|Release|RevokeGrant)$`)
	var forwarded atomic.Bool
	frozen := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/PreviewRevoke") {
			proxy.ServeHTTP(w, r)
			return
		}
		if write.MatchString(r.URL.Path) && !forwarded.Swap(true) {
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			done()
		}
		<-t.Context().Done()
	}))
	t.Cleanup(func() {
		frozen.Close()
		if !forwarded.Load() {
			t.Error("the frozen node received no write")
		}
	})
	return frozen.URL
}

func TestRecoveryFromLostResponse(t *testing.T) {
	t.Parallel()
	url := holdfasttest.Start(t).URL()
	runCLI := func(ctx context.Context, endpoints, line string) (string, int) {
		var out strings.Builder
		code := run(ctx, "test", append(strings.Fields(line), "--endpoints", endpoints), nil, &out, &out)
		return out.String(), code
	}
	t.Run("interrupted acquire is released", func(t *testing.T) {
		t.Parallel()
		ctx, interrupt := context.WithCancel(t.Context())
		runCLI(ctx, startFreezingProxy(t, url, interrupt)+","+url, "acquire a --ttl 1h")
		if out, code := runCLI(t.Context(), url, "acquire a"); code != 0 {
			t.Error(out)
		}
	})
	for _, command := range []string{"release", "revoke grant"} {
		t.Run(command+" succeeds", func(t *testing.T) {
			t.Parallel()
			granted, _ := runCLI(t.Context(), url, "acquire "+command[:3])
			grant := regexp.MustCompile(`grant=(\S+)`).FindStringSubmatch(granted)[1]
			if out, code := runCLI(t.Context(), startFreezingProxy(t, url, func() {})+","+url, command+" "+grant); code != 0 {
				t.Error(out)
			}
			if out, code := runCLI(t.Context(), url, command+" "+grant); code != exit.Failed {
				t.Error("repeating the command should fail: ", out)
			}
		})
	}
}
