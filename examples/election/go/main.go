// Election runs a leader that changes its value and resigns, and an observer that reports each change.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./election/go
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

	election := c.Election("jobs/scheduler")
	seen, led := make(chan struct{}, 2), make(chan error, 1) // The leader waits for the observer at each step.
	go func() {
		led <- election.Lead(ctx, "host-1 (starting)", func(ctx context.Context, _ *holdfast.Handle) error {
			<-seen
			if err := election.Proclaim(ctx, "host-1 (ready)"); err != nil {
				return err
			}
			<-seen
			return nil // Returning resigns.
		})
	}()

	for leader, err := range election.Observe(ctx) {
		if err != nil {
			return err
		}
		if leader.Vacant {
			break
		}
		fmt.Fprintln(out, "leader:", leader.Value)
		seen <- struct{}{}
	}
	fmt.Fprintln(out, "no leader")
	return <-led
}
