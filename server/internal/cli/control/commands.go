// Package control implements the commands with which an operator intervenes in other clients' locks:
// revoke, request-release, freeze, thaw, freezes and clear.
package control

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env *cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newRevokeCommand(env),
		newRequestReleaseCommand(env),
		newFreezeCommand(env),
		newThawCommand(env),
		newFreezesCommand(env),
		newClearCommand(env),
	}
}
