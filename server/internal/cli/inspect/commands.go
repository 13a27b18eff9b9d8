// Package inspect implements the read-only commands that show locks, groups, waits, sessions, events, history
// and statistics.
package inspect

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env *cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newListCommand(env),
		newGetCommand(env),
		newGroupCommand(env),
		newWaitsCommand(env),
		newExplainCommand(env),
		newWatchCommand(env),
		newDeadlocksCommand(env),
		newInversionsCommand(env),
		newSessionsCommand(env),
		newHistoryCommand(env),
		newStatsCommand(env),
		newTopCommand(env),
	}
}
