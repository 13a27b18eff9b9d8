package loadgen

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
)

// Scenario names a workload.
type Scenario string

// The supported scenarios.
const (
	Uncontended  Scenario = "uncontended"  // each worker has its own lock
	Hot          Scenario = "hot"          // workers contend for a few locks
	ManyHot      Scenario = "many-hot"     // workers contend for many locks
	One          Scenario = "one"          // one client with one operation outstanding
	Unary        Scenario = "unary"        // one call per operation, without the SDK
	Sessions     Scenario = "sessions"     // many sessions with one worker each, or idle
	Hold         Scenario = "hold"         // many locks are acquired and kept
	Turnover     Scenario = "turnover"     // many held locks are continuously replaced
	Deadlock     Scenario = "deadlock"     // deliberate wait cycles
	Transactions Scenario = "transactions" // random row and table locks
	Depth        Scenario = "depth"        // Uncontended at each name depth
	Failover     Scenario = "failover"     // Uncontended, recording gaps in availability
)

// Values of Config.AtEnd.
const (
	EndRelease = "release" // release the locks
	EndAbandon = "abandon" // let the locks expire with their sessions
)

// OpenLoopOutstanding is the default worker limit per client in an open loop. It is enough to fill
// one of the SDK's largest batches.
const OpenLoopOutstanding = 1024

// maxDepth is the largest name depth that is benchmarked. The server allows deeper names.
const maxDepth = 8

// Config describes a run. Fields that do not apply to the scenario are ignored.
type Config struct {
	Scenario       Scenario
	Clients        int           // number of clients, each with one session
	Outstanding    int           // workers per client; an upper limit in an open loop
	Duration       time.Duration // measurement time; for Hold, 0 means until cancelled
	WarmUp         time.Duration // unmeasured time before the measurement
	Rate           float64       // target acquires plus releases per second; 0 for a closed loop
	Prefix         string        // lock names start with Prefix and a random run ID
	TTL            time.Duration // session TTL
	Timeout        time.Duration // timeout for the first request to the cluster
	Connections    int           // number of shared connection pools; 0 disables sharing
	NoFollowLeader bool          // use the endpoints instead of the leader's own address
	Locks          int           // number of contended locks, held locks or table rows
	Watch          int           // Hot, ManyHot: number of locks checked for FIFO order
	Depth          int           // segments per lock name
	Protocol       string        // Unary: json, connect or grpc
	HTTP           int           // Unary: HTTP version 1 or 2; 0 for the protocol's default
	Idle           bool          // Sessions: send only keepalives
	AtEnd          string        // Hold: EndRelease or EndAbandon
	Shortest       int           // Deadlock: minimum cycle length
	Longest        int           // Deadlock: maximum cycle length
	Owners         int           // Deadlock: total number of owners
	TableRatio     float64       // Transactions: fraction that locks the whole table

	// Endpoints are the base URLs of the nodes, for calls without the SDK.
	Endpoints []string
	// TLS configures https endpoints. Nil uses the system roots.
	TLS *tls.Config
	// Token authenticates calls made without the SDK. Nil means none.
	Token credentials.TokenSource
	// Proxy selects a proxy for each request, as in http.Transport. Nil means none.
	Proxy func(*http.Request) (*url.URL, error)
	// Metadata describes the sessions that are opened without the SDK.
	Metadata string
	// Namespace applies to calls made without the SDK. Empty selects the default namespace.
	Namespace string
	// Connect creates an SDK client.
	Connect func(...holdfast.Option) (*holdfast.Client, error)
	// Ready, if set, is called when setup is complete: sessions are open and any initial locks are
	// held.
	Ready func(Ready)
	// Progress, if set, is called after each second of the measurement.
	Progress func(Second)
}

// Ready describes the completed setup phase.
type Ready struct {
	Event       string  `json:"event"` // open or held
	Sessions    int     `json:"sessions"`
	OpenSeconds float64 `json:"open_seconds"`
	Locks       int     `json:"locks,omitempty"`
	FillSeconds float64 `json:"fill_seconds,omitempty"`
}

