// Leader runs a scheduler in one process at a time. Start several copies, and stop the one that leads.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./integrations/leader
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	endpoints := cmp.Or(os.Getenv("HOLDFAST_ENDPOINTS"), "http://127.0.0.1:7480")
	err := run(ctx, strings.Split(endpoints, ","), os.Stdout)
	stop()
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func run(ctx context.Context, endpoints []string, out io.Writer) error {
	c, err := holdfast.New(holdfast.Endpoints(endpoints...))
	if err != nil {
		return err
	}
	defer c.Close(ctx)

	id := fmt.Sprint("pid ", os.Getpid())
	return c.Election("jobs/scheduler").Lead(ctx, id, func(ctx context.Context, h *holdfast.Handle) error {
		fmt.Fprintln(out, "leading with token", h.Token())
		<-ctx.Done() // The leader's work goes here.
		fmt.Fprintln(out, "stopped")
		return ctx.Err()
	})
}
