// Cached takes one lock many times without a request for each, and then gives it up to another client.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./cached/go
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

	// Reuse repeats the fencing token, and a crash would block the name for the session's TTL.
	account, balance := c.Lock("accounts/7", holdfast.WithCached()), 0
	for range 1000 {
		if err := account.Do(ctx, func(context.Context, *holdfast.Handle) error { balance++; return nil }); err != nil {
			return err
		}
	}
	fmt.Fprintln(out, "balance:", balance)

	other, err := holdfast.New(holdfast.Endpoints(endpoints...))
	if err != nil {
		return err
	}
	defer other.Close(ctx)
	// The first client still keeps the grant, which the server now recalls.
	return other.Lock("accounts/7").Do(ctx, func(context.Context, *holdfast.Handle) error {
		fmt.Fprintln(out, "another client has the lock")
		return nil
	})
}
