// Package cluster implements the commands that manage clusters: their members and recovery (cluster), their
// standbys (standby), and the placement of namespaces in them (namespace).
package cluster

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env *cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newClusterCommand(env),
		newStandbyCommand(env),
		newNamespaceCommand(env),
	}
}
