package main

import (
	"context"
	"log"
	"os"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func main() {
	ctx := context.Background()
	c, err := holdfast.New(holdfast.Endpoints(os.Getenv("HOLDFAST_ENDPOINTS")))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx, holdfast.ReleaseLocks())
	h, err := c.Lock("go").Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	log.Print("held with token ", h.Token())
}
