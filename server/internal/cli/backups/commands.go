// Package backups implements `holdfast backup`, which saves, checks and restores backups.
package backups

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env *cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{newBackupCommand(env)}
}
