// Package node implements the commands that run nodes and proxies or read their local files: server, dev,
// redis-proxy, config and debug.
package node

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env *cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newServerCommand(env),
		newDevCommand(env),
		newRedisProxyCommand(env),
		newConfigCommand(env),
		newDebugCommand(env),
	}
}
