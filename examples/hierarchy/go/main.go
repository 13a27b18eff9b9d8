// Hierarchy locks parts of a tree: a lock on a name covers everything below it.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./hierarchy/go
package main

import (
	"cmp"
	"context"
	"errors"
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

	// All acquires both files atomically.
	files, err := c.All(c.Lock("projects/7/a.txt"), c.Lock("projects/7/b.txt")).Acquire(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "locked two files in projects/7")

	if err := expectHeld(c.Lock("projects/7").TryAcquire(ctx)); err != nil {
		return err
	}
	fmt.Fprintln(out, "the file locks block a lock on projects/7")

	other, err := c.Lock("projects/70").Acquire(ctx)
	if err != nil {
		return err
	}
	defer other.Release(ctx)
	fmt.Fprintln(out, "the file locks do not block projects/70")

	if err := files.Release(ctx); err != nil {
		return err
	}
	project, err := c.Lock("projects/7").Shared().Acquire(ctx)
	if err != nil {
		return err
	}
	defer project.Release(ctx)
	reader, err := c.Lock("projects/7/a.txt").Shared().Acquire(ctx)
	if err != nil {
		return err
	}
	defer reader.Release(ctx)
	if err := expectHeld(c.Lock("projects/7/a.txt").TryAcquire(ctx)); err != nil {
		return err
	}
	fmt.Fprintln(out, "a shared lock on projects/7 allows readers and blocks writers")
	return nil
}

func expectHeld(_ *holdfast.Handle, ok bool, err error) error {
	if ok {
		return errors.New("acquired a lock that should have been blocked")
	}
	return err
}
