package bench

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/dev/loadgen"
)

// benchScenario describes a subcommand of `bench`.
type benchScenario struct {
	scenario loadgen.Scenario
	aliases  []string
	short    string
	long     string
	example  string
	flags    []string // names for addScenarioFlag
}

var benchScenarios = []benchScenario{
	{
		scenario: loadgen.Uncontended, short: "Give each worker its own lock",
		long: `Each worker repeatedly acquires and releases its own lock. This is the default scenario.`,
		example: `  holdfast bench uncontended --clients 50 --outstanding 128 --duration 60s
  holdfast bench uncontended --clients 50 --rate 100000 --duration 60s`,
		flags: []string{"rate", "depth"},
	},
	{
		scenario: loadgen.Hot, aliases: []string{"contended"}, short: "Make all workers contend for one or a few locks",
		long: `All workers contend for --locks locks, so each grant is a handoff between workers.
For --watch of these locks, the server's event stream is used to verify that waiters
are granted in FIFO order.`,
		example: `  holdfast bench hot --clients 64
  holdfast bench hot --clients 50 --outstanding 200 --duration 30s   # 10,000 waiters on one lock`,
		flags: []string{"rate", "locks", "watch"},
	},
	{
		scenario: loadgen.ManyHot, short: "Queue 10 workers on each of 1,000 locks",
		long:  "Like 'hot', but with many locks and a short queue on each.",
		flags: []string{"rate", "locks", "watch"}, example: `  holdfast bench many-hot --duration 30s`,
	},
	{
		scenario: loadgen.One, short: "Measure the latency of a single worker",
		long:  "Run one client with one operation in flight, to measure latency without batching.",
		flags: []string{"rate", "depth"}, example: `  holdfast bench one --output json`,
	},
	{
		scenario: loadgen.Sessions, short: "Run 10,000 sessions with one worker each",
		long: `Run many clients, each with its own session and one worker. With --idle, the sessions
are only kept alive.

Each client opens up to four connections, for renewals, streams and batches. With
--connections, clients share that many connection pools, as they would behind a proxy,
but each batch in flight still needs its own connection. Set ulimit -n accordingly.`,
		example: `  holdfast bench sessions --clients 1000
  holdfast bench sessions --clients 10000 --connections 100 --duration 30s
  holdfast bench sessions --clients 10000 --connections 100 --idle --duration 60s`,
		flags: []string{"rate", "idle"},
	},
	{
		scenario: loadgen.Hold, short: "Acquire many locks and keep them held",
		long: `Acquire --locks locks across --clients sessions and hold them for --duration or until
interrupted. Prints a line once all locks are held, so that a script can start another
measurement. The locks are released on exit. With --at-end abandon, they expire together
after --ttl instead.`,
		example: `  holdfast bench hold --locks 1000000 --clients 10000 --connections 100
  holdfast bench hold --locks 1000000 --clients 10000 --at-end abandon --ttl 30s --duration 1m`,
		flags: []string{"locks", "depth", "at-end"},
	},
	{
		scenario: loadgen.Failover, short: "Record gaps in availability",
		long: `Like 'uncontended', but also count completed operations per 10 ms and record every gap
of at least 50 ms with no completions. Kill nodes during the run to measure failover
time as clients see it.`,
		example: `  holdfast bench failover --clients 50 --rate 100000 --duration 60s --output json`,
		flags:   []string{"rate", "depth"},
	},
}

const benchLong = `Generate load through the Go SDK and report throughput and latency. Each client has one
session and --outstanding workers, which acquire and release locks in a loop. An acquire
and its release count as two operations.

By default the load is closed-loop: a worker starts an operation when its previous one
completes. Use this to find the maximum throughput.

With --rate the load is open-loop: operations follow a fixed schedule, and latency is
measured from the scheduled start. Use this to find the latency at a given rate. If the
rate cannot be sustained, the result is marked as saturated.

The run also verifies that fencing tokens increase, that conflicting locks never overlap
and that no locks are leaked. Exits with 1 if a check fails. Ctrl-C stops the run early
and prints partial results.`

