package node

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/console"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/dev/demo"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy"
)

const (
	devStartTimeout = 30 * time.Second
	devStopTimeout  = 15 * time.Second // longer than the server's default --drain
)

// devExtras holds the flags that do not configure the nodes.
type devExtras struct{ temporary, demo, redis bool }

func newDevCommand(env *cmdutil.Env) *cobra.Command {
	config := devcluster.GroupConfig{}
	var verbose, untilStdinEnds bool
	var extras devExtras
	var origins []string
	var configFile string
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster for development",
		Long: `Run a local cluster of 1, 3 or 5 server processes until interrupted. Data is kept in
--dir and reused on the next run. The nodes listen on 127.0.0.1.
Node i uses client port P+100*(i-1), where P is --client-port, and the next two ports
for peer and admin traffic.

By default there is no TLS or authentication. --secure enables both, and writes the CA
certificate to DIR/ca.pem and an admin token to DIR/admin.token. To issue client
certificates, use 'holdfast cert client --ca-dir DIR/ca'.

The web console is at /ui/ on each client port. --demo gives it something to show: a
simulated online shop with contention, a slow holder, timeouts, expiries and deadlocks.

--redis adds a proxy for Redis lock clients; see 'holdfast redis-proxy'. With --secure,
its password is a token.

--clusters runs several clusters, named c1, c2 and so on, to try 'holdfast namespace'.
c1 is the directory. Each cluster's ports are 10 above those of the previous one.

A node that exits is restarted after one second, so you can test failover with kill -9.
A node removed with 'cluster remove' stays stopped and is replaced on the next run.
On Linux, killing this command also kills the nodes.

The SDKs' test servers set HOLDFAST_DEV_CONTROLS to a secret, with which they can hold a
lock, cut a client off and advance time. That requires --temporary and a single node.`,
		Example: `  holdfast dev
  holdfast dev --demo
  holdfast dev --redis
  holdfast dev --nodes 3 --dir /var/tmp/holdfast --client-port 7480
  holdfast dev --clusters 2
  holdfast dev --secure --dir secure-data`,
		Args: cobra.NoArgs, PreRunE: rejectTLSFlags,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if verbose {
				config.Echo = env.Stderr
			}
			// An empty --config keeps the nodes from using the HOLDFAST_CONFIG of a real node.
			config.ServerArgs = []string{"--config=" + configFile}
			if len(origins) > 0 {
				config.ServerArgs = append(config.ServerArgs, "--allow-origin", strings.Join(origins, ","))
			}
			if err := enableControls(&config, extras.temporary); err != nil {
				return err
			}
			if extras.temporary {
				if cmd.Flags().Changed("dir") {
					return exit.Usagef("omit --dir, and set TMPDIR to choose the location", "--temporary cannot be combined with --dir")
				}
				dir, err := os.MkdirTemp("", "holdfast-testing-")
				if err != nil {
					return exit.Errorf(exit.Failed, "set TMPDIR to a writable directory", "%v", err)
				}
				defer func() { _ = os.RemoveAll(dir) }()
				config.Dir = dir
			}
			ctx, stop := context.WithCancel(cmd.Context())
			defer stop()
			if untilStdinEnds {
				go func() {
					_, _ = io.Copy(io.Discard, env.Stdin) // treat a read error like EOF
					stop()
				}()
			}
			return runDev(ctx, env, config, extras)
		},
	}
	cmd.Flags().IntVar(&config.Nodes, "nodes", 1, "number of nodes: 1, 3 or 5")
	cmd.Flags().IntVar(&config.Clusters, "clusters", 1, "number of clusters, from 1 to 10, each with --nodes nodes")
	cmd.Flags().StringVar(&config.Dir, "dir", "holdfast-data", "directory for node data and logs")
	cmd.Flags().IntVar(&config.ClientPort, "client-port", 7480, "client port of the first node (0 picks free ports)")
	cmd.Flags().BoolVar(&extras.demo, "demo", false, "run a small sample workload")
	cmd.Flags().BoolVar(&extras.redis, "redis", false, "also run a proxy for Redis lock clients, on port P+3")
	cmd.Flags().BoolVar(&config.Secure, "secure", false, "enable TLS and authentication, with credentials generated in --dir")
	cmd.Flags().StringVar(&configFile, "config", "", "configuration `file` for all nodes; it must not set addresses, TLS or bootstrapping")
	cmd.Flags().BoolVar(&untilStdinEnds, "until-stdin-ends", false,
		"stop when stdin is closed, so that the cluster cannot outlive a parent test process")
	cmd.Flags().BoolVar(&extras.temporary, "temporary", false, "store data in a new directory under $TMPDIR and delete it on exit")
	cmd.Flags().StringSliceVar(&origins, "allow-origin", nil,
		"allowed CORS origins, such as http://localhost:3000, or * for any (default: none)")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "copy node logs to stderr")
	cmd.AddCommand(newControlledNodeCommand(env))
	return cmd
}

