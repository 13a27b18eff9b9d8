package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func newClearCommand(a *app) *cobra.Command {
	var lockDelays bool
	cmd := &cobra.Command{
		Use:   "clear NAME",
		Short: "End a minimum hold early",
		Long: `Clear the minimum holds that ended grants have left on NAME and below it, so that a job
can run again. Current holders are not affected. Clearing a minimum hold also ends a
shorter lock delay of the same grant, so make sure that its holder has stopped.`,
		Example: `  holdfast clear cron/report`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := cancelOnInterrupt(cmd.Context())
			defer stop()
			return a.clearTombstones(ctx, args[0], lockDelays)
		},
	}
	cmd.Flags().BoolVar(&lockDelays, "lock-delays", false, "also clear lock delays, although their holders may still be running")
	return cmd
}

func (a *app) clearTombstones(ctx context.Context, name string, lockDelays bool) error {
	res, err := a.getLock(ctx, name)
	if err != nil {
		return err
	}
	tombstones, cleared := res.GetLock().GetTombstones(), 0
	for _, ts := range tombstones {
		if !ts.GetMinHold() && !lockDelays {
			continue
		}
		_, err := invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.ClearTombstoneResponse, error) {
			return n.admin().ClearTombstone(ctx, &holdfastv1.ClearTombstoneRequest{GrantId: ts.GetGrantId(), Name: name, Namespace: a.namespace})
		})
		if err != nil && errorDetail(err).GetField() != "grant_id" { // that error means that it is already gone
			return err
		}
		cleared++
		_ = a.printResult(ts, "cleared grant=%d remaining=%s", ts.GetGrantId(), formatDuration(ts.GetExpiresIn())) // run reports write errors
	}
	if len(tombstones) == pageSize {
		return exitErrorf(exitFailed, "run the command again, or for a longer name", "only the first %d entries were examined", pageSize)
	}
	if cleared == 0 {
		fmt.Fprintln(a.stderr, "nothing to clear on", printable(name), a.inNamespace())
	}
	return nil
}