func newBenchCommand(env *cmdutil.Env) *cobra.Command {
	cmd := newScenarioCommand(env, benchScenarios[0])
	cmd.Use, cmd.Short, cmd.Long = "bench", "Benchmark a cluster", benchLong
	cmd.Example = `  holdfast bench --clients 10 --outstanding 100 --duration 10s
  holdfast bench --clients 50 --rate 100000 --output json
  holdfast bench hot --clients 64`
	for _, s := range benchScenarios {
		cmd.AddCommand(newScenarioCommand(env, s))
	}
	return cmd
}

func newScenarioCommand(env *cmdutil.Env, s benchScenario) *cobra.Command {
	c := loadgen.Default(s.scenario)
	cmd := &cobra.Command{
		Use: string(s.scenario), Aliases: s.aliases, Short: s.short, Long: s.long, Example: s.example, Args: cobra.NoArgs,
		RunE: cmdutil.Interruptible(func(ctx context.Context, cmd *cobra.Command, _ []string) error {
			if err := c.Validate(); err != nil {
				return exit.Usagef(cmd.CommandPath()+" --help", "%v", err)
			}
			cmdutil.SetGCPercent()
			runtime.MemProfileRate = 0 // avoid the overhead of heap sampling
			return runBench(ctx, env, c)
		}),
	}
	flags := cmd.Flags()
	flags.IntVar(&c.Clients, "clients", c.Clients, "number of clients, each with its own session")
	flags.IntVar(&c.Outstanding, "outstanding", c.Outstanding, "workers per client (an upper limit with --rate)")
	flags.DurationVar(&c.Duration, "duration", c.Duration, "length of the measurement")
	if s.scenario != loadgen.Hold {
		flags.DurationVar(&c.WarmUp, "warm-up", c.WarmUp, "how long to run before measuring")
	}
	flags.StringVar(&c.Prefix, "prefix", c.Prefix, "lock name prefix; a random run ID is appended")
	flags.DurationVar(&c.TTL, "ttl", c.TTL, "session TTL")
	flags.IntVar(&c.Connections, "connections", 0, "number of connection pools shared by the clients (default: no sharing)")
	flags.BoolVar(&c.NoFollowLeader, "no-follow-leader", false,
		"send all requests to --endpoints, as behind a load balancer")
	for _, name := range s.flags {
		addScenarioFlag(cmd, &c, name)
	}
	return cmd
}

// addScenarioFlag registers a flag that only some scenarios have.
func addScenarioFlag(cmd *cobra.Command, c *loadgen.Config, name string) {
	switch flags := cmd.Flags(); name {
	case "rate":
		flags.Float64Var(&c.Rate, name, 0, "target operations per second for an open-loop run (default: closed loop)")
		cmd.PreRun = func(cmd *cobra.Command, _ []string) {
			if c.Rate > 0 && !cmd.Flags().Changed("outstanding") {
				c.Outstanding = max(c.Outstanding, loadgen.OpenLoopOutstanding)
			}
		}
	case "depth":
		flags.IntVar(&c.Depth, name, c.Depth, "number of segments in lock names (1 to 8)")
	case "locks":
		flags.IntVar(&c.Locks, name, c.Locks, "number of locks")
	case "watch":
		flags.IntVar(&c.Watch, name, c.Watch, "number of locks checked for FIFO order")
	case "idle":
		flags.BoolVar(&c.Idle, name, false, "only keep the sessions alive")
	case "at-end":
		flags.StringVar(&c.AtEnd, name, c.AtEnd, "what to do with the locks on exit: release or abandon")
		flags.Lookup("duration").Usage = "how long to hold the locks (default: until interrupted)"
	default:
		panic("unknown scenario flag " + name)
	}
}

