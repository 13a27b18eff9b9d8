// Quickstart acquires a lock, does some work and releases the lock.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./quickstart/go
package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func main() {
	endpoints := cmp.Or(os.Getenv("HOLDFAST_ENDPOINTS"), "http://127.0.0.1:7480")
	if err := run(context.Background(), strings.Split(endpoints, ","), os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, endpoints []string, out io.Writer) error {
	c, err := holdfast.New(holdfast.Endpoints(endpoints...))
	if err != nil {
		return err
	}
	defer c.Close(ctx)

	return c.Lock("orders/42").Do(ctx, func(ctx context.Context, h *holdfast.Handle) error {
		fmt.Fprintf(out, "holding %s\n", h.Name())
		return work(ctx, h.Token(), out)
	})
}

// work stands in for the critical section. ctx is cancelled if the lock is lost. Real code would
// send token with each write; see the fencing example.
func work(ctx context.Context, token int64, out io.Writer) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	fmt.Fprintf(out, "has a fencing token: %t\n", token > 0)
	return nil
}
