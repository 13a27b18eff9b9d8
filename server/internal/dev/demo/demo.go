// Package demo is the sample workload of `holdfast dev --demo`: the services of an imaginary online shop,
// each with its own SDK client. It makes about five acquires per second.
package demo

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const (
	sessionTTL   = 15 * time.Second
	closeTimeout = 2 * time.Second
)

// service is a set of processes that repeat a job.
type service struct {
	name      string
	namespace string
	replicas  int
	start     time.Duration // delay before the first job
	pause     time.Duration // mean time between jobs
	job       func(context.Context, *holdfast.Client) error
}

// Run runs the workload until ctx is done, and then closes its sessions. The options must select the
// cluster. Run fails only if they are invalid.
func Run(ctx context.Context, options ...holdfast.Option) error { return run(ctx, services, options) }

func run(ctx context.Context, services []service, options []holdfast.Option) error {
	var processes sync.WaitGroup
	defer processes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, s := range services {
		for replica := range s.replicas {
			client, err := holdfast.New(append(slices.Clone(options),
				holdfast.WithNamespace(s.namespace), holdfast.WithTTL(sessionTTL), holdfast.WithLogger(slog.New(slog.DiscardHandler)),
				holdfast.WithClientMetadata(fmt.Sprintf("%s, app-%d, pid %d", s.name, replica+1, 1000+rand.IntN(9000))))...)
			if err != nil {
				return err
			}
			processes.Go(func() { s.repeat(ctx, client) })
		}
	}
	<-ctx.Done()
	return nil
}

func (s service) repeat(ctx context.Context, client *holdfast.Client) {
	for pause := s.start; sleep.For(ctx, pause); pause = jitter(s.pause) {
		_ = s.job(ctx, client) // Timeouts, deadlocks, revocations and failovers are all part of the demo.
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	_ = client.Close(ctx) // Otherwise the session expires.
}

// work returns a critical section that takes about mean, unless the lock is lost.
func work(mean time.Duration) func(context.Context, *holdfast.Handle) error {
	return func(ctx context.Context, _ *holdfast.Handle) error {
		sleep.For(ctx, jitter(mean))
		return ctx.Err()
	}
}

func jitter(mean time.Duration) time.Duration { return mean/2 + rand.N(mean) }

// pick returns one of the values, and prefers the first ones.
func pick(values ...string) string {
	return values[min(rand.IntN(len(values)), rand.IntN(len(values)))]
}

func note(format string, args ...any) holdfast.GrantOption {
	return holdfast.WithMetadata(fmt.Sprintf(format, args...))
}