func runBench(ctx context.Context, env *cmdutil.Env, c loadgen.Config) error {
	conn, err := env.Connection()
	if err != nil {
		return err
	}
	// The load generator looks for the leader itself, so it starts at the home.
	if conn.Endpoints, err = homeEndpoints(ctx, env); err != nil {
		return err
	}
	c.Endpoints, c.TLS, c.Timeout = conn.Endpoints, conn.TLS.Config(), env.Timeout
	c.Proxy, c.HasToken = httpsProxy, conn.Token != nil
	metadata := cmdutil.ProcessMetadata("bench")
	c.Connect = func(opts ...holdfast.Option) (*holdfast.Client, error) {
		return env.ConnectSDK(conn, append(opts, holdfast.WithClientMetadata(metadata))...)
	}
	c.Ready = func(r loadgen.Ready) { printBenchReady(env, c, r) }
	tty := output.IsTerminal(env.Stderr)
	if tty {
		c.Progress = func(s loadgen.Second) { fmt.Fprintf(env.Stderr, "\r\x1b[K%s", formatBenchProgress(c, s)) }
	}
	r, err := loadgen.Run(ctx, c)
	if tty {
		fmt.Fprint(env.Stderr, "\r\x1b[K")
	}
	if err != nil {
		return err
	}
	if err := printBench(env, r); err != nil {
		return err
	}
	switch {
	case r.Checks.Violations > 0:
		return exit.Errorf(exit.Failed, "this is a bug in Holdfast; please report it and attach the server logs",
			"%d checks failed: %s", r.Checks.Violations, r.Checks.Examples[0])
	case r.Operations == 0 && r.FirstErr() != nil:
		return r.FirstErr()
	}
	return nil
}

// printBenchReady announces that setup is complete. In JSON mode it does so only for the scenarios
// that scripts run in the background.
func printBenchReady(env *cmdutil.Env, c loadgen.Config, ready loadgen.Ready) {
	if env.Format == output.JSON {
		if c.Scenario == loadgen.Hold || c.Scenario == loadgen.Sessions {
			_ = env.PrintJSON(ready) // the root command reports write errors
		}
		return
	}
	if ready.Event == "held" {
		fmt.Fprintf(env.Stderr, "holding %d locks in %s (acquired in %.1f s)\n",
			ready.Locks, output.Pluralize(ready.Sessions, "session"), ready.FillSeconds)
		return
	}
	load := fmt.Sprintf("%s with %s each", output.Pluralize(c.Clients, "client"), output.Pluralize(c.Outstanding, "worker"))
	switch {
	case c.Idle:
		load = output.Pluralize(c.Clients, "session")
	case c.Rate > 0:
		load = fmt.Sprintf("%.0f operations/s from %s", c.Rate, output.Pluralize(c.Clients, "client"))
	}
	fmt.Fprintf(env.Stderr, "%s: %s, for %s\n", c.Scenario, load, c.Duration)
}

func formatBenchProgress(c loadgen.Config, s loadgen.Second) string {
	line := fmt.Sprintf("%d of %.0f s  %d operations/s  acquire p50 %s  p99 %s", s.Second, c.Duration.Seconds(),
		s.Acquires+s.Releases, formatMicros(s.AcquireP50), formatMicros(s.AcquireP99))
	if s.Errors > 0 {
		line += fmt.Sprintf("  %d failed", s.Errors)
	}
	return line
}

func formatMicros(us int64) string { return output.RoundDuration(time.Duration(us) * time.Microsecond) }

// homeEndpoints returns the endpoints of the cluster that serves the namespace.
func homeEndpoints(ctx context.Context, env *cmdutil.Env) ([]string, error) {
	request := &holdfastv1.GetLockRequest{Name: "holdfast/home", Namespace: env.Namespace, Stale: true}
	_, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).GetLock, request)
	if err != nil && !cmdutil.IsDenied(err) {
		return nil, err
	}
	nodes, err := env.Nodes()
	var endpoints []string
	for _, n := range nodes {
		endpoints = append(endpoints, n.URL())
	}
	return slices.Compact(endpoints), err
}

// httpsProxy chooses proxies as the SDK does: plaintext endpoints are never proxied.
func httpsProxy(request *http.Request) (*url.URL, error) {
	if request.URL.Scheme != "https" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(request)
}