// Default returns a scenario's default configuration.
func Default(s Scenario) Config {
	c := Config{Scenario: s, Clients: 4, Outstanding: 16, Duration: 10 * time.Second, WarmUp: time.Second,
		Prefix: "bench", TTL: 30 * time.Second, Timeout: 10 * time.Second, Depth: 2}
	switch s {
	case Hot:
		c.Clients, c.Outstanding, c.Locks, c.Watch = 16, 1, 1, 1
	case ManyHot:
		c.Clients, c.Outstanding, c.Locks, c.Watch = 50, 200, 1000, 1
	case One:
		c.Clients, c.Outstanding = 1, 1
	case Unary:
		c.Clients, c.Protocol = 64, ProtocolConnect
		c.Outstanding = 1
	case Sessions:
		c.Clients, c.Outstanding = 10_000, 1
	case Hold:
		c.Clients, c.Outstanding, c.Locks, c.Depth, c.AtEnd = 1000, 128, 100_000, 3, EndRelease
		c.Duration, c.WarmUp = 0, 0
	case Turnover:
		c.Clients, c.Outstanding, c.Locks = 16, 400, 100_000
	case Deadlock:
		c.Clients, c.Owners, c.Shortest, c.Longest = 50, 1000, 2, 32
	case Transactions:
		c.Clients, c.Outstanding, c.Locks, c.TableRatio = 10, 100, 3000, 0.01
	case Depth:
		c.Duration = 16 * time.Second
	case Failover:
		c.Clients, c.Outstanding, c.Duration = 50, 128, 30*time.Second
	}
	return c
}

// Validate checks the configuration. Its errors refer to the flags of `holdfast bench`.
func (c Config) Validate() error {
	atLeastOne := map[string]int{"--clients": c.Clients, "--outstanding": c.Outstanding}
	switch c.Scenario {
	case Hot, ManyHot, Hold:
		atLeastOne["--locks"] = c.Locks
	}
	for _, flag := range sortedKeys(atLeastOne) {
		if atLeastOne[flag] < 1 {
			return fmt.Errorf("%s must be at least 1", flag)
		}
	}
	switch {
	case c.Duration < 0 || c.Duration == 0 && c.Scenario != Hold:
		return fmt.Errorf("--duration must be positive")
	case c.WarmUp < 0:
		return fmt.Errorf("--warm-up must not be negative")
	case c.Rate < 0:
		return fmt.Errorf("--rate must not be negative")
	case c.Rate > 0 && (c.Scenario == Hold || c.Scenario == Deadlock || c.Scenario == Transactions || c.Idle):
		return fmt.Errorf("--rate is not supported in this scenario")
	case c.Connections < 0 || c.Watch < 0:
		return fmt.Errorf("--connections and --watch must not be negative")
	case c.Depth < 1 || c.Depth > maxDepth:
		return fmt.Errorf("--depth must be between 1 and %d", maxDepth)
	case c.Prefix == "":
		return fmt.Errorf("--prefix must not be empty")
	}
	return c.validateScenario()
}

func (c Config) validateScenario() error {
	switch c.Scenario {
	case Hold:
		if c.AtEnd != EndRelease && c.AtEnd != EndAbandon {
			return fmt.Errorf("--at-end %q: must be %s or %s", c.AtEnd, EndRelease, EndAbandon)
		}
	case Turnover:
		if c.Locks < c.Clients {
			return fmt.Errorf("--locks must be at least --clients (%d)", c.Clients)
		}
	case Transactions:
		if c.Locks < rowsPerTransaction {
			return fmt.Errorf("--locks must be at least %d", rowsPerTransaction)
		}
		if c.TableRatio < 0 || c.TableRatio > 1 {
			return fmt.Errorf("--table-ratio must be between 0 and 1")
		}
	case Unary:
		if !slices.Contains([]string{ProtocolJSON, ProtocolConnect, ProtocolGRPC}, c.Protocol) {
			return fmt.Errorf("--protocol %q: must be %s, %s or %s", c.Protocol, ProtocolJSON, ProtocolConnect, ProtocolGRPC)
		}
		if c.HTTP < 0 || c.HTTP > 2 {
			return fmt.Errorf("--http must be 1 or 2")
		}
		if c.Protocol == ProtocolGRPC && c.HTTP == 1 {
			return fmt.Errorf("gRPC requires --http 2")
		}
	case Deadlock:
		if c.Shortest < 2 || c.Longest < c.Shortest || c.Owners < c.Longest {
			return fmt.Errorf("flags must satisfy 2 <= --shortest <= --longest <= --owners")
		}
	}
	return nil
}

// Run executes a scenario. If ctx is done during the run, it cleans up and returns a partial
// report. It returns an error only if validation or setup fails; failed operations and checks are
// recorded in the report.
func Run(ctx context.Context, c Config) (*Report, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	switch c.Scenario {
	case Unary:
		return runUnary(ctx, c)
	case Hold:
		return runHold(ctx, c)
	case Turnover:
		return runTurnover(ctx, c)
	case Deadlock:
		return runDeadlock(ctx, c)
	case Transactions:
		return runTransactions(ctx, c)
	case Depth:
		return runDepth(ctx, c)
	case Sessions:
		if c.Idle {
			return runIdle(ctx, c)
		}
	}
	return runSteady(ctx, c)
}
