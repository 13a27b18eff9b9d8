package control

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

func newClearCommand(env *cmdutil.Env) *cobra.Command {
	var lockDelays bool
	cmd := &cobra.Command{
		Use:   "clear NAME",
		Short: "End a minimum hold early",
		Long: `Clear the minimum holds that ended grants have left on NAME and below it, so that a job
can run again. Current holders are not affected. Clearing a minimum hold also ends a
shorter lock delay of the same grant, so make sure that its holder has stopped.`,
		Example: `  holdfast clear cron/report`,
		Args:    cobra.ExactArgs(1),
		RunE: cmdutil.Interruptible(func(ctx context.Context, _ *cobra.Command, args []string) error {
			return clearTombstones(ctx, env, args[0], lockDelays)
		}),
	}
	cmd.Flags().BoolVar(&lockDelays, "lock-delays", false, "also clear lock delays, although their holders may still be running")
	return cmd
}

func clearTombstones(ctx context.Context, env *cmdutil.Env, name string, lockDelays bool) error {
	res, err := getLock(ctx, env, name)
	if err != nil {
		return err
	}
	tombstones, cleared := res.GetLock().GetTombstones(), 0
	for _, ts := range tombstones {
		if !ts.GetMinHold() && !lockDelays {
			continue
		}
		_, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).ClearTombstone,
			&holdfastv1.ClearTombstoneRequest{GrantId: ts.GetGrantId(), Name: name, Namespace: env.Namespace})
		if err != nil && apierror.Detail(err).GetField() != "grant_id" { // that error means that it is already gone
			return err
		}
		cleared++
		_ = env.PrintResult(ts, "cleared grant=%d remaining=%s", ts.GetGrantId(), output.Duration(ts.GetExpiresIn())) // the root command reports write errors
	}
	if len(tombstones) == cmdutil.PageSize {
		return exit.Errorf(exit.Failed, "run the command again, or for a longer name", "only the first %d entries were examined", cmdutil.PageSize)
	}
	if cleared == 0 {
		fmt.Fprintln(env.Stderr, "nothing to clear on", output.Printable(name), env.InNamespace())
	}
	return nil
}
