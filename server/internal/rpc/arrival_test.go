package rpc

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const hastyReading = 100 * time.Millisecond

// hasty serves as a node does, but gives a request little time to arrive.
func hasty(t *testing.T, handler http.Handler, version int) (url string, client *http.Client) {
	t.Helper()
	config := NewHTTPServer(handler)
	config.ReadTimeout = min(config.ReadTimeout, hastyReading)
	return served(t, config, version)
}

// served starts a server, and gives a client of one version of HTTP.
func served(t *testing.T, config *http.Server, version int) (url string, client *http.Client) {
	t.Helper()
	server := httptest.NewUnstartedServer(nil)
	server.Config = config
	server.Start()
	t.Cleanup(server.Close)
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(version == 1)
	transport.Protocols.SetUnencryptedHTTP2(version == 2)
	t.Cleanup(transport.CloseIdleConnections)
	return server.URL, &http.Client{Transport: transport, Timeout: 10 * time.Second}
}

// HF-10.6 A request whose body stopped half way kept its connection and its memory for as long as its caller liked.
func TestABodyThatDoesNotComeIsGivenUp(t *testing.T) {
	s := New(Config{Node: unreachable{}, Observer: silent{}, Logger: slog.New(slog.DiscardHandler)})
	for _, version := range []int{1, 2} {
		url, client := hasty(t, s.Handler(), version)
		for _, call := range [][2]string{
			{acquirePath, "application/json"},
			{holdfastv1connect.LockServiceExecuteProcedure, "application/proto"},
			{holdfastv1connect.SessionServiceEventsProcedure, connectStreamType},
		} {
			body, rest := io.Pipe()
			giveUp := time.AfterFunc(client.Timeout, func() { _ = rest.Close() })
			r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url+call[0], body)
			r.ContentLength = 100
			r.Header.Set("Content-Type", call[1])
			response, err := client.Do(r)
			if err != nil {
				t.Fatalf("HTTP/%d %s: %v", version, call, err)
			}
			said, _ := io.ReadAll(response.Body)
			giveUp.Reset(0)
			_ = response.Body.Close()
			if !strings.Contains(string(said), "deadline_exceeded") {
				t.Errorf("HTTP/%d %s: %s", version, call, said)
			}
		}
	}
}

func TestAnAnswerMayTakeLongerThanARequest(t *testing.T) {
	waits := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case <-r.Context().Done():
			w.WriteHeader(http.StatusGone)
		case <-time.After(3 * hastyReading):
		}
	})
	for _, version := range []int{1, 2} {
		url, client := hasty(t, waits, version)
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("{}"))
		response, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("HTTP/%d: %s", version, response.Status)
		}
	}
}
