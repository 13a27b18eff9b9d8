package node

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/dev/controls"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// controlsVariable holds the secret of the test controls. Unlike a flag, it is not visible to other users, and an
// older executable ignores it.
const controlsVariable = "HOLDFAST_DEV_CONTROLS"

// enableControls makes `dev` run a node with the test controls if controlsVariable is set.
func enableControls(group *devcluster.GroupConfig, temporary bool) error {
	if os.Getenv(controlsVariable) == "" {
		return nil
	}
	if !temporary || group.Nodes != 1 || group.Clusters != 1 || group.Secure {
		return exit.Usagef("unset "+controlsVariable, "the test controls require --temporary and a single node without --secure")
	}
	group.Command = []string{"dev", "controlled-node"}
	return nil
}

// newControlledNodeCommand returns the only command that attaches the test controls to a node.
func newControlledNodeCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:    "controlled-node",
		Short:  "Run the node of a test server",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			settings, node, err := configureNode(cmd, env)
			if err != nil {
				return err
			}
			if err := controls.Install(&node, os.Getenv(controlsVariable)); err != nil {
				return exit.Usagef("see "+controlsVariable+" in holdfast dev --help", "%v", err)
			}
			return runServer(cmd.Context(), node, settings.ShutdownWait, settings.Drain)
		},
	}
	config.AddFlags(cmd.Flags())
	return cmd
}