func runDev(ctx context.Context, env *cmdutil.Env, config devcluster.GroupConfig, extras devExtras) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	config.Binary = exe
	group, err := devcluster.NewGroup(config)
	if err != nil {
		return exit.Usagef("holdfast dev --help", "%v", err)
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // respect nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)
	// Survive a closed stdout or stderr, so that the nodes are still shut down gracefully.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		<-signals
		stop()
	}()

	var redis net.Listener
	if extras.redis {
		if redis, err = listenForRedis(config.ClientPort); err != nil {
			return nodeError(err, "choose other ports with --client-port")
		}
		defer redis.Close()
	}
	startCtx, cancel := context.WithTimeout(ctx, devStartTimeout)
	defer cancel()
	if err := group.Start(startCtx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return nodeError(err, "choose other ports with --client-port, or another directory")
	}
	redisURL := ""
	if redis != nil {
		redisURL = "redis://" + redis.Addr().String()
		go redisproxy.New(redisproxy.Config{
			Cluster: anonymousOptions(group[0]), Namespace: env.Namespace, Timeout: redisproxy.DefaultTimeout, Version: env.Version,
			MaxExtension: redisproxy.DefaultMaxExtension, MaxConnections: redisproxy.DefaultMaxConnections,
			Logger: slog.New(slog.NewTextHandler(env.Stderr, nil)),
		}).Serve(ctx, redis)
	}
	if env.Format == output.JSON {
		printNodesJSON(env, group, redisURL)
	} else {
		printDevBanner(env, group, config.Dir, redisURL, extras.temporary)
	}
	stopDemo := func() {}
	if extras.demo {
		stopDemo = startDemo(ctx, env, group[0])
	}
	err = group.Supervise(ctx, func(format string, args ...any) { fmt.Fprintf(env.Stderr, format+"\n", args...) })

	fmt.Fprintln(env.Stderr, "stopping; press Ctrl-C again to kill")
	stopCtx, kill := context.WithTimeout(context.Background(), devStopTimeout)
	defer kill()
	go func() {
		<-signals
		kill()
	}()
	stopDemo()
	group.Stop(stopCtx)
	if err != nil {
		return nodeError(err, "")
	}
	return nil
}

// nodeError reports the failure of a node, which includes the last lines of its log.
func nodeError(err error, hint string) error {
	return &exit.Error{Code: exit.Failed, Message: err.Error(), Hint: hint, Multiline: true}
}

// listenForRedis listens on the port after those of the first node, or on a free one if clientPort is 0.
func listenForRedis(clientPort int) (net.Listener, error) {
	address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	if clientPort != 0 {
		address.Port = clientPort + 3
	}
	return net.Listen("tcp", address.String())
}

// anonymousOptions overrides the environment, whose credentials may be meant for another cluster.
func anonymousOptions(cluster *devcluster.Cluster) []holdfast.Option {
	c := cmp.Or(cluster.Credentials, &devcluster.Credentials{})
	return []holdfast.Option{
		holdfast.Endpoints(cluster.Endpoints()...), holdfast.WithTLSFiles(c.CAFile, "", ""), holdfast.WithAuthTokenSource(nil),
	}
}

