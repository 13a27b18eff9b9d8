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

// serverFlags are what `holdfast server` is told.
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
		Long: `Run one node. Start every node of a cluster with the same --bootstrap-expect N and
--join, which lists the peer addresses of all N nodes. They found a cluster only when
all N confirm that they have no state; otherwise a node with an empty directory joins
the existing cluster. Keep the same flags for every restart. For a single node, use
--bootstrap instead.

A node listens on three ports: P for clients (Connect, gRPC and gRPC-Web), P+1 for
the other nodes, and P+2 for health (/healthz, /readyz), /metrics and profiles. There
is no TLS and no authentication yet: keep the ports in a network that you trust.

By default the node runs with GOGC=400 and sets GOMEMLIMIT to 80% of the memory of
its container or machine. Set either variable in the environment to override this.

On SIGTERM or SIGINT it hands leadership over, ends the calls that wait with a word
to their callers, and stops. A second signal stops it at once.`,
		Example: `  holdfast server --dir /var/lib/holdfast --bootstrap
  holdfast server --dir /var/lib/holdfast --listen 0.0.0.0 --advertise 10.0.0.2 \
    --bootstrap-expect 3 --join 10.0.0.1:7481,10.0.0.2:7481,10.0.0.3:7481`,
		Args: cobra.NoArgs, PreRunE: refuseTLS,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runServer(cmd.Context(), f, a.version, cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.dir, "dir", "", "data directory; the node's identity lives in it (required)")
	flags.BoolVar(&f.bootstrap, "bootstrap", false, "found a single-node cluster if the data directory is empty")
	flags.IntVar(&f.bootstrapExpect, "bootstrap-expect", 0, "found a cluster when all `N` nodes in --join confirm that they have no state")
	flags.StringSliceVar(&f.join, "join", nil, "peer addresses (host:port) of the cluster's nodes; a name may resolve to several")
	flags.StringVar(&f.listen, "listen", "127.0.0.1", "address to listen on")
	flags.IntVar(&f.clientPort, "client-port", 7480, "port for clients; the next two are for peers and administration")
	flags.StringVar(&f.advertise, "advertise", "", "host by which clients and nodes reach this one (default: --listen)")
	flags.StringSliceVar(&f.allowOrigins, "allow-origin", nil,
		"origins of web pages that may call the client port, like https://app.example.com; * for all (default: none)")
	flags.StringVar(&f.name, "name", "", "name of a new node; it becomes the prefix of the node ID and is accepted in its place")
	flags.StringVar(&f.timing, "timing", "lan", "lan: nodes within a few milliseconds of each other; wan: further apart")
	flags.StringVar(&f.logFormat, "log-format", "text", "text or json")
	flags.TextVar(&f.logLevel, "log-level", slog.LevelInfo, "debug, info, warn or error")
	flags.DurationVar(&f.drain, "drain", 10*time.Second, "how long to wait for calls that are under way when stopping")

	// For tests, which have no time for the usual ones.
	flags.Int64Var(&f.snapshotBytes, "snapshot-bytes", 0, "mean bytes of log between snapshots, up to four times as many for large ones (default: 16 MiB)")
	flags.Uint64Var(&f.trailing, "trailing", 0, "entries that at least stay in the log after a snapshot (default: 256)")
	for _, name := range []string{"snapshot-bytes", "trailing"} {
		flags.Lookup(name).Hidden = true
	}
	return cmd
}

// bootstrapWait is longer than members leave between two calls to one that they miss. A node that only its own machine
// can reach is for trying things out, and begins at once.
const bootstrapWait = 2 * time.Second

var nodeNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,39}$`)

// config turns flags into the configuration of a node.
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
		return config, usageError("the two ports after it are taken too", "--client-port %d: from 1 to 65533", f.clientPort)
	}
	if f.name != "" && !nodeNamePattern.MatchString(f.name) {
		return config, usageError("for example --name db-1",
			"--name %q: must be at most 40 letters, digits, '.', '_' or '-', and start with a letter or digit", f.name)
	}
	at := func(offset int) string {
		return net.JoinHostPort(strings.Trim(f.listen, "[]"), strconv.Itoa(f.clientPort+offset))
	}
	config.ClientAddr, config.PeerAddr, config.AdminAddr = at(0), at(1), at(2)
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
		return config, usageError("wan is for nodes in different regions", "--timing %q: lan or wan", f.timing)
	}
	options := &slog.HandlerOptions{Level: f.logLevel}
	switch f.logFormat {
	case "text":
		config.Logger = slog.New(slog.NewTextHandler(log, options))
	case "json":
		config.Logger = slog.New(slog.NewJSONHandler(log, options))
	default:
		return config, usageError("json is for machines that collect logs", "--log-format %q: text or json", f.logFormat)
	}
	return config, nil
}

func runServer(ctx context.Context, f serverFlags, version string, log io.Writer) error {
	if f.dir == "" {
		return usageError("holdfast server --dir DIR --bootstrap", "no data directory was given")
	}
	config, err := f.config(log)
	if err != nil {
		return err
	}
	config.Version = version
	signal.Ignore(syscall.SIGPIPE) // a node does not end because nobody reads its log any more
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	setMemoryLimit(config.Logger, memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem))
	config.MemoryLimit, config.MemoryInUse = debug.SetMemoryLimit(-1), memoryInUse()
	setGCPercent()
	server, err := serve.Start(ctx, config)
	if err != nil {
		return err
	}
	config.Logger.Info("the node has started", "version", config.Version, "node", server.NodeID(),
		"cluster", server.ClusterID(), "clients", server.ClientURL(), "peers", server.PeerAddr(),
		"admin", server.AdminURL())
	select {
	case <-server.Done():
		return server.Wait()
	case <-ctx.Done():
	}
	stop() // a second signal ends the process
	config.Logger.Info("the node is stopping")
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), cmp.Or(f.drain, time.Nanosecond))
	defer cancel()
	server.Stop(drain)
	err = server.Wait()
	config.Logger.Info("the node has stopped")
	return err
}
