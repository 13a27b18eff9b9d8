// Package serve assembles a Holdfast node from its components. It owns the listeners, the health checks,
// and the order of startup and shutdown. See DESIGN.md.
package serve

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/standby"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// Config configures a node.
type Config struct {
	// Dir is the data directory, which also stores the node and cluster IDs. It is required.
	Dir string
	// Name is the prefix of the node ID (default: "n"). It has no effect if Dir already has an identity.
	Name string
	// Kind is the kind of a new node (default: regular). It has no effect if Dir already has an
	// identity; Server.Kind returns the actual kind.
	Kind datadir.Kind
	// Zone is the node's failure domain (default: none).
	Zone string
	// Autopilot configures the membership changes that this node makes as the leader.
	Autopilot autopilot.Config
	// EncryptionKey encrypts the Raft log and snapshots (default: no encryption).
	EncryptionKey encryption.KeySource

	// ClientAddr, PeerAddr and AdminAddr are the host:port addresses to bind. Port 0 selects a free
	// port. An empty AdminAddr disables the admin port.
	ClientAddr string
	PeerAddr   string
	AdminAddr  string
	// HealthAddr is the host:port of the plaintext health port (HF-13.4), or empty to disable it.
	HealthAddr string

	// AdvertiseClient is the base URL that clients use, and AdvertisePeer is the host:port that
	// other nodes dial. Both default to the bound address.
	AdvertiseClient string
	AdvertisePeer   string
	// DisableCompression sends log entries and snapshots uncompressed.
	DisableCompression bool

	// Bootstrap creates a single-node cluster. Join lists peer addresses of the cluster to join.
	// With BootstrapExpect, the nodes in Join create a cluster if there are exactly that many and
	// none has state (HF-10.9). A node that already belongs to a cluster stays in it.
	Bootstrap       bool
	BootstrapExpect int
	Join            []string
	// Rejoin replaces a removed node in Dir with a new member of the same cluster (HF-26.7).
	Rejoin bool
	// BootstrapWait is how long a node waits before creating a cluster (default: no wait). If an
	// existing cluster dials the node in that time, the node is a member that has lost its data,
	// and Start fails or, with BootstrapExpect, keeps waiting for that cluster.
	BootstrapWait time.Duration
	// GracePeriod is the time without grants in a new cluster, and after a loss of data has been detected (default:
	// none; HF-23.10).
	GracePeriod time.Duration

	// Sharding is empty unless the cluster shares namespaces with others.
	Sharding config.Sharding

	// AllowOrigins lists the CORS origins allowed on the client port, such as
	// https://app.example.com, or "*" for all (default: none).
	AllowOrigins []string
	// AllowHosts lists further host names that a node without authentication accepts in the Host
	// header, or "*" for all (HF-13.3).
	AllowHosts []string
	// Console configures the web console (default: disabled).
	Console config.Console

	// TLS secures all three ports (default: no TLS).
	TLS config.TLS
	// Authenticate requires clients to authenticate. All nodes of a cluster must agree on it.
	Authenticate bool
	// Auth lists the administrators and OIDC providers. It applies only if Authenticate is set.
	Auth config.Auth
	// Insecure allows non-loopback listeners without TLS and authentication (HF-13.2).
	Insecure bool
	// History configures the lock history (default: disabled).
	History config.History
	// Backup configures scheduled backups (default: none). The URL of a bucket requires OpenBucket.
	Backup     config.Backup
	OpenBucket store.OpenBucket
	// Audit configures the audit log. It is nil if there is none.
	Audit *config.Audit
	// DisableStats turns off lock statistics, but not the lock-level metrics.
	DisableStats bool
	// Pprof serves profiles on the admin port.
	Pprof bool
	// PublicMetrics serves /metrics without a credential even if Authenticate is set.
	PublicMetrics bool

	// Timing holds the Raft timeouts (default: raftnode.LAN).
	Timing raftnode.Timing
	// SnapshotBytes and Trailing control log compaction; see raftnode.Config.
	SnapshotBytes int64
	Trailing      uint64
	// MemoryLimit is the node's memory limit in bytes, from which admission control derives its
	// budgets and the leader the lock table's capacity. 0 means unlimited.
	MemoryLimit int64
	// MemoryInUse returns the fraction of the memory limit (0 to 1) in use after the last garbage
	// collection. If it is nil, this node never sets the memory-full flag.
	MemoryInUse func() float64
	// OpenTracing returns the destination of the node's spans. If it is nil, Tracing has no effect.
	OpenTracing func(nodeID string) (tracing.Provider, error)
	Tracing     tracing.Config
	// Version is reported in status responses and metrics (default: "dev").
	Version string
	// Logger defaults to slog.Default().
	Logger *slog.Logger
	// Hooks is nil except in the test server of `holdfast dev`. No setting produces it.
	Hooks Hooks
	// Network carries the traffic of all ports, and the calls to other clusters. Only tests set it.
	Network peerport.Network

	// promotion and follow are set by Restart.
	promotion *standby.Promotion
	follow    *membership.Rejoin
	// statDisk measures a file system; tests replace it.
	statDisk func(path string) (size, available uint64, err error)
	// backlog measures the wait for the log; tests replace it.
	backlog func(*proposer.Proposer) time.Duration
	// cpuDelay measures the wait for the CPU, for spreading clients; tests replace it.
	cpuDelay func(*admission.Throttle) time.Duration
	// lookupHost resolves the names of peers; tests replace it.
	lookupHost func(ctx context.Context, host string) ([]string, error)
}

