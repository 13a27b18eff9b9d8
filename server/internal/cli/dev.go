package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/devcluster"
)

// Times that `dev` allows its nodes.
const (
	devStartLimit = 30 * time.Second
	devStopLimit  = 15 * time.Second // more than a server drains
)

func newDevCommand(a *app) *cobra.Command {
	config := devcluster.Config{}
	var verbose, untilStdinEnds, temporary bool
	var origins []string
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a cluster on this machine, to try things out",
		Long: `Run a durable cluster of 1, 3 or 5 real server processes on this machine until
Ctrl-C. The same command goes on later with the same data. Node i has the client port
P+100*(i-1), the peer port one above, and the admin port two above.

Kill any node (kill -9), and the others go on; it is started again after a second.
A node taken out with 'cluster remove' stays stopped; the next start replaces it.
If dev itself is killed, so are the nodes (Linux). Everything listens on 127.0.0.1
only and there is no authentication.`,
		Example: `  holdfast dev
  holdfast dev --nodes 3 --dir /var/tmp/holdfast --client-port 7480`,
		Args: cobra.NoArgs, PreRunE: refuseTLS,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if verbose {
				config.Echo = a.stderr
			}
			if len(origins) > 0 {
				config.ServerArgs = append(config.ServerArgs, "--allow-origin", strings.Join(origins, ","))
			}
			if temporary {
				if cmd.Flags().Changed("dir") {
					return usageError("leave --dir out, or set TMPDIR", "--temporary has a directory of its own")
				}
				dir, err := os.MkdirTemp("", "holdfast-testing-")
				if err != nil {
					return failure(exitFailed, "set TMPDIR", "%v", err)
				}
				defer func() { _ = os.RemoveAll(dir) }() // the system will, some day
				config.Dir = dir
			}
			ctx, stop := context.WithCancel(cmd.Context())
			defer stop()
			if untilStdinEnds {
				go func() {
					_, _ = io.Copy(io.Discard, a.stdin) // however it ends
					stop()
				}()
			}
			return a.dev(ctx, config, temporary)
		},
	}
	cmd.Flags().IntVar(&config.Nodes, "nodes", 1, "number of nodes: 1, 3 or 5")
	cmd.Flags().StringVar(&config.Dir, "dir", "holdfast-data", "directory for the data and the logs of the nodes")
	cmd.Flags().IntVar(&config.ClientPort, "client-port", 7480, "client port of the first node; 0 for any that are free")
	cmd.Flags().BoolVar(&untilStdinEnds, "until-stdin-ends", false,
		"stop when stdin ends too: for tests, whose servers then end with them, whatever happens to them")
	cmd.Flags().BoolVar(&temporary, "temporary", false, "keep the data in a new directory below $TMPDIR, and remove it at the end")
	cmd.Flags().StringSliceVar(&origins, "allow-origin", nil,
		"origins of web pages that may call the nodes, like http://localhost:3000; * for all (default: none)")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show what the nodes log")
	return cmd
}

func (a *app) dev(ctx context.Context, config devcluster.Config, temporary bool) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	config.Binary = exe
	cluster, err := devcluster.New(config)
	if err != nil {
		return usageError("holdfast dev --help", "%v", err)
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // the nodes are stopped even if nobody reads of it
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		<-signals
		stop()
	}()

	starting, cancel := context.WithTimeout(ctx, devStartLimit)
	defer cancel()
	if err := cluster.Start(starting); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return failure(exitFailed, "choose other ports with --client-port, or another directory", "%v", err)
	}
	if a.format == outputJSON {
		a.tellNodes(cluster)
	} else {
		a.sayWhatToTry(cluster, config, temporary)
	}
	err = cluster.Supervise(ctx, func(format string, args ...any) { fmt.Fprintf(a.stderr, format+"\n", args...) })

	fmt.Fprintln(a.stderr, "stopping; press Ctrl-C again to kill")
	ending, kill := context.WithTimeout(context.Background(), devStopLimit)
	defer kill()
	go func() {
		<-signals
		kill()
	}()
	cluster.Stop(ending)
	if err != nil {
		return failure(exitFailed, "", "%v", err)
	}
	return nil
}

// tellNodes prints a line for programs that start a cluster.
func (a *app) tellNodes(cluster *devcluster.Cluster) {
	type node struct {
		Node        string `json:"node"`
		PID         int    `json:"pid"`
		ClientURL   string `json:"clientUrl"`
		PeerAddress string `json:"peerAddress"`
		AdminURL    string `json:"adminUrl"`
	}
	var nodes []node
	for _, n := range cluster.Nodes {
		nodes = append(nodes, node{n.Name, n.PID(), n.ClientURL, n.PeerAddr, n.AdminURL})
	}
	_ = json.NewEncoder(a.stdout).Encode(map[string]any{"nodes": nodes}) // a.stdout remembers what fails
}

// sayWhatToTry goes to stdout: it is what the command is run for.
func (a *app) sayWhatToTry(cluster *devcluster.Cluster, config devcluster.Config, temporary bool) {
	var b strings.Builder
	first := cluster.Nodes[0]
	fmt.Fprintf(&b, "Holdfast runs: %d node(s), data and logs in %s\n\n", len(cluster.Nodes), config.Dir)
	t := newTable(&b, "NODE", "PID", "CLIENTS", "PEERS", "ADMIN")
	for _, n := range cluster.Nodes {
		t.row(n.Name, itoa(n.PID()), n.ClientURL, n.PeerAddr, n.AdminURL)
	}
	_ = t.flush() // into memory
	fmt.Fprintf(&b, `
Try in another terminal:
  export HOLDFAST_ENDPOINTS=%[1]s
  curl -s -H 'content-type: application/json' -d '{"name":"orders/42","wait":"5s"}' \
    %[2]s/holdfast.v1.LockService/Acquire
  %[3]s lock nightly-report -- sh -c 'echo token $HOLDFAST_TOKEN; sleep 5'
  %[3]s ls
  %[3]s watch
  curl -s %[4]s/metrics
`, strings.Join(cluster.Endpoints(), ","), first.ClientURL, os.Args[0], first.AdminURL)
	if len(cluster.Nodes) > 1 {
		fmt.Fprintf(&b, "  kill -9 %d        # the others go on; it comes back after a second\n", first.PID())
	}
	then := "the same command goes on with the same data"
	if temporary {
		then = "its data is removed then"
	}
	fmt.Fprintf(&b, "\nCtrl-C stops it; %s.\n", then)
	fmt.Fprint(a.stdout, b.String())
}
