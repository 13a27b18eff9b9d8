// Package worker is the Go worker of the interfaces and cached sections, whose protocol ../../workers/README.md defines.
// It also has the clients of the crowd section. Both run in child processes, so that their CPU time and open files
// are their own.
package worker

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

const (
	permits = 1000
	fillers = 32 // callers that acquire the locks of a close
)

// request is one line of input.
type request struct {
	operation string
	size      int
	window    time.Duration
	name      string
}

func (r request) child(i int) string { return fmt.Sprint(r.name, "/", i) }

// client is one instance of an interface.
type client interface {
	// acquire takes the kind of lock that r.operation needs. Acquires with the returned context are nested in it.
	acquire(ctx context.Context, r request, name string) (context.Context, load.Release, error)
	// watch returns once the watch has started. Each call of next waits for one grant.
	watch(ctx context.Context, name string) (next func() error, _ error)
	// count lists the locks below prefix.
	count(ctx context.Context, prefix string) (int, error)
	// close releases all locks.
	close(ctx context.Context) error
}

var flavors = map[string]func(ctx context.Context, endpoints []string) (client, error){
	"SDK": newSDKClient, "HTTP": newHTTPClient, "CLI": newCLIClient, "etcd": newEtcdClient,
	"cached": newCachedClient, "redislock": newRedislockClient,
}

// Serve answers requests until the input ends or an operation fails.
func Serve(ctx context.Context, flavor string, endpoints []string, in io.Reader, out io.Writer) error {
	if flavors[flavor] == nil {
		return fmt.Errorf("unknown flavor %q", flavor)
	}
	return serve(ctx, func() (client, error) { return flavors[flavor](ctx, endpoints) }, in, out)
}

func serve(ctx context.Context, connect func() (client, error), in io.Reader, out io.Writer) error {
	kept, err := connect()
	if err != nil {
		return err
	}
	for lines := bufio.NewScanner(in); lines.Scan(); {
		s := &sample{connect: connect}
		var millis int
		if _, err := fmt.Sscan(lines.Text(), &s.operation, &s.size, &millis, &s.name); err != nil {
			return err
		}
		s.window = time.Duration(millis) * time.Millisecond
		if s.operation == catalog.Reconnect {
			if err = kept.close(ctx); err == nil {
				kept, err = connect()
			}
		} else {
			err = s.run(ctx, kept)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", lines.Text(), err)
		}
		fmt.Fprintln(out, s.steps.Load(), s.elapsed.Nanoseconds(), s.cpu.Nanoseconds())
	}
	return kept.close(ctx)
}

// sample measures one request.
type sample struct {
	request
	connect      func() (client, error)
	others       []client // closed after the measurement
	steps        atomic.Int64
	elapsed, cpu time.Duration
}

func (s *sample) run(ctx context.Context, c client) (err error) {
	defer func() {
		err = errors.Join(err, load.Each(len(s.others), func(i int) error { return s.others[i].close(ctx) }))
	}()
	switch s.operation {
	case catalog.Lock:
		return s.repeat(s.size, func(i int) error { return s.cycle(ctx, c, s.child(i)) })
	case catalog.Hot, catalog.Read:
		return s.repeat(s.size, func(int) error { return s.cycle(ctx, c, s.name) })
	case catalog.Zipf:
		names := s.zipfNames()
		return s.repeat(1, func(int) error { return s.cycle(ctx, c, names[s.steps.Load()%zipfDraws]) })
	case catalog.Fresh:
		return s.repeat(1, func(int) error { return s.cycle(ctx, c, s.child(int(s.steps.Load()))) })
	case catalog.Handoff, catalog.Election:
		for range s.size {
			if _, err := s.another(ctx); err != nil {
				return err
			}
		}
		return s.repeat(s.size, func(i int) error { return s.cycle(ctx, s.others[i], s.name) })
	case catalog.Reentry:
		return s.holding(ctx, c, s.size, true, func(ctx context.Context) error { return s.repeatCycle(ctx, c) })
	case catalog.Shared, catalog.Semaphore:
		other, err := s.another(ctx)
		if err != nil {
			return err
		}
		return s.holding(ctx, other, s.size, false, func(ctx context.Context) error { return s.repeatCycle(ctx, c) })
	case catalog.Multi:
		return s.repeatCycle(ctx, c)
	case catalog.Watch:
		return s.watch(ctx, c)
	case catalog.List:
		return s.repeat(1, func(int) error {
			n, err := c.count(ctx, s.name)
			if err == nil && n != s.size {
				err = fmt.Errorf("listed %d locks, want %d", n, s.size)
			}
			return err
		})
	case catalog.Close:
		return s.close(ctx)
	}
	return errors.New("unknown operation")
}