func (c Config) withDefaults() Config {
	c.Version = cmp.Or(c.Version, "dev")
	if c.MemoryInUse == nil {
		c.MemoryInUse = func() float64 { return 0 }
	}
	if c.lookupHost == nil {
		c.lookupHost = net.DefaultResolver.LookupHost
	}
	if c.backlog == nil {
		c.backlog = (*proposer.Proposer).Backlog
	}
	if c.cpuDelay == nil {
		c.cpuDelay = (*admission.Throttle).Delay
	}
	if c.statDisk == nil {
		c.statDisk = doctor.StatDisk
	}
	if c.Network == nil {
		c.Network = peerport.SystemNetwork{}
	}
	if c.Hooks == nil {
		c.Hooks = noHooks{}
	}
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return c
}

func (c Config) validate() error {
	if c.Dir == "" {
		return config.Errorf("set --dir", "no data directory")
	}
	if err := c.validateBootstrap(); err != nil {
		return err
	}
	addresses := map[string]string{"client": c.ClientAddr, "peer": c.PeerAddr}
	if c.AdminAddr != "" {
		addresses["admin"] = c.AdminAddr
	}
	for port, address := range addresses {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return config.Errorf("example: 127.0.0.1:7480", "%s address %q is not host:port", port, address)
		}
	}
	for _, origin := range c.AllowOrigins {
		if err := checkOrigin(origin); err != nil {
			return err
		}
	}
	for _, address := range c.Join {
		if host, _, err := net.SplitHostPort(address); err != nil || host == "" {
			return config.Errorf("example: 10.0.0.1:7481; the peer port is the client port + 1", "--join address %q is not host:port", address)
		}
	}
	return cmp.Or(c.validateExposure(), c.validateAdvertised())
}

func (c Config) validateAdvertised() error {
	_, clientErr := c.advertisedURL(c.ClientAddr)
	_, peerErr := advertisedAddr(c.AdvertisePeer, c.PeerAddr)
	return cmp.Or(clientErr, peerErr)
}

func (c Config) validateBootstrap() error {
	const hint = "use --bootstrap for a single node, and --bootstrap-expect N with --join on every node of a cluster"
	switch {
	case c.Kind != datadir.Regular && (c.Bootstrap || c.BootstrapExpect != 0 || len(c.Join) == 0):
		return config.Errorf("set --join, and omit --bootstrap and --bootstrap-expect", "a %s can only join an existing cluster", c.Kind)
	case c.Rejoin && len(c.Join) == 0:
		return config.Errorf("list the peer addresses of all nodes in --join", "--rejoin requires --join")
	case c.Bootstrap && c.BootstrapExpect != 0:
		return config.Errorf(hint, "--bootstrap cannot be combined with --bootstrap-expect")
	case c.Bootstrap && len(c.Join) > 0:
		return config.Errorf(hint, "--bootstrap cannot be combined with --join")
	case c.BootstrapExpect < 0 || c.BootstrapExpect == 1:
		return config.Errorf(hint, "--bootstrap-expect %d: must be at least 2", c.BootstrapExpect)
	case c.BootstrapExpect > 0 && len(c.Join) == 0:
		return config.Errorf("list the peer addresses of all nodes in --join", "--bootstrap-expect requires --join")
	}
	return nil
}

// advertisedAddr returns the configured address, or the bound address if none is configured. It
// rejects wildcard addresses such as 0.0.0.0, which other hosts cannot dial.
func advertisedAddr(configured, bound string) (string, error) {
	address := cmp.Or(configured, bound)
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return "", config.Errorf("", "advertised address %q is not host:port", address)
	}
	ip := net.ParseIP(host)
	if host != "" && (ip == nil || !ip.IsUnspecified()) {
		return address, nil
	}
	return "", config.Errorf("set --advertise to an address that clients and other nodes can reach",
		"cannot advertise wildcard address %s", address)
}

// advertisedURL returns the base URL for clients.
func (c Config) advertisedURL(bound string) (string, error) {
	configured := c.AdvertiseClient
	if configured == "" {
		address, err := advertisedAddr("", bound)
		return c.scheme() + address, err
	}
	u, err := parse.URL(configured)
	if err != nil {
		return "", config.Errorf("example: http://10.0.0.1:7480", "advertised client URL %q is not a URL", configured)
	}
	if c.TLS.Enabled() && u.Scheme != "https" {
		return "", config.Errorf("change --client-advertise", "advertised client URL %q must use https, because TLS is configured", configured)
	}
	return strings.TrimRight(configured, "/"), nil
}

// operationTimeout bounds leadership transfers and the node's own commands.
const operationTimeout = 3 * time.Second
