// Command holdfast-chaos breaks real clusters on purpose and judges what their clients were told. See
// server/test/chaos/DESIGN.md.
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
	root := &cobra.Command{Use: "holdfast-chaos", Short: "Break real clusters on purpose", SilenceUsage: true}
	root.AddCommand(runCommand(), clientCommand())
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
		Short: "Run clusters under faults, and judge their histories",
		Long: "Run one cluster after the other under the faults that are named, each for some time, and judge what\n" +
			"its clients were told. The faults:\n\n  " + strings.Join(chaos.Names(), "\n  "),
		RunE: func(cmd *cobra.Command, _ []string) error {
			self, err := os.Executable()
			if err != nil {
				return err
			}
			config.Self = self
			if config.Binary == "" {
				config.Binary = filepath.Join(filepath.Dir(self), "holdfast")
			}
			if config.Seed == 0 {
				config.Seed = uint64(time.Now().UnixNano())
			}
			config.Length = time.Duration(minutes * float64(time.Minute))
			return chaos.Run(cmd.Context(), config)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&config.Faults, "faults", "all", "names with commas between them, or all")
	flags.Float64Var(&minutes, "minutes", 3, "how long to begin new clusters")
	flags.DurationVar(&config.Round, "round", 40*time.Second, "how long each cluster is tormented")
	flags.DurationVar(&config.Hold, "hold", 3*time.Second, "how long a fault lasts at most")
	flags.DurationVar(&config.Calm, "calm", 600*time.Millisecond, "how long a cluster is left alone between two faults at most")
	flags.IntVar(&config.Times, "times", 0, "end early when each fault was injected so often, and each failpoint reached; 0: never")
	flags.IntVar(&config.Nodes, "nodes", 0, "3 or 5; 0 takes turns")
	flags.Uint64Var(&config.Seed, "seed", 0, "of the choices that the run makes; 0 takes one from the clock")
	flags.StringVar(&config.Binary, "server", "", "the holdfast executable (default: beside this one)")
	flags.BoolVar(&config.Failpoints, "failpoints", false, "the server was built with the tag failpoints")
	flags.StringVar(&config.Dir, "dir", "", "for data and logs (default: one that is removed if all is well)")
	flags.StringVar(&config.Pictures, "pictures", "", "directory for pictures of what Porcupine refuses")
	return cmd
}

// clientCommand is what a run starts for itself.
func clientCommand() *cobra.Command {
	config := chaos.ClientConfig{}
	cmd := &cobra.Command{
		Use:    "client",
		Short:  "Be one of the clients of a run",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(config.Endpoints) == 0 {
				return fmt.Errorf("a run starts its clients itself")
			}
			return chaos.RunClient(context.WithoutCancel(cmd.Context()), config, os.Stdin, os.Stdout)
		},
	}
	cmd.Flags().StringVar(&config.Name, "name", "", "")
	cmd.Flags().StringSliceVar(&config.Endpoints, "endpoints", nil, "")
	cmd.Flags().StringVar(&config.Register, "register", "", "")
	return cmd
}
