package overload

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	crowdVariable     = "HOLDFAST_TEST_CROWD"
	clientsPerProcess = 2000
)

// behavior is what each client of a crowd does.
type behavior string

const (
	hold    behavior = "hold"    // acquires its own lock, and keeps it
	cycle   behavior = "cycle"   // acquires and releases its own lock without a pause
	contend behavior = "contend" // acquires and releases the same lock as all others
)

// crowdConfig is passed to a crowd process in crowdVariable. Credentials are in the usual variables.
type crowdConfig struct {
	Endpoints []string
	Behavior  behavior
	Prefix    string
	Clients   int
}

// counts are the totals of a crowd since its start.
type counts struct {
	Served       int64 // clients that have been granted a lock
	Operations   int64
	Failures     int64
	LostSessions int64
}

// runCrowd is the main function of a crowd process. It prints its counts for each line of input.
func runCrowd(encoded string) error {
	var config crowdConfig
	if err := json.Unmarshal([]byte(encoded), &config); err != nil {
		return err
	}
	debug.SetGCPercent(400) // The crowd should not take the cluster's CPU time.
	slog.SetDefault(slog.New(slog.DiscardHandler))
	c := &crowdState{crowdConfig: config}
	for i := range config.Clients {
		client, err := holdfast.New(holdfast.Endpoints(config.Endpoints...), holdfast.WithLogger(slog.New(lossCounter{c})))
		if err != nil {
			return err
		}
		name := fmt.Sprint(config.Prefix, "/", i)
		if config.Behavior == contend {
			name = "contended"
		}
		go c.run(client.Lock(name))
	}
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		current := counts{c.served.Load(), c.operations.Load(), c.failures.Load(), c.lost.Load()}
		if err := json.NewEncoder(os.Stdout).Encode(current); err != nil {
			return err
		}
	}
	return nil
}

type crowdState struct {
	crowdConfig
	served, operations, failures, lost atomic.Int64
	firstLoss                          sync.Once
}

func (c *crowdState) run(lock *holdfast.Lock) {
	for served := false; !served || c.Behavior != hold; {
		h, err := lock.Acquire(context.Background())
		if err == nil && !served {
			served = true
			c.served.Add(1)
		}
		if err == nil && c.Behavior != hold {
			err = h.Release(context.Background())
			c.operations.Add(2)
		}
		if err != nil {
			c.failures.Add(1)
			time.Sleep(time.Second)
		}
	}
}

// lossCounter counts the SDK's error records, each of which reports a lost session.
type lossCounter struct{ *crowdState }

func (lossCounter) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelError }
func (l lossCounter) WithAttrs([]slog.Attr) slog.Handler             { return l }
func (l lossCounter) WithGroup(string) slog.Handler                  { return l }

func (l lossCounter) Handle(ctx context.Context, record slog.Record) error {
	l.lost.Add(1)
	l.firstLoss.Do(func() { _ = slog.NewTextHandler(os.Stderr, nil).Handle(ctx, record) })
	return nil
}

// crowd is a set of separate clients in child processes.
type crowd struct {
	t         *testing.T
	processes []*crowdProcess
}

type crowdProcess struct {
	cmd       *exec.Cmd
	requests  io.Writer
	responses *json.Decoder
}

// add starts clients that connect at once.
func (c *crowd) add(config crowdConfig, env []string) {
	for left := config.Clients; left > 0; left -= clientsPerProcess {
		part := config
		part.Clients, part.Prefix = min(left, clientsPerProcess), fmt.Sprint(config.Prefix, "/", len(c.processes))
		encoded, err := json.Marshal(part)
		check(c.t, err)
		cmd := exec.CommandContext(c.t.Context(), os.Args[0])
		cmd.Env, cmd.Stderr = append([]string{crowdVariable + "=" + string(encoded), "GOMAXPROCS=1"}, env...), os.Stderr
		requests, err := cmd.StdinPipe()
		check(c.t, err)
		responses, err := cmd.StdoutPipe()
		check(c.t, err)
		check(c.t, cmd.Start())
		c.processes = append(c.processes, &crowdProcess{cmd, requests, json.NewDecoder(responses)})
	}
}

func (c *crowd) counts() (total counts) {
	for _, p := range c.processes {
		_, err := io.WriteString(p.requests, "\n")
		check(c.t, err)
	}
	for _, p := range c.processes {
		var part counts
		check(c.t, p.responses.Decode(&part))
		total = counts{total.Served + part.Served, total.Operations + part.Operations,
			total.Failures + part.Failures, total.LostSessions + part.LostSessions}
	}
	return total
}

// kill ends the clients without closing their sessions.
func (c *crowd) kill() {
	for _, p := range c.processes {
		_ = p.cmd.Process.Kill() // fails only if the process has exited
		_ = p.cmd.Wait()
	}
	c.processes = nil
}
