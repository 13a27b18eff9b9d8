package holdfast_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
)

var (
	ctx = context.Background()
	db  *sql.DB
	c   *holdfast.Client
)

func work(context.Context) error { return nil }

func Example() {
	c, err := holdfast.New(holdfast.Endpoints("http://127.0.0.1:7480"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)

	err = c.Lock("orders/42").Do(ctx, func(ctx context.Context, h *holdfast.Handle) error {
		log.Print("holding ", h)
		return work(ctx) // ctx is cancelled if the lock is lost
	})
	if err != nil {
		log.Print(err)
	}
}

func ExampleLock_Do() {
	err := c.Lock("orders/42").Do(ctx, func(ctx context.Context, h *holdfast.Handle) error {
		return work(ctx)
	}, holdfast.WithWaitLimit(5*time.Second))
	if err != nil {
		log.Print(err)
	}
}

func ExampleWithCached() {
	account := c.Lock("accounts/7", holdfast.WithCached())
	for range 1000 { // about one request per second, until another process wants the lock
		if err := account.Do(ctx, func(ctx context.Context, _ *holdfast.Handle) error { return work(ctx) }); err != nil {
			log.Print(err)
			break
		}
	}
}

func ExampleLock_TryAcquire() {
	h, ok, err := c.Lock("reports/nightly").TryAcquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if !ok {
		return // another process is already generating the report
	}
	defer h.Release(ctx)
}

func ExampleLock_Acquire_waitLimit() {
	h, err := c.Lock("orders/42").Acquire(ctx, holdfast.WithWaitLimit(5*time.Second))
	var e *holdfast.Error
	switch {
	case errors.Is(err, holdfast.ErrWaitLimit):
		errors.As(err, &e)
		fmt.Println("blocked by:", e.Blockers)
	case errors.Is(err, holdfast.ErrUnavailable):
		fmt.Println("cluster unavailable:", err)
	case err != nil:
		log.Fatal(err)
	default:
		defer h.Release(ctx)
	}
}

// A lock is lost when it cannot be renewed in time or an operator revokes it. Run the work under
// the handle's context, and call Check before each step.
func ExampleHandle_Lost() {
	h, err := c.Lock("jobs/index").Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer h.Release(ctx)

	go func() {
		select {
		case <-h.AtRisk():
			log.Print("a renewal is overdue")
		case <-h.Context().Done():
		}
	}()
	for step := range 100 {
		if err := h.Check(); err != nil {
			var lost *holdfast.LostError
			if errors.As(err, &lost) {
				log.Printf("stopped before step %d: %s", step, lost.Reason)
			}
			return
		}
		if err := work(h.Context()); err != nil {
			return
		}
	}
}

// Send the token with every write, so that the database can reject a process that lost its lock
// while it was paused.
func ExampleHandle_Token() {
	h, err := c.Lock("accounts/7").Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer h.Release(ctx)

	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer tx.Rollback()
	guard := fence.SQL{Dollars: true}
	if err := guard.Check(ctx, tx, "accounts/7", h.Token(), fence.Write); err != nil {
		log.Fatal(err) // fence.ErrStale: a newer holder has used the resource
	}
	if _, err := tx.ExecContext(ctx, `UPDATE accounts SET balance = 0 WHERE id = 7`); err != nil {
		log.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		log.Fatal(err)
	}
}

func ExampleHandle_Token_http() {
	h, err := c.Lock("files/a.txt").Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer h.Release(ctx)

	req, err := http.NewRequestWithContext(h.Context(), http.MethodPut, "http://files/a.txt", nil)
	if err != nil {
		log.Fatal(err)
	}
	fence.SetHeader(req.Header, h.Token()) // the server checks it with fence.Handler
}

// A reentrant lock enters the blocks around it. Goroutines in one block still exclude each other.
func ExampleClient_ReentrantLock() {
	lock, counter := c.ReentrantLock("counter"), 0
	increment := func(ctx context.Context) error {
		return lock.Do(ctx, func(context.Context, *holdfast.Handle) error { counter++; return nil })
	}
	err := lock.Do(ctx, func(ctx context.Context, _ *holdfast.Handle) error {
		return errors.Join(increment(ctx), increment(ctx))
	})
	if err != nil {
		log.Print(err)
	}
}

// After a signal, Close gives the work that holds locks up to 30s to finish.
func ExampleClient_Close() {
	closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	if err := c.Close(closeCtx); err != nil {
		log.Print(err)
	}
}

func ExampleLock_Shared() {
	h, err := c.Lock("catalog").Shared().Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer h.Release(ctx)
	if err := h.Upgrade(ctx); err != nil { // waits for the other readers to release the lock
		log.Print(err)
	}
}

func ExampleClient_All() {
	h, err := c.All(c.Lock("accounts/7"), c.Lock("accounts/9"), c.Lock("rates").Shared()).Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer h.Release(ctx)
}

// A lease must be renewed by the work itself, so a hung worker loses the lock even though its
// process is alive.
func ExampleHandle_Renew() {
	h, err := c.Lock("jobs/import").Acquire(ctx, holdfast.WithLease(10*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Release(ctx)
	for range 100 {
		if err := work(h.Context()); err != nil {
			return
		}
		if err := h.Renew(ctx); err != nil {
			return
		}
	}
}

// Acquiring locks one by one can deadlock. If the server aborts this function's wait, Run calls it again.
func ExampleClient_Run() {
	err := c.Run(ctx, func(ctx context.Context) error {
		for _, name := range []string{"accounts/7", "accounts/9"} {
			h, err := c.Lock(name).Acquire(ctx)
			if err != nil {
				return err
			}
			defer h.Release(ctx)
		}
		return work(ctx)
	})
	if err != nil {
		log.Print(err)
	}
}

func ExampleElection() {
	e := c.Election("jobs/scheduler")
	h, err := e.Campaign(ctx, "http://10.0.0.7:8080")
	if err != nil {
		log.Fatal(err)
	}
	defer e.Resign(ctx)
	if err := work(h.Context()); err != nil { // cancelled when leadership is lost
		log.Print(err)
	}
}

func ExampleElection_Observe() {
	for leader, err := range c.Election("jobs/scheduler").Observe(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		if leader.Vacant {
			fmt.Println("no leader")
		} else {
			fmt.Println("leader:", leader.Value)
		}
	}
}

func ExampleElection_Lead() {
	e := c.Election("jobs/scheduler")
	err := e.Lead(ctx, "http://10.0.0.7:8080", func(ctx context.Context, _ *holdfast.Handle) error {
		return work(ctx) // ctx is cancelled when leadership is lost
	})
	log.Print(err)
}

func ExampleNewPool() {
	phones := holdfast.NewPool(c, "lab/phones", []string{"pixel-1", "pixel-2", "galaxy-1"})
	err := phones.Do(ctx, func(ctx context.Context, phone string, _ *holdfast.Handle) error {
		log.Print("testing on ", phone)
		return work(ctx)
	})
	if err != nil {
		log.Print(err)
	}
}

func ExampleGroup_Run() {
	err := c.Group("indexers", 64).Run(ctx, func(ctx context.Context, partition int, h *holdfast.Handle) error {
		log.Printf("own partition %d with token %d", partition, h.Token())
		return work(ctx) // ctx is cancelled when the partition moves or is lost
	})
	log.Print(err)
}

func ExampleClient_Under() {
	ref, err := holdfast.ParseGrantRef(os.Getenv("DEPLOY_LOCK")) // printed by holdfast acquire
	if err != nil {
		log.Fatal(err)
	}
	err = c.Under(ctx, ref, func(ctx context.Context, _ *holdfast.BorrowedGrant) error { return work(ctx) })
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleClient_WatchLocks() {
	for event, err := range c.WatchLocks(ctx, "orders") {
		if errors.Is(err, holdfast.ErrCompacted) {
			continue // events were missed; use ListLocks to resync
		}
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.Kind, event.Claims)
	}
}

func ExampleClient_ExplainLock() {
	why, err := c.ExplainLock(ctx, "orders/42")
	if err != nil {
		log.Fatal(err)
	}
	for _, step := range why.Steps {
		fmt.Printf("%s by session %d for %v\n", step.Blocker.Name, step.Blocker.SessionID, step.Age)
	}
}

// A detached grant outlives the process that acquired it.
func ExampleClient_AcquireDetached() {
	d, err := c.AcquireDetached(ctx, c.Lock("deploy"), holdfast.WithDetachedTTL(10*time.Minute))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("holdfast release", d.Ref())
}

func ExampleClient_Semaphore() {
	err := c.Semaphore("db/connections", 10).Take(2).Do(ctx, func(ctx context.Context, _ *holdfast.Handle) error {
		return work(ctx)
	})
	if err != nil {
		log.Print(err)
	}
}

func ExampleWithMinHold() {
	h, ok, err := c.Lock("jobs/hourly-report").TryAcquire(ctx, holdfast.WithMinHold(5*time.Minute))
	if err != nil {
		log.Fatal(err) // the job may not run on any host
	}
	if !ok {
		log.Print("skipped: another host runs the job")
		return
	}
	defer h.Release(ctx)
}

func ExampleHandle_ReleaseRequested() {
	h, err := c.Lock("cache/owner").Acquire(ctx, holdfast.WithNotifyContention())
	if err != nil {
		log.Print(err)
		return
	}
	defer h.Release(ctx)
	select {
	case <-h.ReleaseRequested():
	case <-h.Lost():
	}
}

func ExampleClient_Declare() {
	from, to := c.Lock("accounts/7"), c.Lock("accounts/3")
	err := from.Do(c.Declare(ctx, from, to), func(ctx context.Context, _ *holdfast.Handle) error {
		return to.Do(ctx, func(ctx context.Context, _ *holdfast.Handle) error { return work(ctx) })
	})
	if err != nil {
		log.Print(err)
	}
}
