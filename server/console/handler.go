// Package console serves the web console, a single-page application that uses only the public API
// (HF-21). The build writes its files to dist/app. Without them, the package serves a page that explains
// how to build them.
package console

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/rand"
	"embed"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// Path is the URL path of the console.
const Path = "/ui/"

const (
	appDir           = "dist/app/"
	hashedPath       = Path + "assets/" // file names below it contain a hash of their content
	noncePlaceholder = "__CSP_NONCE__"
	relativeURL      = `="./` // how the build refers to a file in an attribute of index.html
	maxDepth         = 32     // of a route; bounds the size of the page
)

//go:embed all:dist
var embedded embed.FS

// Missing says why the console is not available. It is empty if this build includes the console.
func Missing() string {
	if _, err := fs.Stat(embedded, appDir+"index.html"); err == nil {
		return ""
	}
	return "This build has no web console. To include it, install Node.js and run `make build` in a clone of the repository."
}

// securityHeaders are sent with every response, along with the content security policy (HF-21.2).
var securityHeaders = map[string]string{
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Permissions-Policy":           "camera=(), geolocation=(), microphone=()",
	"Referrer-Policy":              "no-referrer",
	"X-Content-Type-Options":       "nosniff",
	"X-Frame-Options":              "DENY",
}

// acceptsGzip matches an Accept-Encoding header that lists gzip with a weight above 0.
var acceptsGzip = regexp.MustCompile(`(?i)(^|,)\s*gzip\s*(,|$|;\s*q=[0.]*[1-9])`)

// Handles reports whether a request is for the console. The root path is only if a browser requests it.
func Handles(r *http.Request) bool {
	p := r.URL.Path
	return strings.HasPrefix(p, Path) || p == "/ui" || p == "/" && strings.Contains(r.Header.Get("Accept"), "text/html")
}

type handler struct {
	index  string
	files  map[string]func() file // by URL path; each is compressed on first use
	policy string                 // ends with the style-src directive
}

type file struct{ plain, compressed []byte }

// NewHandler returns the handler for the requests that Handles accepts. The console may connect only to
// its own origin and to connectOrigins, which the caller must have validated.
func NewHandler(connectOrigins []string) http.Handler { return newHandler(embedded, connectOrigins) }

// newHandler ignores read errors, because an embedded file can only be missing.
func newHandler(files fs.FS, connectOrigins []string) *handler {
	h := &handler{
		files: map[string]func() file{},
		policy: "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
			"script-src 'self'; img-src 'self' data:; font-src 'self'; " +
			strings.Join(append([]string{"connect-src 'self'"}, connectOrigins...), " ") + "; style-src 'self'",
	}
	index, _ := fs.ReadFile(files, appDir+"index.html")
	if len(index) == 0 {
		index, _ = embedded.ReadFile("dist/placeholder.html")
	}
	h.index = string(index)
	_ = fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if relative, ok := strings.CutPrefix(name, appDir); ok && !entry.IsDir() && relative != "index.html" {
			h.files[Path+relative] = sync.OnceValue(func() file {
				content, _ := fs.ReadFile(files, name)
				return file{content, compress(content)}
			})
		}
		return err
	})
	return h
}

func compress(content []byte) []byte {
	var buf bytes.Buffer
	w := gzip.NewWriter(&buf)
	_, _ = w.Write(content) // writing to a bytes.Buffer cannot fail
	_ = w.Close()
	return buf.Bytes()
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for name, value := range securityHeaders {
		w.Header().Set(name, value)
	}
	w.Header().Set("Content-Security-Policy", h.policy)
	w.Header().Set("Cache-Control", "no-store")
	switch load := h.files[r.URL.Path]; {
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
	case !strings.HasPrefix(r.URL.Path, Path):
		// http.Redirect would make the URL absolute, and so drop the prefix of a proxy (HF-21.5).
		w.Header().Set("Location", strings.TrimSuffix(Path[1:]+"?"+r.URL.RawQuery, "?"))
		w.WriteHeader(http.StatusFound)
	case load != nil:
		serveFile(w, r, load())
	case strings.HasPrefix(r.URL.Path, hashedPath): // requested by a page of another version
		http.NotFound(w, r)
	default: // a route of the application, which can contain any lock name
		nonce := rand.Text()
		w.Header().Set("Content-Security-Policy", h.policy+" 'nonce-"+nonce+"'")
		write(w, "text/html; charset=utf-8", h.page(r.URL.EscapedPath(), nonce))
	}
}

// page returns the application for a route. Its URLs are relative to the route, so they stay below any
// prefix that a proxy has removed (HF-21.5). A <base> element would need a weaker content security policy.
func (h *handler) page(route, nonce string) []byte {
	depth := min(max(strings.Count(route, "/")-strings.Count(Path, "/"), 0), maxDepth)
	return []byte(strings.NewReplacer(noncePlaceholder, nonce, relativeURL, relativeURL+strings.Repeat("../", depth)).Replace(h.index))
}

func serveFile(w http.ResponseWriter, r *http.Request, f file) {
	if strings.HasPrefix(r.URL.Path, hashedPath) {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	w.Header().Add("Vary", "Accept-Encoding")
	content := f.plain
	if len(f.compressed) < len(content) && acceptsGzip.MatchString(r.Header.Get("Accept-Encoding")) {
		w.Header().Set("Content-Encoding", "gzip")
		content = f.compressed
	}
	write(w, cmp.Or(mime.TypeByExtension(path.Ext(r.URL.Path)), "application/octet-stream"), content)
}

func write(w http.ResponseWriter, contentType string, content []byte) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(content)))
	_, _ = w.Write(content) // fails only if the client disconnected
}
