package controls

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	linkPrefix = "/links/"
	// maxDelayedBodyBytes exceeds the size of any valid request.
	maxDelayedBodyBytes = 2 << 20
)

var linkName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// link is the route of the clients whose endpoint has the same path prefix (HF-11.34). While it is cut, their
// requests and responses wait, as in a network that drops packets. Clients therefore recover as soon as it is
// restored, which they would not after errors had opened their circuit breakers.
type link struct {
	mu       sync.Mutex
	restored chan struct{} // nil unless the link is cut; closed when it is restored
}

// whenRestored returns a channel that is closed when the link is restored, or nil if it is not cut.
func (l *link) whenRestored() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.restored
}

// isCut reports whether the link is cut. A nil link is the direct route, which never is.
func (l *link) isCut() bool { return l != nil && l.whenRestored() != nil }

func (l *link) set(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cut && l.restored == nil {
		l.restored = make(chan struct{})
	} else if !cut && l.restored != nil {
		close(l.restored)
		l.restored = nil
	}
}

// links creates each link on first use.
type links struct{ byName sync.Map }

func (ls *links) get(name string) (*link, error) {
	if !linkName.MatchString(name) {
		return nil, fmt.Errorf("invalid link %.64q: must be 1 to 64 letters, digits, hyphens or underscores", name)
	}
	l, _ := ls.byName.LoadOrStore(name, &link{})
	return l.(*link), nil
}

func (ls *links) set(name string, cut bool) error {
	l, err := ls.get(name)
	if err == nil {
		l.set(cut)
	}
	return err
}

// wrap serves the API below each link's prefix. Delayed traffic is dropped when running ends.
func (ls *links) wrap(running context.Context, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rest, ok := strings.CutPrefix(r.URL.Path, linkPrefix)
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		name, procedure, _ := strings.Cut(rest, "/")
		l, err := ls.get(name)
		if err != nil {
			http.Error(w, err.Error(), http.StatusNotFound)
			return
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(running, cancel)()
		out := newLinkWriter(ctx, w, l)
		defer out.close()
		r = r.WithContext(context.WithValue(r.Context(), linkWriterKey{}, out))
		// An event stream can always be opened, because it reports expiries; see eventStream.
		if "/"+procedure != holdfastv1connect.SessionServiceEventsProcedure {
			delayRequest(ctx, r, l)
		}
		http.StripPrefix(linkPrefix+name, next).ServeHTTP(out, r)
		out.finish()
	})
}

// delayRequest waits while l is cut. It does so here, where the request holds none of the node's permits.
func delayRequest(ctx context.Context, r *http.Request, l *link) {
	restored := l.whenRestored()
	if restored == nil {
		return
	}
	// With HTTP/1.1, net/http notices that a client has given up only after the body has been read.
	body, err := io.ReadAll(io.LimitReader(r.Body, maxDelayedBodyBytes))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body))
	awaitOrAbort(ctx, restored)
}

// awaitOrAbort waits for restored. If ctx ends first, it aborts the request without a response.
func awaitOrAbort(ctx context.Context, restored <-chan struct{}) {
	select {
	case <-restored:
	case <-ctx.Done():
		panic(http.ErrAbortHandler)
	}
}
