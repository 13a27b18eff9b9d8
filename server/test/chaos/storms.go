package chaos

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// herd has many lines of work want one lock at the same instant, each for a moment.
func (c *client) herd(ctx context.Context, n int) {
	sdk := c.client(ctx)
	if sdk == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			if h, err := sdk.Lock("herd").Acquire(ctx, holdfast.WithWaitLimit(waitMost)); err == nil {
				_ = h.Release(context.WithoutCancel(ctx))
			}
		})
	}
	all.Wait()
}

// expiry opens many sessions that hold a lock each, and forgets them: all end at about the same time.
func (c *client) expiry(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	room := make(chan struct{}, 32)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			room <- struct{}{}
			defer func() { <-room }()
			_ = c.forgotten(ctx, fmt.Sprintf("expiry/%d", i%7))
		})
	}
	all.Wait()
}

// forgotten opens a session of the shortest ttl, takes a lock in it, and thinks no more of it.
func (c *client) forgotten(ctx context.Context, name string) error {
	http := &http.Client{Transport: newRecorder(c.config.Name, c.shared)}
	base := c.config.Endpoints[rand.IntN(len(c.config.Endpoints))]
	opened, err := holdfastv1connect.NewSessionServiceClient(http, base).OpenSession(ctx,
		&v1.OpenSessionRequest{Namespace: "default", Ttl: durationpb.New(time.Second), Nonce: cryptorand.Text()})
	if err != nil {
		return err
	}
	acquire := &v1.AcquireRequest{RequestId: 1, Name: name, Mode: v1.Mode_MODE_SHARED}
	_, err = holdfastv1connect.NewLockServiceClient(http, base).Execute(ctx, &v1.ExecuteRequest{
		SessionId:  opened.GetSessionId(),
		Operations: []*v1.Operation{{Operation: &v1.Operation_Acquire{Acquire: acquire}}},
	})
	return err
}

// deadlocks has lines of work, each an owner of its own in one session, wait for each other in cycles of two
// to five.
func (c *client) deadlocks(ctx context.Context, n int) {
	sdk := c.client(ctx)
	if sdk == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	var all sync.WaitGroup
	for i := range n {
		size := 2 + rand.IntN(4)
		for j := range size {
			first, second := fmt.Sprintf("dead-%d/%d", i, j), fmt.Sprintf("dead-%d/%d", i, (j+1)%size)
			all.Go(func() {
				h, err := sdk.Lock(first).Acquire(ctx, holdfast.WithWaitLimit(waitMost))
				if err != nil {
					return
				}
				c.rest(50 * time.Millisecond)
				if inner, err := sdk.Lock(second).Acquire(h.Context(), holdfast.WithWaitLimit(waitMost)); err == nil {
					_ = inner.Release(context.WithoutCancel(ctx))
				}
				_ = h.Release(context.WithoutCancel(ctx))
			})
		}
	}
	all.Wait()
}
