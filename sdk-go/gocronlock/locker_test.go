package gocronlock_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/gocronlock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/adaptertest"
)

func TestLockerAbsorbsClockSkew(t *testing.T) {
	t.Parallel()
	for name, test := range skewCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, prefix := adaptertest.NewClient(t), adaptertest.Name(t)
			start := func(skew time.Duration) *host {
				locker := gocronlock.NewLocker(adaptertest.NewClient(t), prefix, test.minHold)
				return startHost(t, skew, gocron.WithDistributedLocker(locker), succeed)
			}
			a, b := start(0), start(-30*time.Second)
			advance(t, time.Minute, a, b)
			a.want(t, gocron.Success)
			awaitRelease(t, c, prefix+"/report")
			advance(t, 30*time.Second, a, b)
			b.want(t, test.want)
			wantLogged(t, prefix, false)
		})
	}
}

// Two schedulers with real clocks have a job whose interval is far below the minimum hold.
func TestMinHoldLimitsFrequentJob(t *testing.T) {
	t.Parallel()
	const minHold, runs = 500 * time.Millisecond, 4
	prefix, tokens, start := adaptertest.Name(t), make(chan int64, 1000), time.Now()
	for range 2 {
		locker := gocronlock.NewLocker(adaptertest.NewClient(t), prefix, minHold)
		s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
		must(t, err)
		_, err = s.NewJob(gocron.DurationJob(20*time.Millisecond),
			gocron.NewTask(func() { tokens <- locker.Handle("poll").Token() }), gocron.WithName("poll"))
		must(t, err)
		s.Start()
		t.Cleanup(func() { must(t, s.Shutdown()) })
	}
	var last int64
	for range runs {
		token := adaptertest.Receive(t, "a run", tokens)
		if token <= last {
			t.Errorf("got token %d, want more than %d", token, last)
		}
		last = token
	}
	// Cluster time may be ahead by 1% (HF-2.6).
	if got, want := time.Since(start), (runs-1)*minHold*99/100; got < want {
		t.Errorf("%d runs took %v, want at least %v", runs, got, want)
	}
}

func TestRunningJobExcludesOtherScheduler(t *testing.T) {
	t.Parallel()
	c, prefix := adaptertest.NewClient(t), adaptertest.Name(t)
	started := make(chan struct{})
	a := startHost(t, 0, gocron.WithDistributedLocker(gocronlock.NewLocker(c, prefix, 0)), func(ctx context.Context) error {
		close(started)
		<-ctx.Done()
		return nil
	})
	b := startHost(t, 0, gocron.WithDistributedLocker(gocronlock.NewLocker(c, prefix, 0)), succeed)
	advance(t, time.Minute, a)
	adaptertest.Receive(t, "the job", started)
	advance(t, time.Minute, b)
	b.want(t, gocron.Skip)

	must(t, a.Shutdown()) // cancels the job and releases its lock
	if holders := adaptertest.Holders(t, c, prefix+"/report"); len(holders) > 0 {
		t.Fatalf("got holders %+v after the shutdown, want none", holders)
	}
	advance(t, time.Hour, b)
	b.want(t, gocron.Success)
}

func TestJobLearnsOfLostLock(t *testing.T) {
	t.Parallel()
	c, prefix := adaptertest.NewClient(t), adaptertest.Name(t)
	locker := gocronlock.NewLocker(c, prefix, 0)
	causes := make(chan error, 1)
	a := startHost(t, 0, gocron.WithDistributedLocker(locker), func(ctx context.Context) error {
		h := locker.Handle("report")
		bound, cancel := h.Bind(ctx)
		defer cancel()
		if err := c.Admin().RevokeGrant(ctx, h.Ref(), "test"); err != nil {
			return err
		}
		<-bound.Done()
		causes <- context.Cause(bound)
		return bound.Err()
	})
	advance(t, time.Minute, a)
	wantError(t, adaptertest.Receive(t, "the loss", causes), holdfast.ErrLost)
}

func TestLostRunBlocksNextRunUntilUnlock(t *testing.T) {
	t.Parallel()
	ctx, c, prefix := t.Context(), adaptertest.NewClient(t), adaptertest.Name(t)
	locker := gocronlock.NewLocker(c, prefix, 0)
	lock, err := locker.Lock(ctx, "job")
	must(t, err)
	h := locker.Handle("job")
	must(t, c.Admin().RevokeGrant(ctx, h.Ref(), "test"))
	adaptertest.Receive(t, "the loss", h.Lost())

	_, err = locker.Lock(ctx, "job")
	wantError(t, err, holdfast.ErrHeld)
	wantError(t, lock.Unlock(ctx), holdfast.ErrLost)
	wantLogged(t, prefix, true)
	if got := locker.Handle("job"); got != nil {
		t.Errorf("got handle %v after Unlock, want nil", got)
	}
	_, err = locker.Lock(ctx, "job")
	must(t, err)
}

func TestAnyJobNameIsOneLock(t *testing.T) {
	t.Parallel()
	locker := gocronlock.NewLocker(adaptertest.NewClient(t), adaptertest.Name(t), 0)
	long := strings.Repeat("x", 600)
	// The locks are held together, so none may cover another.
	for _, job := range []string{"a", "a/b", "a%2Fb", "example.com/app.(*Jobs).Run-fm", "$x", "..", " ", "\xff\n", long, long + "y"} {
		if _, err := locker.Lock(t.Context(), job); err != nil {
			t.Errorf("%q: %v", job, err)
		}
	}
}

func TestLockerTellsFreezeFromContention(t *testing.T) {
	t.Parallel()
	ctx, c, prefix := t.Context(), adaptertest.NewClient(t), adaptertest.Name(t)
	locker := gocronlock.NewLocker(c, prefix, time.Hour)
	lock, err := locker.Lock(ctx, "done")
	must(t, err)
	must(t, lock.Unlock(ctx))
	must(t, c.Admin().Freeze(ctx, prefix, "test"))

	_, err = locker.Lock(ctx, "done")
	wantError(t, err, holdfast.ErrHeld)
	wantLogged(t, prefix, false)
	_, err = locker.Lock(ctx, "due")
	wantError(t, err, holdfast.ErrSuspended)
	wantLogged(t, prefix, true)

	must(t, c.Admin().Thaw(ctx, prefix))
	_, err = locker.Lock(ctx, "due")
	must(t, err)
}

func TestMinHoldAbovePolicyIsLogged(t *testing.T) {
	t.Parallel()
	prefix := "limited/" + adaptertest.Name(t)
	_, err := gocronlock.NewLocker(adaptertest.NewClient(t), prefix, 2*time.Hour).Lock(t.Context(), "job")
	wantError(t, err, holdfast.ErrInvalidArgument)
	wantLogged(t, prefix, true)
}
