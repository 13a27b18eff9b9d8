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
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// thunderingHerd starts n goroutines that acquire and release the same lock.
func (c *client) thunderingHerd(ctx context.Context, n int) {
	sdk := c.sdkClient()
	if sdk == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			if h, err := sdk.Lock("herd").Acquire(ctx, holdfast.WithWaitLimit(maxWait)); err == nil {
				_ = h.Release(context.WithoutCancel(ctx))
			}
		})
	}
	wg.Wait()
}

// massExpiry abandons n sessions that each hold a lock, so that they expire at about the same time.
func (c *client) massExpiry(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	sem := make(chan struct{}, 32)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			sem <- struct{}{}
			defer func() { <-sem }()
			_ = c.abandonSession(ctx, fmt.Sprintf("expiry/%d", i%7))
		})
	}
	wg.Wait()
}

// abandonSession acquires a lock in a new session with the minimum TTL and never renews it.
func (c *client) abandonSession(ctx context.Context, name string) error {
	http := &http.Client{Transport: bearerTransport{c.newRecorder(), c.token}}
	base := c.config.Endpoints[rand.IntN(len(c.config.Endpoints))]
	opened, err := holdfastv1connect.NewSessionServiceClient(rpcclient.New(http, base)).OpenSession(ctx,
		&v1.OpenSessionRequest{Namespace: "default", Ttl: durationpb.New(time.Second), Nonce: cryptorand.Text()})
	if err != nil {
		return err
	}
	acquire := &v1.AcquireRequest{RequestId: 1, Name: name, Mode: v1.Mode_MODE_SHARED}
	_, err = holdfastv1connect.NewLockServiceClient(rpcclient.New(http, base)).Execute(ctx, &v1.ExecuteRequest{
		SessionId:  opened.GetSessionId(),
		Operations: []*v1.Operation{{Operation: &v1.Operation_Acquire{Acquire: acquire}}},
	})
	return err
}

// deadlockStorm creates n wait cycles of two to five owners each, all in one session.
func (c *client) deadlockStorm(ctx context.Context, n int) {
	sdk := c.sdkClient()
	if sdk == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range n {
		size := 2 + rand.IntN(4)
		for j := range size {
			first, second := fmt.Sprintf("dead-%d/%d", i, j), fmt.Sprintf("dead-%d/%d", i, (j+1)%size)
			wg.Go(func() {
				h, err := sdk.Lock(first).Acquire(ctx, holdfast.WithWaitLimit(maxWait))
				if err != nil {
					return
				}
				c.sleep(50 * time.Millisecond)
				if inner, err := sdk.Lock(second).Acquire(h.Context(), holdfast.WithWaitLimit(maxWait)); err == nil {
					_ = inner.Release(context.WithoutCancel(ctx))
				}
				_ = h.Release(context.WithoutCancel(ctx))
			})
		}
	}
	wg.Wait()
}

// runCrowd starts separate SDK clients that each acquire and release a lock of their own without a pause. They run
// until the process exits, which it does when runCrowd returns.
func (c *client) runCrowd(ctx context.Context) {
	for i := range c.config.Crowd {
		member := c.sibling()
		name := fmt.Sprintf("crowd-%s-%d", c.config.Name, i)
		go member.repeat(ctx, i, func(ctx context.Context, sdk *holdfast.Client) error {
			for {
				h, err := sdk.Lock(name).Acquire(ctx)
				if err != nil {
					return err
				}
				if err := h.Release(context.WithoutCancel(ctx)); err != nil {
					return err
				}
			}
		})
	}
	<-c.stop
}
