// Command holdfast-chaos injects faults into local Holdfast clusters and verifies the client
// histories. See server/test/chaos/DESIGN.md.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/test/chaos"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := &cobra.Command{Use: "holdfast-chaos", Short: "Fault-injection tests for Holdfast clusters", SilenceUsage: true}
	root.AddCommand(runCommand(), drillCommand(), clientCommand())
	if err := root.ExecuteContext(ctx); err != nil {
		stop()
		os.Exit(1) //nolint:gocritic // stop has been called
	}
}

func runCommand() *cobra.Command {
	config := chaos.Config{Out: os.Stdout}
	var minutes float64
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Inject faults into local clusters and verify their histories",
		Long: "Run a series of rounds. Each round starts a cluster, injects faults under client load,\n" +
			"and verifies the recorded history.\n\nAvailable faults:\n\n  " + strings.Join(chaos.FaultNames(), "\n  "),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := setDefaults(&config); err != nil {
				return err
			}
			config.Duration = time.Duration(minutes * float64(time.Minute))
			return chaos.Run(cmd.Context(), config)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&config.Faults, "faults", "all", "comma-separated fault names, or all")
	flags.Float64Var(&minutes, "minutes", 3, "run time in minutes, extended until each fault has been injected")
	flags.DurationVar(&config.RoundDuration, "round", 40*time.Second, "time for which faults are injected into each cluster")
	flags.DurationVar(&config.FaultDuration, "fault-duration", 3*time.Second, "maximum time before a fault is reverted")
	flags.DurationVar(&config.FaultInterval, "fault-interval", 600*time.Millisecond, "maximum time between recovery and the next fault")
	flags.IntVar(&config.Times, "times", 0, "stop after this many injections of each fault and failpoint (default: no limit)")
	flags.IntVar(&config.Nodes, "nodes", 0, "cluster size, 3 or 5 (default: both)")
	flags.IntVar(&config.Crowd, "crowd", 500, "number of clients that the overload fault starts")
	flags.Uint64Var(&config.Seed, "seed", 0, "seed for the fault schedule (default: current time)")
	flags.StringVar(&config.Binary, "server", "", "path of the holdfast binary (default: next to this binary)")
	flags.BoolVar(&config.Insecure, "insecure", false, "run without TLS, authentication, audit and encryption")
	flags.BoolVar(&config.Failpoints, "failpoints", false, "enable kill-at-failpoint; requires a server built with -tags failpoints")
	flags.StringVar(&config.Dir, "dir", "", "directory for data and logs (default: temporary, removed on success)")
	flags.StringVar(&config.VisualizationDir, "visualization-dir", "", "directory for Porcupine visualizations of non-linearizable histories")
	return cmd
}

func setDefaults(config *chaos.Config) (err error) {
	config.ClientBinary, err = os.Executable()
	if config.Binary == "" {
		config.Binary = filepath.Join(filepath.Dir(config.ClientBinary), "holdfast")
	}
	if config.Seed == 0 {
		config.Seed = uint64(time.Now().UnixNano())
	}
	return err
}

func drillCommand() *cobra.Command {
	config := chaos.DrillConfig{Config: chaos.Config{Out: os.Stdout}}
	cmd := &cobra.Command{
		Use:   "drill",
		Short: "Rehearse the recovery runbooks on local clusters under load",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if config.Locks < 0 {
				return fmt.Errorf("--locks is %d, but must be at least 0", config.Locks)
			}
			if err := setDefaults(&config.Config); err != nil {
				return err
			}
			config.FailpointBinary = config.Binary + "-failpoints"
			return chaos.Drill(cmd.Context(), config)
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&config.Locks, "locks", 0, "measure the recovery targets with this many held locks; requires an idle machine")
	flags.DurationVar(&config.LockTTL, "lock-ttl", 30*time.Second, "session TTL of --locks; above 30s, a recovery turns them into tombstones")
	flags.DurationVar(&config.Window, "window", 8*time.Second, "length of each throughput and latency measurement with --locks")
	flags.StringVar(&config.Binary, "server", "",
		"path of the holdfast binary (default: next to this binary); PATH-failpoints must be a build with failpoints")
	flags.StringVar(&config.Dir, "dir", "", "existing directory for data and logs, which are removed on success (default: $TMPDIR)")
	return cmd
}

// clientCommand returns the hidden command that the harness uses to start client processes.
func clientCommand() *cobra.Command {
	config := chaos.ClientConfig{}
	cmd := &cobra.Command{
		Use:    "client",
		Short:  "Run a client process (internal)",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(config.Endpoints) == 0 {
				return fmt.Errorf("this command is internal; use holdfast-chaos run")
			}
			return chaos.RunClient(context.WithoutCancel(cmd.Context()), config, os.Stdin, os.Stdout)
		},
	}
	cmd.Flags().StringVar(&config.Name, "name", "", "")
	cmd.Flags().StringSliceVar(&config.Endpoints, "endpoints", nil, "")
	cmd.Flags().StringVar(&config.RegisterURL, "register", "", "")
	cmd.Flags().IntVar(&config.Crowd, "crowd", 0, "")
	return cmd
}
