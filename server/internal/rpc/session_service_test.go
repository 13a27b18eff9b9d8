package rpc

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// HF-9.1: paging returns every session once and in order, for any page size.
func TestListSessionsPaging(t *testing.T) {
	t.Parallel()
	const sessions = 700
	s, _ := newTableServices(sessions-1, func(int) lockcmd.Command { return openSessionCommand(largeMetadata) })
	for _, size := range []uint32{1, 7, 233, 1000} {
		next := uint64(1)
		for token, more := "", true; more; more = token != "" {
			page, err := sessionService{s}.ListSessions(t.Context(), &v1.ListSessionsRequest{PageSize: size, PageToken: token, Stale: true})
			if n := len(page.GetSessions()); err != nil || n == 0 || n > int(size) || proto.Size(page) > protoconv.MaxPageBytes*101/100 {
				t.Fatalf("page size %d: got %d sessions in %d bytes: %v", size, n, proto.Size(page), err)
			}
			for _, session := range page.GetSessions() {
				if session.GetSessionId() != next {
					t.Fatalf("page size %d: got session %d, want %d", size, session.GetSessionId(), next)
				}
				next++
			}
			token = page.GetNextPageToken()
		}
		if next != sessions+1 {
			t.Errorf("page size %d: listing ended before session %d", size, next)
		}
	}
}

// followerWithTable is a follower that supports linearizable reads of a real lock table.
type followerWithTable struct {
	rpctest.Node
	table locktable.Table
}

func (n *followerWithTable) View(read func(locktable.Table)) { read(n.table) }

func TestEventsStreamReportsWhyItEnded(t *testing.T) {
	t.Parallel()
	revoke := func(s *Services) {
		s.Watch.Applied(&journal.Entry{Effects: lockcmd.Effects{Index: 2, Events: []lockcmd.Event{
			{Kind: lockcmd.EventSessionEnded, Session: 1, Ended: lockcmd.RevokedByOperator, Detail: "by the operator"},
		}}})
	}
	for _, c := range []struct {
		name    string
		session uint64
		action  func(*Services) // runs after the resp headers have arrived
		want    string          // in the body or the trailers
	}{
		{"session revoked", 1, revoke, "by the operator"},
		{"hub closed", 1, func(s *Services) { s.Watch.Close() }, "shutting down"},
		{"services stopped", 1, (*Services).Stop, "shutting down"},
		{"unknown session", 2, func(*Services) {}, "session 2 not found"},
	} {
		for _, contentType := range []string{connectStreamType, "application/grpc"} {
			runInBubble(t, c.name+" "+contentType, func(t *testing.T) {
				_, source := newTableServices(0, nil)
				node := &followerWithTable{table: source.table}
				node.SetLeader("n2")
				s := newTestServices(node)
				url, client := startServer(t, NewHTTPServer(s.Handler()), 2)
				resp, err := client.Post(url+holdfastv1connect.SessionServiceEventsProcedure, contentType,
					bytes.NewReader(envelope(&v1.EventsRequest{SessionId: c.session})))
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				// Without this header, nginx buffers the stream and delivers no events.
				if got := resp.Header.Get("X-Accel-Buffering"); got != "no" {
					t.Errorf("X-Accel-Buffering = %q, want no", got)
				}
				c.action(s)
				body, err := io.ReadAll(resp.Body)
				if got := fmt.Sprint(string(body), resp.Trailer); err != nil || !strings.Contains(got, c.want) {
					t.Errorf("got %q, %v; want %q", got, err, c.want)
				}
			})
		}
	}
}
