package inspect

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

func newDeadlocksCommand(env *cmdutil.Env) *cobra.Command {
	request := &holdfastv1.ListDeadlocksRequest{}
	cmd := &cobra.Command{
		Use:   "deadlocks",
		Short: "List recently resolved deadlocks",
		Long: `List the deadlocks that the cluster has resolved, newest first. In a cycle, each owner
waited for the next, and the last for the first. The cluster keeps the last 1,000.
Use 'holdfast inversions' to find the deadlocks that have not happened yet.`,
		Example: `  holdfast deadlocks
  holdfast deadlocks --limit 1 --output json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if request.GetPageSize() == 0 || request.GetPageSize() > cmdutil.PageSize {
				return exit.Usagef("for example --limit 100", "--limit must be between 1 and %d", cmdutil.PageSize)
			}
			request.Namespace = env.Namespace
			res, err := cmdutil.Invoke(cmd.Context(), env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.ListDeadlocksResponse, error) {
				return n.Admin().ListDeadlocks(ctx, request)
			})
			if err != nil {
				return err
			}
			return printDeadlocks(env, res)
		},
	}
	cmd.Flags().Uint32Var(&request.PageSize, "limit", 20, "maximum number of deadlocks to list")
	cmdutil.AddStaleFlag(cmd, &request.Stale)
	return cmd
}

func printDeadlocks(env *cmdutil.Env, res *holdfastv1.ListDeadlocksResponse) error {
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, res)
	}
	if len(res.GetDeadlocks()) == 0 {
		fmt.Fprintln(env.Stderr, "no deadlocks", env.InNamespace())
		return nil
	}
	t := output.NewTable(env.Stdout, "AGE", "RESOLUTION", "CYCLE")
	for _, d := range res.GetDeadlocks() {
		resolution := "reordered the queue"
		if v := d.GetVictim(); v.GetName() == redact.Name {
			resolution = "aborted another owner"
		} else if v != nil {
			resolution = "aborted " + output.OwnerName(v.GetSessionId(), output.Printable(v.GetOwner()))
		}
		t.Row(output.Duration(d.GetAge()), resolution, output.Cycle(d.GetCycle()))
	}
	return t.Flush()
}

func newInversionsCommand(env *cmdutil.Env) *cobra.Command {
	request := &holdfastv1.ListInversionsRequest{}
	var check bool
	cmd := &cobra.Command{
		Use:   "inversions",
		Short: "Show locks that are acquired in inconsistent orders",
		Long: `Show the locks that clients acquired in inconsistent orders during the last 24 hours, and
the requests that violated the ranks of the policy. An inversion can deadlock if its
steps run at the same time. Names that differ only in an ID, such as orders/1 and
orders/2, form one class. Each step shows its first occurrence.`,
		Example: `  holdfast inversions
  ./integration-tests && holdfast inversions --check`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			request.Namespace = env.Namespace
			res, err := cmdutil.Invoke(cmd.Context(), env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.ListInversionsResponse, error) {
				return n.Stats().ListInversions(ctx, request)
			})
			if err == nil {
				err = printInversions(env, res)
			}
			if err == nil && check && len(res.GetInversions())+len(res.GetViolations()) > 0 {
				return exit.With(1)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with 1 if there is an inversion or a rank violation")
	cmdutil.AddStaleFlag(cmd, &request.Stale)
	return cmd
}

func printInversions(env *cmdutil.Env, res *holdfastv1.ListInversionsResponse) error {
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, res)
	}
	if res.GetIncomplete() {
		fmt.Fprintln(env.Stderr, "the report may be incomplete, because too many lock classes or namespaces are in use")
	}
	if len(res.GetInversions())+len(res.GetViolations()) == 0 {
		fmt.Fprintln(env.Stderr, "no inversions or rank violations", env.InNamespace())
	}
	for _, inversion := range res.GetInversions() {
		var classes, last, details string
		for _, d := range inversion.GetSteps() {
			classes, last = classes+output.Printable(d.GetHeldClass())+" -> ", output.Printable(d.GetRequestedClass())
			details += formatDependency(d)
		}
		fmt.Fprintf(env.Stdout, "Inversion: %s%s\n%s", classes, last, details)
	}
	for _, d := range res.GetViolations() {
		action := "allowed"
		if d.GetRejected() {
			action = "rejected"
		}
		fmt.Fprintf(env.Stdout, "Rank violation (%s): %s (rank %d) -> %s (rank %d)\n%s", action,
			output.Printable(d.GetHeldClass()), d.GetHeldRank(), output.Printable(d.GetRequestedClass()), d.GetRequestedRank(), formatDependency(d))
	}
	return nil
}

func formatDependency(d *holdfastv1.LockDependency) string {
	line := fmt.Sprintf("  held %s, requested %s (count %d, last %s ago)",
		output.Claims([]*holdfastv1.Claim{d.GetHeld()}), output.Claims([]*holdfastv1.Claim{d.GetRequested()}),
		d.GetCount(), output.RoundDuration(max(0, time.Since(d.GetLastTime().AsTime()))))
	if who := output.JoinDetails(d.GetPrincipal(), d.GetSessionMetadata()); who != "" {
		line += " [" + output.Printable(who) + "]"
	}
	return line + "\n"
}
