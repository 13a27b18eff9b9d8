package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"
	"golang.org/x/net/netutil"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

const (
	proxyCheckTimeout   = 2 * time.Second
	proxyReloadInterval = time.Second
	proxyAdminTimeout   = 10 * time.Second
)

// hasTestCommands is set by the build tag testcommands, so that no release can be told to break mutual exclusion.
var hasTestCommands bool

type redisProxyFlags struct {
	listen, adminListen string
	tls                 certstore.Config
	insecure            bool
	proxy               redisproxy.Config
}

func newRedisProxyCommand(env *cmdutil.Env) *cobra.Command {
	var f redisProxyFlags
	cmd := &cobra.Command{
		Use:   "redis-proxy",
		Short: "Serve Redis lock clients",
		Long: `Serve the commands that Redis lock libraries use, and keep their locks in the cluster
at --endpoints, in --namespace. Redis clients and SDK clients exclude each other on the
same name. The proxy is not a cache, and refuses other commands. See docs/guides/redis-proxy.md.

The proxy is stateless: run several, and restart them at any time. It has no credential
of its own. Each client sends its Holdfast API token or JWT as the Redis password.

Listening on a non-loopback address requires TLS and a cluster with authentication, or
--insecure. The certificate is reloaded when its files change.
SIGTERM or SIGINT stops the proxy once it has answered the commands in progress.`,
		Example: `  holdfast redis-proxy
  holdfast redis-proxy --listen 0.0.0.0:6379 --tls-cert-file tls.crt --tls-key-file tls.key \
    --endpoints https://10.0.0.1:7480,https://10.0.0.2:7480,https://10.0.0.3:7480 --cacert ca.crt`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.validate(cmd, env); err != nil {
				return err
			}
			return runRedisProxy(cmd.Context(), env, f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.listen, "listen", "127.0.0.1:6379", "`address` for Redis clients")
	flags.StringVar(&f.adminListen, "admin-listen", "", "`address` for /healthz and /metrics, without TLS or authentication (default: none)")
	flags.StringVar(&f.tls.CertFile, "tls-cert-file", "", "certificate `file` that the proxy presents to Redis clients")
	flags.StringVar(&f.tls.KeyFile, "tls-key-file", "", "private key `file` of --tls-cert-file")
	flags.BoolVar(&f.insecure, "insecure", false, "allow listening on a non-loopback address without TLS and authentication")
	flags.DurationVar(&f.proxy.Timeout, "timeout", redisproxy.DefaultTimeout,
		"timeout of each command on locks; keep it below the clients' read timeout, after which they may send it again")
	flags.DurationVar(&f.proxy.DefaultTTL, "default-ttl", 0,
		"TTL of locks whose client sets none; their holders are not told when it ends (default: refuse such locks)")
	flags.DurationVar(&f.proxy.MaxExtension, "max-extension", redisproxy.DefaultMaxExtension,
		"longest TTL to which a lock can be extended, or twice its first TTL if that is longer")
	flags.IntVar(&f.proxy.MaxConnections, "max-connections", 0,
		"number of connections above which the oldest of the principal with the most is closed (default: 5 per MiB of memory, at most 10000)")
	if hasTestCommands {
		flags.BoolVar(&f.proxy.AllowTestCommands, "allow-test-commands", false,
			"allow FLUSHDB, FLUSHALL and overwriting a lock, which break mutual exclusion; only for test suites")
	}
	return cmd
}

func (f *redisProxyFlags) validate(cmd *cobra.Command, env *cmdutil.Env) error {
	for _, name := range []string{"cert", "key", "auth-token-file", "auth-token-command"} {
		if cmd.Flags().Changed(name) {
			return exit.Usagef("clients send their own token as the Redis password; to serve TLS, use --tls-cert-file",
				"--%s does not apply, because the proxy has no credential of its own", name)
		}
	}
	switch {
	case (f.tls.CertFile == "") != (f.tls.KeyFile == ""):
		return exit.Usagef("", "--tls-cert-file and --tls-key-file must be used together")
	case f.proxy.DefaultTTL != 0 && (f.proxy.DefaultTTL < time.Second || f.proxy.DefaultTTL > redisproxy.MaxTTL):
		return exit.Usagef("", "--default-ttl must be from 1s to %s", redisproxy.MaxTTL)
	case f.proxy.MaxExtension < time.Second || f.proxy.MaxExtension > redisproxy.MaxTTL:
		return exit.Usagef("", "--max-extension must be from 1s to %s", redisproxy.MaxTTL)
	case f.proxy.MaxConnections < 1 && cmd.Flags().Changed("max-connections"):
		return exit.Usagef("", "--max-connections must be at least 1")
	case f.proxy.Timeout <= 0:
		return exit.Usagef("", "--timeout must be positive")
	}
	if err := lockname.ValidateNamespace(env.Namespace); env.Namespace != "" && err != nil {
		return exit.Usagef("", "--namespace: %v", err)
	}
	return nil
}

func runRedisProxy(ctx context.Context, env *cmdutil.Env, f redisProxyFlags) (err error) {
	signal.Ignore(syscall.SIGPIPE) // keep running if the log pipe is closed
	ctx, stop := cmdutil.CancelOnInterrupt(ctx)
	defer stop()
	log := newLogger(config.Log{Format: env.Format.String()}, env.Stderr)
	f.proxy.Namespace, f.proxy.Version, f.proxy.Logger = env.Namespace, env.Version, log
	if f.proxy.Cluster, err = env.DelegatingOptions(); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", f.listen)
	if err != nil {
		return exit.Errorf(exit.Failed, "choose another address with --listen", "%v", err)
	}
	defer listener.Close()
	address := listener.Addr().(*net.TCPAddr)
	f.proxy.RequireAuth = !address.IP.IsLoopback() && !f.insecure
	const secureHint = "listen on a loopback address, or pass --insecure if the network is trusted"
	if f.proxy.RequireAuth && f.tls.CertFile == "" {
		return exit.Usagef("set --tls-cert-file and --tls-key-file, "+secureHint, "cannot listen on %s without TLS", f.listen)
	}
	scheme := "redis://"
	if f.tls.CertFile != "" {
		store, err := certstore.Open(f.tls)
		if err != nil {
			return exit.Usagef("", "--tls-cert-file: %v", err)
		}
		go store.Run(ctx, proxyReloadInterval, log)
		listener, scheme = store.HTTPListener(listener), "rediss://"
	}
	setMemoryLimit(log, memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem))
	f.proxy.MaxConnections = cmp.Or(f.proxy.MaxConnections, redisproxy.ConnectionsWithin(debug.SetMemoryLimit(-1)))
	proxy := redisproxy.New(f.proxy)
	// The cluster may start later, so each AUTH repeats this check.
	if err := proxy.CheckCluster(ctx, proxyCheckTimeout); errors.Is(err, redisproxy.ErrOpenCluster) {
		return exit.Usagef("enable authentication on the nodes, "+secureHint, "cannot listen on %s: %v", f.listen, err)
	} else if err != nil {
		log.Warn("cannot reach the cluster; commands fail until it responds", "endpoints", env.Endpoints, "error", err)
	}
	if f.adminListen != "" {
		closeAdmin, err := serveProxyAdmin(f.adminListen, proxy, log)
		if err != nil {
			return exit.Errorf(exit.Failed, "choose another address with --admin-listen", "%v", err)
		}
		defer closeAdmin()
	}
	if f.proxy.AllowTestCommands {
		log.Warn("--allow-test-commands lets any client take a lock from its holder")
	}
	cmdutil.SetGCPercent()
	log.Info("proxy started", "version", env.Version, "url", scheme+address.String(), "max_connections", f.proxy.MaxConnections)
	proxy.Serve(ctx, listener)
	log.Info("proxy stopped")
	return nil
}

func serveProxyAdmin(address string, proxy *redisproxy.Server, log *slog.Logger) (stop func(), err error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: proxy.AdminHandler(), ReadTimeout: proxyAdminTimeout, WriteTimeout: proxyAdminTimeout, MaxHeaderBytes: 16 << 10}
	go func() {
		if err := server.Serve(netutil.LimitListener(listener, 64)); !errors.Is(err, http.ErrServerClosed) {
			log.Error("admin port failed", "error", err)
		}
	}()
	log.Info("serving metrics", "url", "http://"+listener.Addr().String()+"/metrics")
	return func() { _ = server.Close() }, nil
}
