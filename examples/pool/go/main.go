// Pool takes any free phone from a list, and then a second one.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./pool/go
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

	phones := holdfast.NewPool(c, "phones", []string{"pixel", "iphone"})
	return phones.Do(ctx, func(ctx context.Context, caller string, _ *holdfast.Handle) error {
		fmt.Fprintln(out, "calling from", caller)
		return phones.Do(ctx, func(_ context.Context, callee string, _ *holdfast.Handle) error {
			fmt.Fprintln(out, "answering on", callee)
			return nil
		})
	})
}