// startDemo runs the sample workload. The function that it returns stops it and closes its sessions.
func startDemo(ctx context.Context, env *cmdutil.Env, cluster *devcluster.Cluster) (stop func()) {
	options := anonymousOptions(cluster)
	if c := cluster.Credentials; c != nil {
		options = append(options, holdfast.WithAuthTokenFile(c.AdminTokenFile))
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := demo.Run(ctx, options...); err != nil {
			fmt.Fprintf(env.Stderr, "cannot run the demo: %v\n", err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// consoleURL returns the URL of the web console, or "" if the nodes' configuration disables it.
func consoleURL(cluster *devcluster.Cluster) string {
	url, client := cluster.Nodes[0].ClientURL+console.Path, cluster.AdminClient()
	client.Timeout = devStartTimeout
	resp, err := client.Head(url) //nolint:noctx // the client has a timeout
	if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
		return ""
	}
	return url
}

// printNodesJSON prints the nodes' PIDs and addresses as one line of JSON.
func printNodesJSON(env *cmdutil.Env, group devcluster.Group, redisURL string) {
	type node struct {
		Node        string `json:"node"`
		PID         int    `json:"pid"`
		ClientURL   string `json:"clientUrl"`
		PeerAddress string `json:"peerAddress"`
		AdminURL    string `json:"adminUrl"`
	}
	var nodes []node
	for _, n := range group.Nodes() {
		nodes = append(nodes, node{n.Name, n.PID(), n.ClientURL, n.PeerAddr, n.AdminURL})
	}
	out := map[string]any{"nodes": nodes}
	if len(group) > 1 {
		endpoints := map[string][]string{}
		for _, c := range group {
			endpoints[c.Name] = c.Endpoints()
		}
		out["clusters"] = endpoints
	}
	if url := consoleURL(group[0]); url != "" {
		out["consoleUrl"] = url
	}
	if redisURL != "" {
		out["redisUrl"] = redisURL
	}
	if c := group[0].Credentials; c != nil {
		out["caFile"], out["caDir"], out["adminTokenFile"] = c.CAFile, c.CADir, c.AdminTokenFile
	}
	_ = env.PrintJSON(out) // the root command reports write errors
}

// printDevBanner prints the node table and some commands to try. The SDKs' testing helpers parse
// the first three columns of the table.
func printDevBanner(env *cmdutil.Env, group devcluster.Group, dir, redisURL string, temporary bool) {
	var b strings.Builder
	cluster, first := group[0], group[0].Nodes[0]
	size := fmt.Sprintf("%d node(s)", len(cluster.Nodes))
	if len(group) > 1 {
		size = fmt.Sprintf("%d clusters of %s", len(group), size)
	}
	fmt.Fprintf(&b, "Holdfast is running: %s, data and logs in %s\n\n", size, dir)
	t := output.NewTable(&b, "NODE", "PID", "CLIENT URL", "PEER ADDRESS", "ADMIN URL")
	for _, n := range group.Nodes() {
		t.Row(n.Name, strconv.Itoa(n.PID()), n.ClientURL, n.PeerAddr, n.AdminURL)
	}
	_ = t.Flush() // writing to a strings.Builder cannot fail
	if url, missing := consoleURL(cluster), console.Missing(); url != "" && missing != "" {
		fmt.Fprintf(&b, "\n%s\n", missing)
	} else if url != "" {
		fmt.Fprintf(&b, "\nWeb console: %s\n", url)
		if c := cluster.Credentials; c != nil {
			fmt.Fprintf(&b, "Have your browser trust %s, and sign in with the token in %s\n", c.CAFile, c.AdminTokenFile)
		}
	}
	if redisURL != "" {
		fmt.Fprintf(&b, "\nRedis proxy, for locks only: %s\n", redisURL)
		if c := cluster.Credentials; c != nil {
			fmt.Fprintf(&b, "Its password is a token, such as the one in %s\n", c.AdminTokenFile)
		}
	}
	exports, curl := "", "curl -s"
	if c := cluster.Credentials; c != nil {
		exports = fmt.Sprintf("\n  export HOLDFAST_CACERT=%s\n  export HOLDFAST_AUTH_TOKEN_FILE=%s",
			output.ShellQuote(c.CAFile), output.ShellQuote(c.AdminTokenFile))
		curl += ` --cacert "$HOLDFAST_CACERT" --oauth2-bearer "$(cat "$HOLDFAST_AUTH_TOKEN_FILE")" \` + "\n   "
	}
	fmt.Fprintf(&b, `
Try in another terminal:
  export HOLDFAST_ENDPOINTS=%[1]s%[5]s
  %[6]s -H 'content-type: application/json' -d '{"name":"orders/42","wait":"5s"}' \
    %[2]s/holdfast.v1.LockService/Acquire
  %[3]s lock nightly-report -- sh -c 'echo token $HOLDFAST_TOKEN; sleep 5'
  %[3]s ls
  %[3]s watch
  %[6]s %[4]s/metrics
`, strings.Join(cluster.Endpoints(), ","), first.ClientURL, os.Args[0], first.AdminURL, exports, curl)
	if len(group) > 1 {
		fmt.Fprintf(&b, `  %[1]s namespace create billing --cluster c2
  %[1]s lock -n billing invoices -- sh -c 'echo token $HOLDFAST_TOKEN'
  %[1]s namespace move billing --to c1
  %[1]s namespace list
`, os.Args[0])
	}
	if len(cluster.Nodes) > 1 {
		fmt.Fprintf(&b, "  kill -9 %d        # test failover; the node restarts after one second\n", first.PID())
	}
	dataNote := "Data is kept for the next run"
	if temporary {
		dataNote = "Data is deleted on exit"
	}
	fmt.Fprintf(&b, "\nPress Ctrl-C to stop. %s.\n", dataNote)
	fmt.Fprint(env.Stdout, b.String())
}
