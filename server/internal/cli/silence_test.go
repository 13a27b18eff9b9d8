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
)

// A frozen node takes connections and says nothing. Named first, it had all the time of each command, and no other was asked.
func TestCommandsGetPastAFrozenNode(t *testing.T) {
	t.Parallel()
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = frozen.Close() })
	endpoints := frozen.Addr().String() + "," + holdfasttest.Start(t).URL()
	say := func(t *testing.T, line string) string {
		var said strings.Builder
		run(t.Context(), "test", append(strings.Fields(line), "--endpoints", endpoints), nil, &said, &said)
		return said.String()
	}
	t.Run("calls that may be repeated", func(t *testing.T) {
		t.Parallel()
		if said := say(t, "acquire a --wait 30s"); !strings.Contains(said, "granted a") {
			t.Error(said)
		}
	})
	t.Run("calls that may not", func(t *testing.T) {
		t.Parallel()
		if said := say(t, "cluster transfer"); !strings.Contains(said, "there is no other voter") {
			t.Error(said)
		}
	})
	t.Run("watches", func(t *testing.T) {
		t.Parallel()
		if said := say(t, "watch --cursor nonsense"); !strings.Contains(said, "cursor") {
			t.Error(said)
		}
	})
}

// lastCall starts a node that never responds. It forwards the first write to url and then calls done.
func lastCall(t *testing.T, url string, done func()) (endpoint string) {
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(url, "://")
	}}
	write := regexp.MustCompile(`/(Acquire|Release|RevokeGrant)$`)
	var forwarded atomic.Bool
	frozen := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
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

func TestWhatAFrozenNodeHasDoneIsSeenTo(t *testing.T) {
	t.Parallel()
	url := holdfasttest.Start(t).URL()
	say := func(ctx context.Context, endpoints, line string) (string, int) {
		var said strings.Builder
		code := run(ctx, "test", append(strings.Fields(line), "--endpoints", endpoints), nil, &said, &said)
		return said.String(), code
	}
	t.Run("an acquire that is interrupted leaves nothing", func(t *testing.T) {
		t.Parallel()
		ctx, interrupt := context.WithCancel(t.Context())
		say(ctx, lastCall(t, url, interrupt)+","+url, "acquire a --ttl 1h")
		if said, code := say(t.Context(), url, "acquire a"); code != 0 {
			t.Error(said)
		}
	})
	for _, command := range []string{"release", "revoke grant"} {
		t.Run(command+" has succeeded", func(t *testing.T) {
			t.Parallel()
			granted, _ := say(t.Context(), url, "acquire "+command[:3])
			grant := regexp.MustCompile(`grant=(\S+)`).FindStringSubmatch(granted)[1]
			if said, code := say(t.Context(), lastCall(t, url, func() {})+","+url, command+" "+grant); code != 0 {
				t.Error(said)
			}
			if said, code := say(t.Context(), url, command+" "+grant); code != exitFailed {
				t.Error("once more: ", said)
			}
		})
	}
}
