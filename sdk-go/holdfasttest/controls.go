package holdfasttest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"
)

// controlClient keeps no idle connections, whose goroutines would look like leaks.
var controlClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}

// Advance moves the server's time forward by d, in whole milliseconds. When it returns, the leases, minimum and
// maximum holds, wait limits and lock delays in that period have ended, in order. Clients learn of that moments later.
//
// Connected clients keep their sessions. A session whose client is cut off or has exited, and a detached grant,
// expire after their TTL. The clocks of clients do not move, so Handle.Remaining can be too long afterwards.
func (s *Server) Advance(t testing.TB, d time.Duration) {
	t.Helper()
	s.mustControl(t, "advance", url.Values{"ms": {strconv.FormatInt(d.Milliseconds(), 10)}})
}

// HoldOption configures [Server.Hold].
type HoldOption func(url.Values)

// Shared holds the lock in shared mode instead of exclusively.
func Shared() HoldOption { return func(v url.Values) { v.Set("shared", "true") } }

// InNamespace holds the lock in a namespace other than the default one.
func InNamespace(name string) HoldOption { return func(v url.Values) { v.Set("namespace", name) } }

// Hold acquires a lock as another client, and keeps it until the function that it returns is called or the test
// ends. It fails if the lock is not free.
func (s *Server) Hold(t testing.TB, name string, opts ...HoldOption) (release func()) {
	t.Helper()
	query := url.Values{"name": {name}}
	for _, set := range opts {
		set(query)
	}
	session := url.Values{"session": {s.mustControl(t, "hold", query)}}
	s.undoAtEnd(t, "release", session)
	return func() {
		t.Helper()
		if _, err := s.control("release", session); err != nil {
			t.Error(err) // unlike Fatal, this is allowed in any goroutine
		}
	}
}

// Link is a route to the server that a test can cut. It is safe for concurrent use.
type Link struct {
	server *Server
	name   string
}

// Link returns a new route to the server.
func (s *Server) Link() *Link { return &Link{s, rand.Text()} }

// URL returns the base URL for the clients that use this link.
func (l *Link) URL() string { return l.server.url + "/links/" + l.name }

// Cut delays all traffic of the link's clients until Restore is called or the test ends. Their handles are at risk
// after half the TTL in real time, and lost after the whole TTL in real or advanced time.
func (l *Link) Cut(t testing.TB) {
	t.Helper()
	l.server.mustControl(t, "cut", url.Values{"link": {l.name}})
	l.server.undoAtEnd(t, "restore", url.Values{"link": {l.name}})
}

// Restore reconnects the link's clients.
func (l *Link) Restore(t testing.TB) {
	t.Helper()
	l.server.mustControl(t, "restore", url.Values{"link": {l.name}})
}

// undoAtEnd ignores errors, because the test may have closed the server.
func (s *Server) undoAtEnd(t testing.TB, name string, query url.Values) {
	t.Cleanup(func() { _, _ = s.control(name, query) })
}

func (s *Server) mustControl(t testing.TB, name string, query url.Values) string {
	t.Helper()
	result, err := s.control(name, query)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func (s *Server) control(name string, query url.Values) (string, error) {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodPost, s.url+"/dev/"+name+"?"+query.Encode(), nil)
	if err != nil {
		return "", fmt.Errorf("holdfasttest: %w", err)
	}
	req.Header.Set("Authorization", "Bearer "+s.secret)
	resp, err := controlClient.Do(req)
	if err != nil {
		return "", fmt.Errorf("holdfasttest: %w", err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return "", fmt.Errorf("holdfasttest: %w", err)
	case resp.StatusCode == http.StatusNotFound:
		return "", errors.New("holdfasttest: the test controls require a holdfast executable as new as this SDK")
	case resp.StatusCode != http.StatusOK:
		return "", errors.New("holdfasttest: " + strings.TrimSpace(string(body)))
	}
	return string(body), nil
}
