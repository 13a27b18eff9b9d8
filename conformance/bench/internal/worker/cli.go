package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// cliClient starts a process for each call, as a shell script does.
type cliClient struct{ endpoints []string }

// parentsKey is the context key of the enclosing grants' references.
type parentsKey struct{}

func newCLIClient(_ context.Context, endpoints []string) (client, error) {
	return cliClient{endpoints}, nil
}

func (c cliClient) withFlags(args ...string) []string {
	return append(args, "--endpoints", strings.Join(c.endpoints, ","), "--output=json")
}

func (c cliClient) run(ctx context.Context, output any, args ...string) error {
	parents, _ := ctx.Value(parentsKey{}).([]string)
	text, err := system.Output(ctx, []string{"HOLDFAST_PARENTS=" + strings.Join(parents, ",")}, system.HoldfastBinary,
		c.withFlags(args...)...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), output)
}

func (c cliClient) acquire(ctx context.Context, r request, name string) (context.Context, load.Release, error) {
	args := []string{name}
	switch r.operation {
	case catalog.Shared:
		args = append(args, "--shared")
	case catalog.Semaphore:
		args = append(args, fmt.Sprint("--permits=", permits))
	case catalog.Multi:
		args = make([]string, r.size)
		for i := range args {
			args[i] = r.child(i)
		}
	}
	var grant struct{ Ref string }
	err := c.run(ctx, &grant, append([]string{"acquire", "--wait=1m", "--ttl=1h"}, args...)...)
	parents, _ := ctx.Value(parentsKey{}).([]string)
	return context.WithValue(ctx, parentsKey{}, append([]string{grant.Ref}, parents...)),
		func(ctx context.Context) error { return c.run(ctx, &struct{}{}, "release", grant.Ref) }, err
}

// watchers holds the processes of `holdfast watch` as keys. Getrusage counts a child only once it has exited.
var watchers sync.Map

func watchersCPU() (total time.Duration, failures error) {
	for key := range watchers.Range {
		used, err := key.(*proc.Process).CPU()
		total, failures = total+used, errors.Join(failures, err)
	}
	return total, failures
}

// watch starts at the cursor of an earlier event, because the command does not print when it has started.
func (c cliClient) watch(ctx context.Context, name string) (func() error, error) {
	cursor, err := currentCursor(ctx, c.endpoints, name)
	if err != nil {
		return nil, err
	}
	p, err := proc.Start(proc.Command{Name: "holdfast watch", Path: system.HoldfastBinary, Pipes: true, LogFile: os.DevNull,
		Args: c.withFlags("watch", name, "--cursor", cursor)})
	if err != nil {
		return nil, err
	}
	watchers.Store(p, nil)
	context.AfterFunc(ctx, func() {
		watchers.Delete(p)
		p.Kill()
	})
	events := json.NewDecoder(p.Stdout)
	return func() error {
		for event := (struct{ Kind string }{}); event.Kind != "LOCK_EVENT_KIND_GRANTED"; {
			if err := events.Decode(&event); err != nil {
				return errors.Join(errWatchEnded, err)
			}
		}
		return nil
	}, nil
}

func currentCursor(ctx context.Context, endpoints []string, name string) (string, error) {
	c, err := holdfast.New(holdfast.Endpoints(endpoints...))
	if err != nil {
		return "", err
	}
	defer c.Close(ctx)
	for event, err := range c.WatchLocks(ctx, name) {
		return event.Cursor, err
	}
	return "", errWatchEnded
}

func (c cliClient) count(ctx context.Context, prefix string) (int, error) {
	var all listing
	err := c.run(ctx, &all, "ls", prefix)
	return all.below(prefix), err
}

func (cliClient) close(context.Context) error { return nil }
