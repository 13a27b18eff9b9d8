package baseline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// HandOffs measures the message flow of contended locks: a caller receives a grant event, releases,
// waits for the response and sends a new acquire. The result counts hand-offs. callers is per
// client, and locks must divide clients*callers.
//
// The server needs no wait queue because the order is fixed: caller i passes its lock to caller
// i+locks. With six callers and two locks, one lock cycles through 0, 2, 4 and the other through
// 1, 3, 5. A release carries the successor's client in SessionId and its index in GrantId.
func (r *Raft) HandOffs(ctx context.Context, clients, callers, locks int, warmUp, duration time.Duration) (load.Result, error) {
	p, err := r.connect(ctx, clients, callers)
	if err != nil {
		return load.Result{}, err
	}
	defer p.close()
	return p.handOffs(ctx, locks, warmUp, duration)
}

func (p *clientPool) handOffs(ctx context.Context, locks int, warmUp, duration time.Duration) (load.Result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	perClient := len(p.callers[0])
	granted := make([]chan struct{}, len(p.clients)*perClient)
	reacquires := make([]caller, len(granted))
	for i := range granted {
		// The caller keeps only its release. Its acquire is sent without waiting for the response.
		c, successor := &p.callers[i/perClient][i%perClient], (i+locks)%len(granted)
		reacquires[i].operation, c.operation, c.other = c.operation, c.other, nil
		release := c.operation.GetRelease()
		release.SessionId, release.GrantId = uint64(successor/perClient+1), int64(successor)
		if granted[i] = make(chan struct{}, 1); i < locks {
			notify(granted[i])
		}
	}
	for i := range p.clients {
		if err := watchGrants(ctx, p.url, uint64(i+1), granted, cancel); err != nil {
			return load.Result{}, err
		}
	}
	var once sync.Once
	result := load.Run(ctx, len(granted), warmUp, duration, func(runCtx context.Context, i int) (time.Duration, error) {
		// Wake all callers when the run ends, which saves a select on every hand-off.
		once.Do(func() {
			context.AfterFunc(runCtx, func() {
				for _, c := range granted {
					notify(c)
				}
			})
		})
		start := time.Now()
		<-granted[i]
		err := p.call(ctx, i/perClient, i%perClient)
		p.clients[i/perClient].submit(ctx, &reacquires[i])
		return time.Since(start), err
	})
	// A single failure takes a lock out of circulation and would understate the baseline.
	if err := errors.Join(context.Cause(ctx), result.Err); err != nil {
		return result, err
	}
	if result.Completed == 0 {
		return result, errors.New("no hand-off completed")
	}
	return result, nil
}

// watchGrants opens a session's event stream over HTTP/2 and returns once it is subscribed. It then
// signals granted[i] for each event addressed to caller i, and calls onClose when the stream ends.
func watchGrants(ctx context.Context, url string, session uint64, granted []chan struct{}, onClose func(error)) error {
	httpClient := &http.Client{Transport: ConnectHTTP2.transport(1)}
	stream, err := holdfastv1connect.NewSessionServiceClient(httpClient, url).Events(ctx, &v1.EventsRequest{SessionId: session})
	if err != nil {
		return err
	}
	closeStream := func() error {
		_ = stream.Close()
		httpClient.CloseIdleConnections()
		return fmt.Errorf("event stream of session %d: %w", session, cmp.Or(stream.Err(), io.EOF))
	}
	if !stream.Receive() {
		return closeStream()
	}
	go func() {
		for stream.Receive() {
			notify(granted[stream.Msg().GetGrant().GetId()])
		}
		onClose(closeStream())
	}()
	return nil
}
