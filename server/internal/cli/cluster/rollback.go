package cluster

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

func newClearRollbackCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "clear-rollback", Short: "Stop reporting that a node's data was reverted", Args: cobra.NoArgs,
		Long: `A node that finds that data was reverted to an older copy reports this in the status, the
doctor and its metrics until you run this command. It clears the findings of all members,
and changes nothing else: a node that has yet to catch up still does not vote. Exits with 1
if a member did not respond.`,
		Example: `  holdfast cluster clear-rollback`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := cmdutil.Invoke(cmd.Context(), env, false, (*cmdutil.Node).ClearRollback, &holdfastv1.ClearRollbackRequest{})
			if err != nil {
				return err
			}
			if err := env.PrintResult(res, "findings cleared: %d", res.GetCleared()); err != nil {
				return err
			}
			if failed := res.GetFailedNodeIds(); len(failed) > 0 {
				return exit.Errorf(exit.Failed, "run this command again when they are reachable", "not confirmed by %s", strings.Join(failed, ", "))
			}
			return nil
		},
	}
}

func printRollbacks(w io.Writer, res *holdfastv1.GetStatusResponse) {
	for _, m := range res.GetMembers() {
		for _, f := range m.GetHealth().GetRollbacks() {
			fmt.Fprintf(w, "rollback: found by %s at %s (%s): %s\n", m.GetNodeId(), f.GetTime().AsTime().Format(time.RFC3339), f.GetSource(), f.GetDetail())
		}
	}
}
