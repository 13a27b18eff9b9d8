package chaos

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/fence"
)

// registers are what the lock "store" protects: two numbers that every writer raises by one. One of them
// checks fencing tokens as HF-6.4 says, the other takes whatever comes.
type registers struct {
	mu     sync.Mutex
	fenced register
	bare   register
	server *http.Server
	url    string
}

// register is one number. What it knows of tokens beside its mark is for the figures only.
type register struct {
	checks bool
	value  int64
	mark   fence.Mark
	newest int64 // token that was seen

	writes  int64 // acknowledged
	lost    int64 // acknowledged writes that a later one did not know of
	late    int64 // accepted with a token older than one seen
	refused int64
}

func newRegisters(address string) (*registers, error) {
	r := &registers{}
	r.fenced.checks = true
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	r.url = "http://" + l.Addr().String()
	r.server = &http.Server{Handler: r, ReadHeaderTimeout: time.Second}
	go func() { _ = r.server.Serve(l) }()
	return r, nil
}

// ServeHTTP answers GET and POST of /fenced and /bare with a token, and for POST a value.
func (r *registers) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	token, _ := strconv.ParseInt(req.FormValue("token"), 10, 64)
	value, _ := strconv.ParseInt(req.FormValue("value"), 10, 64)
	r.mu.Lock()
	defer r.mu.Unlock()
	of := &r.fenced
	if req.URL.Path == "/bare" {
		of = &r.bare
	}
	if !of.access(token, value, req.Method == http.MethodPost) {
		http.Error(w, "stale token", http.StatusConflict)
		return
	}
	_, _ = fmt.Fprint(w, of.value)
}

func (r *register) access(token, value int64, write bool) bool {
	kind := fence.Read
	if write {
		kind = fence.Write
	}
	if r.checks {
		mark, ok := r.mark.Admit(token, kind)
		if !ok {
			r.refused++
			return false
		}
		r.mark = mark
	}
	if write {
		if token < r.newest {
			r.late++
		}
		if value != r.value+1 {
			r.lost++
		}
		r.value = value
		r.writes++
	}
	r.newest = max(r.newest, token)
	return true
}

// addOne raises both registers by one, and thinks between reading and writing. A stale token is no error:
// it is what tokens are for.
func addOne(base string, token int64, think func()) error {
	var read [2]int64
	for i, which := range []string{"/fenced", "/bare"} {
		value, err := access(http.MethodGet, base+which, token, 0)
		if errors.Is(err, fence.ErrStale) {
			return nil
		}
		if err != nil {
			return err
		}
		read[i] = value
	}
	think()
	for i, which := range []string{"/fenced", "/bare"} {
		if _, err := access(http.MethodPost, base+which, token, read[i]+1); err != nil && !errors.Is(err, fence.ErrStale) {
			return err
		}
	}
	return nil
}

var storage = &http.Client{Timeout: 20 * time.Second}

func access(method, address string, token, value int64) (int64, error) {
	form := url.Values{"token": {strconv.FormatInt(token, 10)}, "value": {strconv.FormatInt(value, 10)}}
	req, err := http.NewRequest(method, address+"?"+form.Encode(), nil)
	if err != nil {
		return 0, err
	}
	res, err := storage.Do(req)
	if err != nil {
		return 0, fmt.Errorf("storage: %w", err)
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, err
	}
	if res.StatusCode == http.StatusConflict {
		return 0, fence.ErrStale
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
}
