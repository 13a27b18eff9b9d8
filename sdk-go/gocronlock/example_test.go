package gocronlock_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/go-co-op/gocron/v2"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/gocronlock"
)

func ExampleLocker() {
	c := connect()
	defer c.Close(context.Background())

	locker := gocronlock.NewLocker(c, "cron", 30*time.Minute)
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	if err != nil {
		log.Fatal(err)
	}
	job, err := s.NewJob(gocron.CronJob("0 * * * *", false), gocron.NewTask(func(ctx context.Context) error {
		h := locker.Handle("report")
		ctx, cancel := h.Bind(ctx) // also ends if the lock is lost
		defer cancel()
		return report(ctx, h.Token())
	}), gocron.WithName("report"))
	if err != nil {
		log.Fatal(err)
	}
	s.Start()

	runOnce(job)
	if err := s.Shutdown(); err != nil {
		log.Print(err)
	}
	// Output: reporting with a token: true
}

func ExampleElector() {
	ctx, c := context.Background(), connect()
	defer c.Close(ctx)

	elector := gocronlock.NewElector(c, "schedulers/billing", time.Minute)
	s, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
	if err != nil {
		log.Fatal(err)
	}
	job, err := s.NewJob(gocron.CronJob("0 * * * *", false), gocron.NewTask(func(ctx context.Context) error {
		h := elector.Handle()
		ctx, cancel := h.Bind(ctx) // also ends if leadership is lost
		defer cancel()
		return report(ctx, h.Token())
	}))
	if err != nil {
		log.Fatal(err)
	}
	s.Start()

	runOnce(job)
	if err := s.Shutdown(); err != nil {
		log.Fatal(err) // a job may still be running, so exit without resigning
	} else if err := elector.Resign(ctx); err != nil {
		log.Print(err)
	}
	// Output: reporting with a token: true
}

// connect uses a new namespace, so that the minimum hold of an earlier run does not skip the job.
func connect() *holdfast.Client {
	c, err := holdfast.New(holdfast.Endpoints(cmp.Or(os.Getenv("HOLDFAST_ENDPOINTS"), "127.0.0.1:7480")),
		holdfast.WithNamespace(fmt.Sprintf("example-%x", rand.Text()[:8])))
	if err != nil {
		log.Fatal(err)
	}
	return c
}

var reported = make(chan struct{}, 1)

func report(_ context.Context, token int64) error {
	fmt.Println("reporting with a token:", token > 0)
	reported <- struct{}{}
	return nil
}

// runOnce runs the job without waiting for the full hour.
func runOnce(job gocron.Job) {
	if err := job.RunNow(); err != nil {
		log.Fatal(err)
	}
	<-reported
}
