package fence

import (
	"fmt"
	"net/http"
	"strconv"
)

// Header is the HTTP request header that carries the fencing token, in decimal.
const Header = "Holdfast-Token"

// SetHeader sets the fencing token of a request.
func SetHeader(h http.Header, token int64) { h.Set(Header, strconv.FormatInt(token, 10)) }

// FromHeader returns the fencing token of a request, or an error if it is missing or malformed.
func FromHeader(h http.Header) (int64, error) {
	text := h.Get(Header)
	token, err := strconv.ParseInt(text, 10, 64)
	if err != nil || token <= 0 {
		return 0, fmt.Errorf("header %s: %q is not a token", Header, text)
	}
	return token, nil
}

// Checker checks fencing tokens for [Handler]. [*Guard] implements it.
type Checker interface {
	Check(resource string, token int64, access Access) error
}

// Handler returns middleware that checks fencing tokens (HF-11.4). It responds with 428
// Precondition Required if the token is missing, and with 412 Precondition Failed if it is stale.
// GET, HEAD and OPTIONS count as reads, and all other methods as writes. resource maps a request to
// the name of its resource.
//
// The check runs when the request starts, so a newer holder can overtake a client that pauses while
// sending its body. next must therefore check again before it writes, and hold a mutex from that
// check until the write completes.
func Handler(guard Checker, resource func(*http.Request) string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token, err := FromHeader(r.Header)
		if err != nil {
			http.Error(w, err.Error(), http.StatusPreconditionRequired)
			return
		}
		access := Write
		switch r.Method {
		case http.MethodGet, http.MethodHead, http.MethodOptions:
			access = Read
		}
		if err := guard.Check(resource(r), token, access); err != nil {
			http.Error(w, err.Error(), http.StatusPreconditionFailed)
			return
		}
		next.ServeHTTP(w, r)
	})
}
