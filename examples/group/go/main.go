// Group runs a member that owns four partitions, and then a second one that takes over two of them.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./group/go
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

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	started, failed := make(chan int, 8), make(chan error, 2)
	consume := func(ctx context.Context, partition int, _ *holdfast.Handle) error {
		started <- partition
		<-ctx.Done() // The partition's work goes here.
		return ctx.Err()
	}
	for _, share := range []int{4, 2} {
		go func() { failed <- c.Group("consumers", 4).Run(ctx, consume) }() // Usually one for each process.
		for range share {
			select {
			case <-started:
			case err := <-failed:
				return err
			}
		}
		fmt.Fprintf(out, "a member joined and started %d partitions\n", share)
	}
	return nil
}
