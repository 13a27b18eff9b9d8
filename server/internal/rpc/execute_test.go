package rpc

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
)

// Whoever takes the shortcut is answered as connect would answer.
func TestShortcutAnswersAsConnect(t *testing.T) {
	good := acquires("a", "b")
	prompt := newPrompt(3).Submit
	for _, c := range []struct {
		what          string
		header, value string
		body          []byte
		submit        func(context.Context, proposer.Batch) (proposer.Answer, error)
		status        int
	}{
		{"a batch", "Connect-Protocol-Version", "1", good, prompt, 200},
		{"another version", "Connect-Protocol-Version", "2", good, prompt, 400},
		{"a timeout that is no number", "Connect-Timeout-Ms", "soon", good, prompt, 400},
		{"a timeout that is negative", "Connect-Timeout-Ms", "-1", good, prompt, 400},
		{"no operations", "", "", acquires(), prompt, 400},
		{"no body", "", "", nil, prompt, 400},
		{"no message", "", "", []byte("{}"), prompt, 400},
		{"not in time", "Connect-Timeout-Ms", "5", good, func(ctx context.Context, _ proposer.Batch) (proposer.Answer, error) {
			deadline, ok := ctx.Deadline()
			if !ok || time.Until(deadline) > 5*time.Millisecond {
				t.Errorf("the deadline is %v, %t", deadline, ok)
			}
			<-ctx.Done()
			return proposer.Answer{}, proposer.ErrOutcomeUnknown
		}, 503},
		{"a panic", "", "", good, func(context.Context, proposer.Batch) (proposer.Answer, error) {
			panic(errors.New("something is wrong"))
		}, 500},
	} {
		t.Run(c.what, func(t *testing.T) {
			var answers [2]*httptest.ResponseRecorder
			synctest.Test(t, func(t *testing.T) { // no time is up before a call waits
				f := &follower{submit: c.submit}
				f.leads.Store(true)
				short := shortcutOf(f)
				for i, handler := range []http.Handler{short, short.connect} {
					answers[i] = post(t.Context(), handler, c.body, c.header, c.value)
				}
			})
			got, want := answers[0], answers[1]
			if got.Code != c.status || got.Code != want.Code || !bytes.Equal(got.Body.Bytes(), want.Body.Bytes()) ||
				got.Header().Get("Content-Type") != want.Header().Get("Content-Type") {
				t.Errorf("got %d %v %q\nwant %d %v %q", got.Code, got.Header(), got.Body, want.Code, want.Header(), want.Body)
			}
		})
	}
}

// A try that was given up may still be on its way, and its request must not become that of the next call.
func TestNextCallLeavesAbandonedRequestAlone(t *testing.T) {
	var tries atomic.Int32
	ctx, giveUp := context.WithCancel(t.Context())
	goOn, read := make(chan struct{}), make(chan string)
	f := &follower{forward: func(_ context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
		if tries.Add(1) == 1 {
			giveUp()
			<-goOn
			read <- r.GetCalls()[0].GetExecute().GetOperations()[0].GetAcquire().GetName()
		}
		return &peerv1.ForwardResponse{Replies: []*peerv1.Reply{
			{Reply: &peerv1.Reply_Execute{Execute: &v1.ExecuteResponse{}}},
		}}, nil
	}}
	f.leaderIs("n2")
	short := shortcutOf(f)
	post(ctx, short, acquires("first"), "", "")
	if got := post(t.Context(), short, acquires("second"), "", ""); got.Code != http.StatusOK {
		t.Errorf("the second call: %d %s", got.Code, got.Body)
	}
	close(goOn)
	if name := <-read; name != "first" {
		t.Errorf("the first call asks for %q now", name)
	}
}

// A try whose outcome is not known may still be written to the log when the next one has been answered.
func TestNextCallLeavesCommandsOfAFailedTryAlone(t *testing.T) {
	var failed *proposer.Batch
	name := func(b proposer.Batch) string { return b.Commands[0].(*locktable.Acquire).Claims[0].Name }
	f := &follower{submit: func(_ context.Context, b proposer.Batch) (proposer.Answer, error) {
		if failed == nil && name(b) == "second" {
			failed = &b
			return proposer.Answer{}, proposer.ErrOutcomeUnknown
		}
		return proposer.Answer{Results: append(b.Room[:0], locktable.Result{Detail: name(b)})}, nil
	}}
	f.leads.Store(true)
	f.leaderIs("n1")
	var d desk
	for _, name := range []string{"first", "second", "third"} {
		d.body = *bytes.NewBuffer(acquires(name))
		if err := shortcutOf(f).answer(t.Context(), &d); err != nil {
			t.Fatal(err)
		}
	}
	if name(*failed) != "second" || failed.Room[0].Detail != "first" {
		t.Errorf("the try asks for %q now, and its room has the result of %q", name(*failed), failed.Room[0].Detail)
	}
}

// HF-10.6: the memory for a large answer is not kept for as long as anybody calls.
func TestALargeDeskIsNotKept(t *testing.T) {
	deskOf := func(size int) *desk { return &desk{body: *bytes.NewBuffer(make([]byte, 0, size))} }
	kept := func(d *desk, used, times int) (n int) {
		for n < times && d.worthKeeping(used) {
			n++
		}
		return n
	}
	for _, c := range []struct{ size, used, want int }{
		{4 << 10, 10, 100}, {512 << 10, 300 << 10, 100}, {512 << 10, 10, deskSpares}, {13 << 20, 13 << 20, 0},
	} {
		if got := kept(deskOf(c.size), c.used, 100); got != c.want {
			t.Errorf("%d bytes, of which %d are used, are kept %d times; want %d", c.size, c.used, got, c.want)
		}
	}
	d := deskOf(512 << 10)
	if kept(d, 10, deskSpares)+kept(d, 300<<10, 1)+kept(d, 10, deskSpares) != 2*deskSpares+1 {
		t.Error("one that is needed now and then is not kept")
	}
}

func shortcutOf(f *follower) shortcut {
	return f.services().Handler().(*door).methods[holdfastv1connect.LockServiceExecuteProcedure].(shortcut)
}

// acquires gives the body of a batch.
func acquires(names ...string) []byte {
	r := &v1.ExecuteRequest{SessionId: 3}
	for i, name := range names {
		r.Operations = append(r.Operations, &v1.Operation{Operation: &v1.Operation_Acquire{
			Acquire: &v1.AcquireRequest{Name: name, RequestId: uint64(i + 1)},
		}})
	}
	body, err := proto.Marshal(r)
	if err != nil {
		panic(err)
	}
	return body
}

// post calls Execute, with one header more than usual.
func post(ctx context.Context, handler http.Handler, body []byte, header, value string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost,
		holdfastv1connect.LockServiceExecuteProcedure, bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/proto")
	r.Header.Set(header, value)
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w
}
