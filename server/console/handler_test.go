package console

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/fstest"
)

var script = strings.Repeat("console.log(1);\n", 100)

var built = newHandler(fstest.MapFS{
	appDir + "index.html":      {Data: []byte(noncePlaceholder)},
	appDir + "assets/app-1.js": {Data: []byte(script)},
}, []string{"https://login.example.org"})

func request(h http.Handler, method, target, acceptEncoding string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, target, nil), httptest.NewRecorder()
	r.Header.Set("Accept-Encoding", acceptEncoding)
	h.ServeHTTP(w, r)
	return w
}

// HF-21.1, HF-21.2, HF-21.5
func TestRoutes(t *testing.T) {
	for _, c := range []struct {
		method, target string
		status         int
		header, want   string
	}{
		{"GET", "/", 302, "Location", "ui/"},
		{"GET", "/ui?a=b", 302, "Location", "ui/?a=b"},
		{"GET", "/ui/", 200, "Cache-Control", "no-store"},
		{"GET", "/ui/locks/report.js", 200, "Content-Type", "text/html; charset=utf-8"},
		{"GET", "/ui/assets/app-1.js", 200, "Cache-Control", "public, max-age=31536000, immutable"},
		{"GET", "/ui/assets/app-0.js", 404, "Cache-Control", "no-store"},
		{"GET", "/ui/assets/../index.html", 404, "X-Content-Type-Options", "nosniff"},
		{"POST", "/ui/", 405, "Allow", "GET, HEAD"},
	} {
		w := request(built, c.method, c.target, "")
		policy := w.Header().Get("Content-Security-Policy")
		if w.Code != c.status || w.Header().Get(c.header) != c.want || strings.Contains(policy, "unsafe") ||
			!strings.Contains(policy, "frame-ancestors 'none'") || !strings.Contains(policy, "connect-src 'self' https://login.example.org;") {
			t.Errorf("%+v: got %d %v", c, w.Code, w.Header())
		}
	}
}

// HF-21.2
func TestEachPageHasNewStyleNonce(t *testing.T) {
	first, second := request(built, "GET", "/ui/index.html", ""), request(built, "GET", "/ui/index.html", "")
	nonce, policy := first.Body.String(), first.Header().Get("Content-Security-Policy")
	if nonce == second.Body.String() || !strings.HasSuffix(policy, "style-src 'self' 'nonce-"+nonce+"'") {
		t.Errorf("nonces %s and %s, policy %s", nonce, second.Body, policy)
	}
}

// HF-21.5
func TestPageFindsItsFilesBelowAnyPrefix(t *testing.T) {
	h := newHandler(fstest.MapFS{appDir + "index.html": {Data: []byte(`src="./assets/app-1.js`)}}, nil)
	for _, prefix := range []string{"", "/ops/locks", "/ui"} {
		for _, route := range []string{"/ui/", "/ui/locks", "/ui/locks/", "/ui/locks/detail?name=a/b", "/ui/sessions/a%2Fb", "/ui//a/b/c"} {
			page, err := url.Parse(prefix + route)
			if err != nil {
				t.Fatal(err)
			}
			src := strings.TrimPrefix(request(h, "GET", route, "").Body.String(), `src="`)
			if got, err := page.Parse(src); err != nil || got.Path != prefix+"/ui/assets/app-1.js" {
				t.Errorf("%s loads %v (%v)", page, got, err)
			}
		}
	}
}

func TestCompression(t *testing.T) {
	for accept, want := range map[string]string{"": "", "br": "", "gzip;q=0.0": "", "gzip, br": "gzip", "br, gzip; q=0.5": "gzip"} {
		w := request(built, "GET", "/ui/assets/app-1.js", accept)
		var body io.Reader = w.Body
		if want != "" {
			var err error
			if body, err = gzip.NewReader(body); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := io.ReadAll(body); err != nil || string(got) != script || w.Header().Get("Content-Encoding") != want {
			t.Errorf("%q: got %d bytes, %v, %v", accept, len(got), err, w.Header())
		}
	}
}

// HF-21.1
func TestBuildWithoutAssets(t *testing.T) {
	if w := request(newHandler(fstest.MapFS{}, nil), "GET", "/ui/", ""); !strings.Contains(w.Body.String(), "make run") {
		t.Errorf("got %q, want build instructions", w.Body)
	}
}
