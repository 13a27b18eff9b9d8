package k8slock_test

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"k8s.io/client-go/tools/leaderelection"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/k8slock"
)

func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	c, err := holdfast.New(holdfast.Endpoints(cmp.Or(os.Getenv("HOLDFAST_ENDPOINTS"), "127.0.0.1:7480")))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)
	reconcile := func(_ context.Context, token int64) {
		fmt.Println("leading with a token:", token > 0)
		stop()
	}

	lock := k8slock.New(c, "controllers/billing", "eu-west/billing-0")
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock:          lock,
		LeaseDuration: 15 * time.Second,
		RenewDeadline: 10 * time.Second,
		RetryPeriod:   2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				if token, ok := lock.Token(); ok {
					reconcile(ctx, token)
				}
			},
			OnStoppedLeading: func() { fmt.Println("stopped") },
		},
	})
	// Output:
	// leading with a token: true
	// stopped
}
