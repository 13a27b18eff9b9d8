package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

func newDeadlocksCommand(a *app) *cobra.Command {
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
			if request.GetPageSize() == 0 || request.GetPageSize() > pageSize {
				return usageError("for example --limit 100", "--limit must be between 1 and %d", pageSize)
			}
			request.Namespace = a.namespace
			res, err := invoke(cmd.Context(), a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.ListDeadlocksResponse, error) {
				return n.admin().ListDeadlocks(ctx, request)
			})
			if err != nil {
				return err
			}
			return a.printDeadlocks(res)
		},
	}
	cmd.Flags().Uint32Var(&request.PageSize, "limit", 20, "maximum number of deadlocks to list")
	addStaleFlag(cmd, &request.Stale)
	return cmd
}

func (a *app) printDeadlocks(res *holdfastv1.ListDeadlocksResponse) error {
	if a.format == outputJSON {
		return printJSON(a.stdout, res)
	}
	if len(res.GetDeadlocks()) == 0 {
		fmt.Fprintln(a.stderr, "no deadlocks", a.inNamespace())
		return nil
	}
	t := newTable(a.stdout, "AGE", "RESOLUTION", "CYCLE")
	for _, d := range res.GetDeadlocks() {
		resolution := "reordered the queue"
		if v := d.GetVictim(); v.GetName() == redact.Name {
			resolution = "aborted another owner"
		} else if v != nil {
			resolution = "aborted " + ownerName(v.GetSessionId(), printable(v.GetOwner()))
		}
		t.row(formatDuration(d.GetAge()), resolution, formatCycle(d.GetCycle()))
	}
	return t.flush()
}

func newInversionsCommand(a *app) *cobra.Command {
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
			request.Namespace = a.namespace
			res, err := invoke(cmd.Context(), a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.ListInversionsResponse, error) {
				return n.stats().ListInversions(ctx, request)
			})
			if err == nil {
				err = a.printInversions(res)
			}
			if err == nil && check && len(res.GetInversions())+len(res.GetViolations()) > 0 {
				return exitWith(1)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with 1 if there is an inversion or a rank violation")
	addStaleFlag(cmd, &request.Stale)
	return cmd
}

func (a *app) printInversions(res *holdfastv1.ListInversionsResponse) error {
	if a.format == outputJSON {
		return printJSON(a.stdout, res)
	}
	if res.GetIncomplete() {
		fmt.Fprintln(a.stderr, "the report may be incomplete, because too many lock classes or namespaces are in use")
	}
	if len(res.GetInversions())+len(res.GetViolations()) == 0 {
		fmt.Fprintln(a.stderr, "no inversions or rank violations", a.inNamespace())
	}
	for _, inversion := range res.GetInversions() {
		var classes, last, details string
		for _, d := range inversion.GetSteps() {
			classes, last = classes+printable(d.GetHeldClass())+" -> ", printable(d.GetRequestedClass())
			details += formatDependency(d)
		}
		fmt.Fprintf(a.stdout, "Inversion: %s%s\n%s", classes, last, details)
	}
	for _, d := range res.GetViolations() {
		action := "allowed"
		if d.GetRejected() {
			action = "rejected"
		}
		fmt.Fprintf(a.stdout, "Rank violation (%s): %s (rank %d) -> %s (rank %d)\n%s", action,
			printable(d.GetHeldClass()), d.GetHeldRank(), printable(d.GetRequestedClass()), d.GetRequestedRank(), formatDependency(d))
	}
	return nil
}

func formatDependency(d *holdfastv1.LockDependency) string {
	line := fmt.Sprintf("  held %s, requested %s (count %d, last %s ago)",
		formatClaims([]*holdfastv1.Claim{d.GetHeld()}), formatClaims([]*holdfastv1.Claim{d.GetRequested()}),
		d.GetCount(), roundDuration(max(0, time.Since(d.GetLastTime().AsTime()))))
	if who := joinDetails(d.GetPrincipal(), d.GetSessionMetadata()); who != "" {
		line += " [" + printable(who) + "]"
	}
	return line + "\n"
}
