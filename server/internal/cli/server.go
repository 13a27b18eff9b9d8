package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// serverFlags holds the flags of `server`.
type serverFlags struct {
	dir        string
	name       string
	bootstrap  bool
	join       []string
	listen     string
	clientPort int
	advertise  string
	timing     string
	logFormat  string
	logLevel   slog.Level
	drain      time.Duration

	bootstrapExpect int
	allowOrigins    []string

	snapshotBytes int64
	trailing      uint64
}

func newServerCommand(a *app) *cobra.Command {
	f := serverFlags{}
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run one node of a cluster",
		Long: `Run one node. To create a cluster, start every node with the same --bootstrap-expect N
and with --join listing the peer addresses of all N nodes. A new cluster is bootstrapped
only when all N confirm that they have no state; otherwise a node with an empty data
directory joins the existing cluster. Keep the same flags on every restart. For a single
node, use --bootstrap instead.

A node listens on three consecutive ports, starting at --client-port: one for clients
(Connect, gRPC and gRPC-Web), one for peers, and one for /healthz, /readyz, /metrics and
profiling. TLS and authentication are not supported yet, so use a trusted network.

By default the node runs with GOGC=400 and sets GOMEMLIMIT to 80% of the memory of
its container or machine. Set either variable in the environment to override this.

SIGTERM or SIGINT starts a graceful shutdown: the node transfers leadership, returns an
error to blocked calls, and waits up to --drain for in-flight requests. A second signal
stops it immediately.`,
		Example: `  holdfast server --dir /var/lib/holdfast --bootstrap
  holdfast server --dir /var/lib/holdfast --listen 0.0.0.0 --advertise 10.0.0.2 \
    --bootstrap-expect 3 --join 10.0.0.1:7481,10.0.0.2:7481,10.0.0.3:7481`,
		Args: cobra.NoArgs, PreRunE: rejectTLSFlags,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runServer(cmd.Context(), f, a.version, cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.dir, "dir", "", "data directory, which also stores the node's identity (required)")
	flags.BoolVar(&f.bootstrap, "bootstrap", false, "bootstrap a single-node cluster if the data directory is empty")
	flags.IntVar(&f.bootstrapExpect, "bootstrap-expect", 0,
		"bootstrap a cluster when all `N` nodes in --join confirm that they have no state")
	flags.StringSliceVar(&f.join, "join", nil, "peer addresses (host:port) of the cluster; a DNS name may resolve to several nodes")
	flags.StringVar(&f.listen, "listen", "127.0.0.1", "address to listen on")
	flags.IntVar(&f.clientPort, "client-port", 7480, "client port; the peer and admin ports are the next two")
	flags.StringVar(&f.advertise, "advertise", "", "host that clients and peers use to reach this node (default: --listen)")
	flags.StringSliceVar(&f.allowOrigins, "allow-origin", nil,
		"allowed CORS origins, such as https://app.example.com, or * for any (default: none)")
	flags.StringVar(&f.name, "name", "", "name of a new node; it becomes the prefix of the node ID and is accepted in its place")
	flags.StringVar(&f.timing, "timing", "lan", "Raft timing profile: lan for latencies of a few milliseconds, otherwise wan")
	flags.StringVar(&f.logFormat, "log-format", "text", "log format: text or json")
	flags.TextVar(&f.logLevel, "log-level", slog.LevelInfo, "minimum log `level`: debug, info, warn or error")
	flags.DurationVar(&f.drain, "drain", 10*time.Second, "maximum time to wait for in-flight requests on shutdown")

	// Hidden flags that let tests trigger snapshots and log compaction quickly.
	flags.Int64Var(&f.snapshotBytes, "snapshot-bytes", 0,
		"mean log bytes between snapshots; up to 4x for large snapshots (default: 16 MiB)")
	flags.Uint64Var(&f.trailing, "trailing", 0, "minimum number of log entries kept after a snapshot (default: 256)")
	for _, name := range []string{"snapshot-bytes", "trailing"} {
		flags.Lookup(name).Hidden = true
	}
	return cmd
}