// repeat times callers that each take steps until the window ends, and at least one.
func (s *sample) repeat(callers int, step func(caller int) error) error {
	before, errBefore := cpuTime()
	start := time.Now()
	err := load.Each(callers, func(i int) error {
		for more := true; more; more = time.Since(start) < s.window {
			if err := step(i); err != nil {
				return err
			}
			s.steps.Add(1)
		}
		return nil
	})
	s.elapsed = time.Since(start)
	after, errAfter := cpuTime()
	s.cpu = after - before
	return errors.Join(err, errBefore, errAfter)
}

func (s *sample) repeatCycle(ctx context.Context, c client) error {
	return s.repeat(1, func(int) error { return s.cycle(ctx, c, s.name) })
}

func (s *sample) cycle(ctx context.Context, c client, name string) error {
	_, release, err := c.acquire(ctx, s.request, name)
	if err != nil {
		return err
	}
	return release(ctx)
}

// another returns a new client that has its session.
func (s *sample) another(ctx context.Context) (client, error) {
	c, err := s.connect()
	if err != nil {
		return nil, err
	}
	s.others = append(s.others, c)
	return c, s.cycle(ctx, c, s.name)
}

// holding calls body while c has acquired the lock n times.
func (s *sample) holding(ctx context.Context, c client, n int, nested bool, body func(context.Context) error) error {
	if n == 0 {
		return body(ctx)
	}
	inner, release, err := c.acquire(ctx, s.request, s.name)
	if err != nil {
		return err
	}
	if !nested {
		inner = ctx
	}
	return errors.Join(s.holding(inner, c, n-1, nested, body), release(ctx))
}

func (s *sample) watch(ctx context.Context, c client) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	watches := make([]func() error, s.size)
	if err := load.Each(s.size, func(i int) (err error) {
		watches[i], err = c.watch(ctx, s.name)
		return err
	}); err != nil {
		return err
	}
	return s.repeat(1, func(int) error {
		return s.holding(ctx, c, 1, false, func(context.Context) (err error) {
			for _, next := range watches {
				err = errors.Join(err, next())
			}
			return err
		})
	})
}

func (s *sample) close(ctx context.Context) error {
	c, err := s.connect()
	if err != nil {
		return err
	}
	releases := make([]load.Release, s.size)
	if err := load.Each(fillers, func(first int) (err error) {
		for i := first; i < s.size && err == nil; i += fillers {
			_, releases[i], err = c.acquire(ctx, s.request, s.child(i))
		}
		return err
	}); err != nil {
		return err
	}
	defer runtime.KeepAlive(releases) // the SDK gives up locks whose handles are collected
	s.window = 0
	return s.repeat(1, func(int) error { return c.close(ctx) })
}

// cpuTime includes the processes of the CLI.
func cpuTime() (time.Duration, error) {
	own, errOwn := proc.OwnCPU()
	exited, errExited := proc.ChildrenCPU()
	running, errRunning := watchersCPU()
	return own + exited + running, errors.Join(errOwn, errExited, errRunning)
}
