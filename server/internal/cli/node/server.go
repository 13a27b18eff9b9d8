package node

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store/blobstore"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/awskms"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing/otlp"
)

func newServerCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run one node of a cluster",
		Long: `Run one node. To create a cluster, start every node with the same --bootstrap-expect N
and with --join listing the peer addresses of all N nodes. A new cluster is bootstrapped
only when all N confirm that they have no state; otherwise a node with an empty data
directory joins the existing cluster. Keep the same flags on every restart. For a single
node, use --bootstrap instead.

A node listens on three ports, by default consecutive from --client-port: one for clients
(Connect, gRPC and gRPC-Web), one for peers, and one for /healthz, /readyz and /metrics.
Listening on a non-loopback address requires TLS and authentication, or --insecure.

Each flag below is also a HOLDFAST_* environment variable and a key in the --config file.
Flags override variables, which override the file. See docs/reference/configuration.md.

By default the node runs with GOGC=400 and sets GOMEMLIMIT to at most 80% of the memory of
its container or machine. Set either variable in the environment to override this.

SIGTERM or SIGINT starts a graceful shutdown: the node transfers leadership, returns an
error to blocked calls, and waits up to --drain for in-flight requests. With --shutdown-wait,
a voter first keeps serving until the others have a quorum without it. A second signal
stops it immediately.`,
		Example: `  holdfast server --dir /var/lib/holdfast --bootstrap
  holdfast server --dir /var/lib/holdfast --listen 0.0.0.0 --advertise 10.0.0.2 \
    --tls-dir /etc/holdfast/tls --admin-token-file /etc/holdfast/admin.token \
    --bootstrap-expect 3 --join 10.0.0.1:7481,10.0.0.2:7481,10.0.0.3:7481
  holdfast server --config /etc/holdfast/holdfast.yaml`,
		Args: cobra.NoArgs, PreRunE: rejectTLSFlags,
		RunE: func(cmd *cobra.Command, _ []string) error {
			settings, node, err := configureNode(cmd, env)
			if err != nil {
				return err
			}
			return runServer(cmd.Context(), node, settings.ShutdownWait, settings.Drain)
		},
	}
	config.AddFlags(cmd.Flags())
	return cmd
}

// configureNode loads the settings of the node that cmd runs, and logs the warnings about them.
func configureNode(cmd *cobra.Command, env *cmdutil.Env) (*config.Config, serve.Config, error) {
	settings, node, err := loadSettings(cmd.Flags())
	if err != nil {
		return nil, node, err
	}
	node.Version, node.Logger = env.Version, newLogger(settings.Log, cmd.ErrOrStderr())
	node.EncryptionKey.OpenKMS = awskms.Open
	node.OpenBucket = blobstore.Open
	for _, warning := range append(config.CheckEnvironment(os.Environ()), settings.Warnings(true)...) {
		node.Logger.Warn(warning)
	}
	err = configureTracing(&node, settings.Tracing)
	return settings, node, err
}

func newLogger(settings config.Log, w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: settings.Level}
	if settings.Format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

func runServer(ctx context.Context, config serve.Config, shutdownWait, drainTimeout time.Duration) error {
	signal.Ignore(syscall.SIGPIPE) // keep running if the log pipe is closed
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	setMemoryLimit(config.Logger, memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem))
	config.MemoryLimit, config.MemoryInUse = debug.SetMemoryLimit(-1), memoryInUse()
	cmdutil.SetGCPercent()
	for {
		err := runNode(ctx, stop, config, shutdownWait, drainTimeout)
		var restart bool
		config, restart = serve.Restart(config, err)
		if !restart {
			return err
		}
	}
}

// runNode runs a node until it stops or ctx is done. stop restores the default handling of signals.
func runNode(ctx context.Context, stop func(), config serve.Config, shutdownWait, drainTimeout time.Duration) error {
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
	if shutdownWait > 0 {
		wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownWait)
		server.AwaitSpareVoter(wait)
		cancel()
	}
	config.Logger.Info("node shutting down")
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), cmp.Or(drainTimeout, time.Nanosecond))
	defer cancel()
	server.Stop(drain)
	err = server.Wait()
	config.Logger.Info("node stopped")
	return err
}

// rejectTLSFlags fails `server` and `dev` if they are given the global TLS flags. Accepting the
// flags would suggest that the node serves TLS.
func rejectTLSFlags(cmd *cobra.Command, _ []string) error {
	for _, name := range []string{"cacert", "cert", "key"} {
		if cmd.Flags().Changed(name) {
			return exit.Usagef("use 'server --tls-dir' or 'dev --secure'",
				"--%s is a client flag and does not configure a node", name)
		}
	}
	return nil
}

// configureTracing gives a node its exporter, if tracing is on.
func configureTracing(node *serve.Config, settings config.Tracing) error {
	export, err := settings.Resolve(os.Getenv)
	for _, warning := range export.Warnings {
		node.Logger.Warn(warning)
	}
	if export.URL == nil {
		return err
	}
	exporter, err := otlp.New(otlp.Config{URL: export.URL, GRPC: export.GRPC, Version: node.Version, Logger: node.Logger})
	if err != nil {
		node.Logger.Warn("tracing is off", "error", err)
		return nil
	}
	node.Tracing = tracing.Config{SampleRatio: export.SampleRatio, MaxRate: settings.MaxRate, LockNames: settings.LockNames}
	node.OpenTracing = exporter.Open
	return nil
}
