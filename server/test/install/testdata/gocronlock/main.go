package main

import (
	"context"
	"log"
	"os"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/gocronlock"
)

func main() {
	ctx := context.Background()
	c, err := holdfast.New(holdfast.Endpoints(os.Getenv("HOLDFAST_ENDPOINTS")))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx, holdfast.ReleaseLocks())
	locker := gocronlock.NewLocker(c, "cron", 0)
	if _, err := locker.Lock(ctx, "job"); err != nil {
		log.Fatal(err)
	}
	log.Print("held with token ", locker.Handle("job").Token())
}
