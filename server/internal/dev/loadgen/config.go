package loadgen

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// Scenario names a workload.
type Scenario string

// The supported scenarios.
const (
	Uncontended Scenario = "uncontended" // each worker has its own lock
	Hot         Scenario = "hot"         // workers contend for a few locks
	ManyHot     Scenario = "many-hot"    // workers contend for many locks
	One         Scenario = "one"         // one client with one operation outstanding
	Sessions    Scenario = "sessions"    // many sessions with one worker each, or idle
	Hold        Scenario = "hold"        // many locks are acquired and kept
	Failover    Scenario = "failover"    // Uncontended, recording gaps in availability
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
	Locks          int           // number of contended or held locks
	Watch          int           // Hot, ManyHot: number of locks checked for FIFO order
	Depth          int           // segments per lock name
	Idle           bool          // Sessions: send only keepalives
	AtEnd          string        // Hold: EndRelease or EndAbandon

	// Endpoints are the base URLs of the nodes.
	Endpoints []string
	// TLS configures the shared connection pools. Nil uses the system roots.
	TLS *tls.Config
	// Proxy selects a proxy for each request, as in http.Transport. Nil means none.
	Proxy func(*http.Request) (*url.URL, error)
	// HasToken is set if the clients send an auth token, which must not reach a leader in plaintext.
	HasToken bool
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
	case Sessions:
		c.Clients, c.Outstanding = 10_000, 1
	case Hold:
		c.Clients, c.Outstanding, c.Locks, c.Depth, c.AtEnd = 1000, 128, 100_000, 3, EndRelease
		c.Duration, c.WarmUp = 0, 0
	case Failover:
		c.Clients, c.Outstanding, c.Duration = 50, 128, 30*time.Second
	}
	return c
}

// Validate checks the configuration. Its errors refer to the flags of `holdfast bench`.
func (c Config) Validate() error {
	switch {
	case c.Clients < 1:
		return fmt.Errorf("--clients must be at least 1")
	case c.Locks < 1 && (c.Scenario == Hot || c.Scenario == ManyHot || c.Scenario == Hold):
		return fmt.Errorf("--locks must be at least 1")
	case c.Outstanding < 1:
		return fmt.Errorf("--outstanding must be at least 1")
	case c.Duration < 0 || c.Duration == 0 && c.Scenario != Hold:
		return fmt.Errorf("--duration must be positive")
	case c.WarmUp < 0:
		return fmt.Errorf("--warm-up must not be negative")
	case c.Rate < 0:
		return fmt.Errorf("--rate must not be negative")
	case c.Rate > 0 && (c.Scenario == Hold || c.Idle):
		return fmt.Errorf("--rate is not supported in this scenario")
	case c.Connections < 0 || c.Watch < 0:
		return fmt.Errorf("--connections and --watch must not be negative")
	case c.Depth < 1 || c.Depth > maxDepth:
		return fmt.Errorf("--depth must be between 1 and %d", maxDepth)
	case c.Prefix == "":
		return fmt.Errorf("--prefix must not be empty")
	case c.Scenario == Hold && c.AtEnd != EndRelease && c.AtEnd != EndAbandon:
		return fmt.Errorf("--at-end %q: must be %s or %s", c.AtEnd, EndRelease, EndAbandon)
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
	switch {
	case c.Scenario == Hold:
		return runHold(ctx, c)
	case c.Scenario == Sessions && c.Idle:
		return runIdle(ctx, c)
	}
	return runSteady(ctx, c)
}
