package main

import (
	"context"
	"log"
	"os"

	"k8s.io/client-go/tools/leaderelection/resourcelock"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/k8slock"
)

func main() {
	ctx := context.Background()
	c, err := holdfast.New(holdfast.Endpoints(os.Getenv("HOLDFAST_ENDPOINTS")))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx, holdfast.ReleaseLocks())
	lock := k8slock.New(c, "controller", "one")
	if err := lock.Create(ctx, resourcelock.LeaderElectionRecord{HolderIdentity: "one", LeaseDurationSeconds: 15}); err != nil {
		log.Fatal(err)
	}
	if token, ok := lock.Token(); ok {
		log.Print("held with token ", token)
	}
}
