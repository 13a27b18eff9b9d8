package rpc

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// Typical mistakes with curl get an explanation instead of a bare status code.
func TestFilterExplainsMalformedRequests(t *testing.T) {
	const json = "application/json"
	for _, c := range []struct {
		name, method, path, contentType, body string
		status                                int
		want                                  string
	}{
		{"no content type", "POST", acquirePath, "", `{"name":"a"}`, 415,
			`send -H 'content-type: application/json'`},
		{"curl's default content type", "POST", acquirePath, "application/x-www-form-urlencoded", `{}`, 415,
			`\"application/x-www-form-urlencoded\" is not supported`},
		{"XML", "POST", acquirePath, "text/xml", `<a/>`, 415, `\"text/xml\" is not supported`},
		{"an unknown codec", "POST", acquirePath, "application/connect+xml", `<a/>`, 200, `"error":{"code":"invalid_argument"`},
		{"another charset", "POST", acquirePath, "application/json; charset=latin1", `{}`, 415, ``},
		{"upper case charset", "POST", acquirePath, "application/json; charset=UTF-8", `{x`, 400, `invalid JSON at line 1`},
		{"GET", "GET", acquirePath, "", "", 405, `hint: use POST`},
		{"PUT", "PUT", acquirePath, json, `{}`, 405, `hint: use POST`},
		{"no such method", "POST", "/holdfast.v1.LockService/Lock", json, `{}`, 404, `unknown method`},
		{"no such service", "POST", "/nothing", json, `{}`, 404, `unknown method`},
		{"the root", "GET", "/", "", "", 404, `try POST ` + acquirePath},
		{"the peer service", "POST", "/holdfast.peer.v1.PeerService/Describe", json, `{}`, 404, `unknown method`},
		{"path traversal", "POST", "/../../etc/passwd", json, `{}`, 404, `unknown method`},
		{"a huge body", "POST", acquirePath, json, `{"name":"` + filler(2<<20) + `"}`, 413, `at most 1048576 bytes`},
		{"many headers", "POST", acquirePath, json, `headers`, 431, ``},
	} {
		runInBubble(t, c.name, func(t *testing.T) {
			url, httpClient := startValidationServer(t)
			request, err := http.NewRequestWithContext(t.Context(), c.method, url+c.path, strings.NewReader(c.body))
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set("Content-Type", c.contentType)
			if c.body == "headers" {
				for i := range 200 {
					request.Header.Set(fmt.Sprintf("X-%d", i), filler(200))
				}
			}
			resp, err := httpClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}
			if resp.StatusCode != c.status || !strings.Contains(string(body), c.want) {
				t.Errorf("got %d %s, want %d with %q", resp.StatusCode, body, c.status, c.want)
			}
			if json := bytes.HasPrefix(body, []byte("{")); json && !bytes.HasSuffix(body, []byte("}\n")) {
				t.Errorf("response has no trailing newline: %q", body)
			}
		})
	}
}

// The error names the size limit under every protocol, with or without a Content-Length.
func TestFilterRejectsOversizedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, httpClient := startValidationServer(t)
		request := &v1.AcquireRequest{Name: "a", Metadata: filler(2 << 20)}
		for name, options := range map[string][]connecthttp.Option{
			"connect": nil, "json": {connecthttp.WithProtoJSON()}, "grpc": {connecthttp.WithGRPC()}, "grpc-web": {connecthttp.WithGRPCWeb()},
		} {
			client := holdfastv1connect.NewLockServiceClient(rpcclient.New(httpClient, url, options...))
			_, err := client.Acquire(t.Context(), request)
			if got := errorDetail(t, err); got.GetField() != "body" || got.GetLimit() != "at most 1048576 bytes" {
				t.Errorf("%s: got %v", name, err)
			}
		}
		body := io.MultiReader(strings.NewReader(`{"name":"` + filler(2<<20) + `"}`)) // hides the length from net/http
		resp, err := httpClient.Post(url+acquirePath, "application/json", body)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		got, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != http.StatusRequestEntityTooLarge || !strings.Contains(string(got), "at most 1048576 bytes") {
			t.Errorf("without a length: %d %s, %v", resp.StatusCode, got, err)
		}
	})
}

// Many clients write the whole request before reading. They must get the error, not a TCP reset.
// Only a real socket is reset.
func TestFilterDrainsOversizedBody(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(nil)
	server.Config = NewHTTPServer(validationHandler())
	server.Start()
	t.Cleanup(server.Close)
	text := `{"name":"` + filler(3<<20) + `"}`
	for name, body := range map[string]io.Reader{
		"content length": strings.NewReader(text), "chunked": io.MultiReader(strings.NewReader(text)),
		"expect continue": io.MultiReader(strings.NewReader(text)),
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := net.DialTCP("tcp", nil, server.Listener.Addr().(*net.TCPAddr))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			request := httptest.NewRequest(http.MethodPost, acquirePath, body)
			request.Header.Set("Content-Type", "application/json")
			if name == "expect continue" {
				request.Header.Set("Expect", "100-continue")
			}
			if err := errors.Join(conn.SetWriteBuffer(128<<10), request.Write(conn)); err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(conn); err != nil || !bytes.Contains(got, []byte("at most 1048576 bytes")) {
				t.Errorf("got %s, %v", got, err)
			}
		})
	}
}

func TestFilterStopsReadingEndlessBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, httpClient := startValidationServer(t)
		for _, contentType := range []string{"application/json", "application/proto", "application/grpc"} {
			var read countingWriter
			endless := io.TeeReader(endlessReader{}, &read)
			resp, err := httpClient.Post(url+acquirePath, contentType, endless)
			if err == nil {
				body, _ := io.ReadAll(resp.Body)
				resp.Body.Close()
				if resp.StatusCode == http.StatusOK && contentType != "application/grpc" {
					t.Errorf("%s: %d %s", contentType, resp.StatusCode, body)
				}
			}
			if n := read.Load(); n > 16<<20 {
				t.Errorf("%s: the server accepted %d bytes, want at most 16 MiB", contentType, n)
			}
		}
	})
}

type endlessReader struct{}

func (endlessReader) Read(p []byte) (int, error) {
	return copy(p, bytes.Repeat([]byte{'a'}, len(p))), nil
}

type countingWriter struct{ atomic.Int64 }

func (c *countingWriter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

func TestFilterRejectsCompression(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, httpClient := startValidationServer(t)
		for header, options := range map[string][]connecthttp.Option{
			"content-encoding": {connecthttp.WithSendGzip()},
			"grpc-encoding":    {connecthttp.WithSendGzip(), connecthttp.WithGRPCWeb()},
		} {
			client := holdfastv1connect.NewLockServiceClient(rpcclient.New(httpClient, url, options...))
			_, err := client.Release(t.Context(), &v1.ReleaseRequest{GrantId: 1, SessionId: 1})
			want := header + ` "gzip" is not supported (hint: disable compression)`
			if connect.CodeOf(err) != connect.CodeUnimplemented || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v", header, err)
			}
		}
	})
}

// HF-10.2: behind a TCP load balancer, clients would otherwise stay on a partitioned node until
// their sessions expire.
func TestLeaderlessNodeClosesConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, version := range []int{1, 2} {
			node := &rpctest.Node{}
			url, client := startServer(t, NewHTTPServer(newTestServices(node).Handler()), version)
			connections := func() int {
				seen := map[net.Conn]bool{}
				trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { seen[c.Conn] = true }}
				for range 20 {
					r, _ := http.NewRequestWithContext(httptrace.WithClientTrace(t.Context(), trace), http.MethodGet, url, nil)
					resp, err := client.Transport.RoundTrip(r)
					if err != nil {
						t.Fatal(err)
					}
					_, _ = io.Copy(io.Discard, resp.Body)
					_ = resp.Body.Close()
				}
				return len(seen)
			}
			node.SetLeader("n2")
			if n := connections(); n != 1 {
				t.Errorf("HTTP/%d, with a leader: used %d connections, want 1", version, n)
			}
			node.SetLeaderless(router.RequestTimeout)
			if n := connections(); n < 2 {
				t.Errorf("HTTP/%d, without a leader: used %d connections, want at least 2", version, n)
			}
		}
	})
}

// Decoding early would let a client pin a decoded message by withholding the end of the body.
func TestFilterWaitsForEndOfBody(t *testing.T) {
	for _, contentType := range []string{"application/grpc", "Application/gRPC-Web", " application/grpc ; x=y"} {
		synctest.Test(t, func(t *testing.T) {
			handled := false
			filter := newTestFilter(admission.NewBudget(0), func(http.ResponseWriter, *http.Request) { handled = true })
			body, bodyWriter := io.Pipe()
			r := httptest.NewRequest(http.MethodPost, "/", body)
			r.Header.Set("Content-Type", contentType)
			r.ContentLength = 1000
			go filter.ServeHTTP(httptest.NewRecorder(), r)
			go func() { _, _ = bodyWriter.Write(envelope(&v1.AcquireRequest{Name: "a"})) }()
			synctest.Wait()
			if handled {
				t.Errorf("%q: handler ran before the body ended", contentType)
			}
			_ = bodyWriter.Close()
			synctest.Wait()
			if !handled {
				t.Errorf("%q: handler did not run", contentType)
			}
		})
	}
}

// The metered body must not hide unread data from net/http, which would parse it as the next
// request.
func TestUnreadBodyCannotSmuggleRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, _ := startValidationServer(t)
		const smuggled = "POST /smuggled HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
		for path, rest := range map[string]string{ // Connect rejects both without reading the body.
			acquirePath: "Connect-Timeout-Ms: x\r\nContent-Length: 300000\r\n\r\n" + smuggled + filler(300_000-len(smuggled)),
			holdfastv1connect.LockServiceWatchLocksProcedure: "Content-Length: 2\r\nExpect: 100-continue\r\n\r\n",
		} {
			c := dial(t, url)
			go fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n%s", path, rest)
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil || !resp.Close {
				t.Errorf("%s: got %v, %v; want Connection: close", path, resp, err)
			} else {
				_ = resp.Body.Close()
			}
		}
	})
}
