// Readwrite shows shared and exclusive locks, and conversions between them.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./readwrite/go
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
	catalog := c.Lock("catalog")

	first, err := catalog.Shared().Acquire(ctx)
	if err != nil {
		return err
	}
	second, err := catalog.Shared().Acquire(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "two readers share the lock")

	if _, ok, err := catalog.TryAcquire(ctx); err != nil || ok {
		return fmt.Errorf("expected the readers to block the writer: acquired = %t, err = %w", ok, err)
	}
	fmt.Fprintln(out, "the readers block a writer")

	if err := second.Release(ctx); err != nil {
		return err
	}
	if err := first.Upgrade(ctx); err != nil {
		return err
	}
	fmt.Fprintln(out, "the remaining reader upgraded to an exclusive lock")

	if err := first.Downgrade(ctx); err != nil {
		return err
	}
	third, err := catalog.Shared().Acquire(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "after a downgrade, another reader acquired the lock")

	if err := third.Release(ctx); err != nil {
		return err
	}
	return first.Release(ctx)
}