// bootstrapWait delays --bootstrap so that an existing cluster can contact a member that lost its
// data. It exceeds the interval at which members redial an unreachable peer. Nodes on a loopback
// address are assumed to be for development and skip the delay.
const bootstrapWait = 2 * time.Second

var nodeNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,39}$`)

// config validates the flags and converts them to a node configuration.
func (f serverFlags) config(log io.Writer) (serve.Config, error) {
	config := serve.Config{
		Dir:       f.dir,
		Name:      f.name,
		Bootstrap: f.bootstrap,
		Join:      f.join,

		BootstrapExpect: f.bootstrapExpect,
		AllowOrigins:    f.allowOrigins,

		SnapshotBytes: f.snapshotBytes,
		Trailing:      f.trailing,
	}
	if f.clientPort < 1 || f.clientPort > 65533 {
		return config, usageError("the node also uses the next two ports", "--client-port %d: must be between 1 and 65533", f.clientPort)
	}
	if f.name != "" && !nodeNamePattern.MatchString(f.name) {
		return config, usageError("for example --name db-1",
			"--name %q: must be at most 40 letters, digits, '.', '_' or '-', and start with a letter or digit", f.name)
	}
	listenAddr := func(offset int) string {
		return net.JoinHostPort(strings.Trim(f.listen, "[]"), strconv.Itoa(f.clientPort+offset))
	}
	config.ClientAddr, config.PeerAddr, config.AdminAddr = listenAddr(0), listenAddr(1), listenAddr(2)
	if f.advertise != "" {
		host := net.JoinHostPort(strings.Trim(f.advertise, "[]"), "")
		config.AdvertiseClient = fmt.Sprintf("http://%s%d", host, f.clientPort)
		config.AdvertisePeer = fmt.Sprintf("%s%d", host, f.clientPort+1)
	}
	if host := strings.Trim(cmp.Or(f.advertise, f.listen), "[]"); host != "localhost" && !net.ParseIP(host).IsLoopback() {
		config.BootstrapWait = bootstrapWait
	}
	switch f.timing {
	case "lan":
		config.Timing = raftnode.LAN
	case "wan":
		config.Timing = raftnode.WAN
	default:
		return config, usageError("use wan for nodes in different regions", "--timing %q: must be lan or wan", f.timing)
	}
	options := &slog.HandlerOptions{Level: f.logLevel}
	switch f.logFormat {
	case "text":
		config.Logger = slog.New(slog.NewTextHandler(log, options))
	case "json":
		config.Logger = slog.New(slog.NewJSONHandler(log, options))
	default:
		return config, usageError("use json for log collectors", "--log-format %q: must be text or json", f.logFormat)
	}
	return config, nil
}

func runServer(ctx context.Context, f serverFlags, version string, log io.Writer) error {
	if f.dir == "" {
		return usageError("holdfast server --dir DIR --bootstrap", "--dir is required")
	}
	config, err := f.config(log)
	if err != nil {
		return err
	}
	config.Version = version
	signal.Ignore(syscall.SIGPIPE) // keep running if the log pipe is closed
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	setMemoryLimit(config.Logger, memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem))
	config.MemoryLimit, config.MemoryInUse = debug.SetMemoryLimit(-1), memoryInUse()
	setGCPercent()
	server, err := serve.Start(ctx, config)
	if err != nil {
		return err
	}
	config.Logger.Info("node started", "version", config.Version, "node", server.NodeID(),
		"cluster", server.ClusterID(), "clients", server.ClientURL(), "peers", server.PeerAddr(),
		"admin", server.AdminURL())
	select {
	case <-server.Done():
		return server.Wait()
	case <-ctx.Done():
	}
	stop() // let a second signal kill the process
	config.Logger.Info("node shutting down")
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), cmp.Or(f.drain, time.Nanosecond))
	defer cancel()
	server.Stop(drain)
	err = server.Wait()
	config.Logger.Info("node stopped")
	return err
}
