// Package bench implements `holdfast bench`, the flags and output of the load generator in dev/loadgen.
package bench

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env *cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{newBenchCommand(env)}
}
