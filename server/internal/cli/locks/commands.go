// Package locks implements the commands that take and release locks: lock, acquire, renew, release and escape.
//
// `lock` holds a session through the Go SDK while a watchdog supervises its command. The others make
// individual RPCs. A new lock option is a field of acquireFlags, which `lock` and `acquire` share.
package locks

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env *cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newLockCommand(env),
		newAcquireCommand(env),
		newRenewCommand(env),
		newReleaseCommand(env),
		newEscapeCommand(env),
	}
}
