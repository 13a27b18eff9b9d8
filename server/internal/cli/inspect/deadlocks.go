package inspect

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

func newDeadlocksCommand(env *cmdutil.Env) *cobra.Command {
	request := &holdfastv1.ListDeadlocksRequest{}
	list := &cmdutil.Listing{Env: env, Nothing: "no deadlocks", Header: []string{"AGE", "RESOLUTION", "CYCLE"}}
	cmd := &cobra.Command{
		Use:   "deadlocks",
		Short: "List suspected and recently resolved deadlocks",
		Long: `List the deadlocks that the cluster has resolved, newest first. In a cycle, each owner
waited for the next, and the last for the first. The cluster keeps the last 1,000.

Suspected deadlocks come first. These are sessions that have waited for each other's
grants, or for their own, for at least 10s. The cluster does not resolve them, because
it cannot tell whether the task that holds a lock is the one that waits.

Use 'holdfast inversions' to find the deadlocks that have not happened yet.`,
		Example: `  holdfast deadlocks
  holdfast deadlocks --limit 1 --output json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if request.GetPageSize() == 0 || request.GetPageSize() > cmdutil.PageSize {
				return exit.Usagef("for example --limit 100", "--limit must be between 1 and %d", cmdutil.PageSize)
			}
			return list.Run(cmd.Context(), func(namespace string) (proto.Message, error) {
				request.Namespace, request.Stale = namespace, list.Stale
				res, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).ListDeadlocks, request)
				countOutages(cmd.Context(), env, namespace, res)
				addDeadlocks(list, res)
				return res, err
			})
		},
	}
	cmd.Flags().Uint32Var(&request.PageSize, "limit", 20, "maximum number of deadlocks of each kind to list in each namespace")
	list.AddFlags(cmd)
	return cmd
}

func addDeadlocks(list *cmdutil.Listing, res *holdfastv1.ListDeadlocksResponse) {
	if res.GetSuspectedIncomplete() {
		list.Note("there may be more suspected deadlocks: the list or the search reached its limit")
	}
	for _, d := range res.GetSuspected() {
		list.Text(formatSuspected(d) + "\n")
	}
	for _, d := range res.GetDeadlocks() {
		resolution := "reordered the queue"
		if v := d.GetVictim(); v.GetName() == redact.Name {
			resolution = "aborted another owner"
		} else if v != nil {
			resolution = "aborted " + output.OwnerName(v.GetSessionId(), output.Printable(v.GetOwner()))
		}
		list.Row(output.Duration(d.GetAge()), resolution, output.Cycle(d.GetCycle()))
	}
}

func formatSuspected(d *holdfastv1.SuspectedDeadlock) string {
	cycle, advice := "each session waits for the next, and the last for the first",
		"If they are stuck, stop one client or run 'holdfast revoke grant GRANT'."
	if len(d.GetSessions()) == 1 {
		cycle, advice = "a session waits for its own grant",
			"This is harmless if another task of the client holds the lock and is only slow.\n"+
				"  If it is stuck, stop the client or run 'holdfast revoke grant GRANT'."
	}
	var text strings.Builder
	fmt.Fprintf(&text, "Suspected deadlock for %s: %s\n", output.Duration(d.GetAge()), cycle)
	for _, s := range d.GetSessions() {
		who := cmp.Or(output.OwnerName(s.GetSessionId(), ""), "another session") + output.Details(s.GetPrincipal(), s.GetSessionMetadata())
		held, wanted := output.Claims([]*holdfastv1.Claim{s.GetHeld()}), output.Claims([]*holdfastv1.Claim{s.GetWanted()})
		if s.GetHeldFor() != nil {
			held += fmt.Sprintf(" for %s, grant %s", output.Duration(s.GetHeldFor()), output.GrantRef(s.GetGrantId(), s.GetSessionId()))
		}
		if s.GetWaited() != nil {
			wanted += " for " + output.Duration(s.GetWaited())
		}
		if s.GetBehindWaiter() {
			wanted += ", behind a blocked request"
		}
		fmt.Fprintf(&text, "  %s\n    holds %s\n    wants %s\n", who, held, wanted)
	}
	fmt.Fprintf(&text, "  %s\n  To prevent it, acquire the locks in one request or in a fixed order.\n", advice)
	return text.String()
}

func newInversionsCommand(env *cmdutil.Env) *cobra.Command {
	request := &holdfastv1.ListInversionsRequest{}
	list := &cmdutil.Listing{Env: env, Nothing: "no inversions or rank violations"}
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
			found := 0
			err := list.Run(cmd.Context(), func(namespace string) (proto.Message, error) {
				request.Namespace, request.Stale = namespace, list.Stale
				res, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).ListInversions, request)
				found += len(res.GetInversions()) + len(res.GetViolations())
				addInversions(list, res)
				return res, err
			})
			if err == nil && check && found > 0 {
				return exit.With(1)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with 1 if there is an inversion or a rank violation")
	list.AddFlags(cmd)
	return cmd
}

func addInversions(list *cmdutil.Listing, res *holdfastv1.ListInversionsResponse) {
	if res.GetIncomplete() {
		list.Note("the report may be incomplete, because too many lock classes or namespaces are in use")
	}
	for _, inversion := range res.GetInversions() {
		var classes, last, details string
		for _, d := range inversion.GetSteps() {
			classes, last = classes+output.Printable(d.GetHeldClass())+" -> ", output.Printable(d.GetRequestedClass())
			details += formatDependency(d)
		}
		list.Text(fmt.Sprintf("Inversion: %s%s\n%s", classes, last, details))
	}
	for _, d := range res.GetViolations() {
		action := "allowed"
		if d.GetRejected() {
			action = "rejected"
		}
		list.Text(fmt.Sprintf("Rank violation (%s): %s (rank %d) -> %s (rank %d)\n%s", action,
			output.Printable(d.GetHeldClass()), d.GetHeldRank(), output.Printable(d.GetRequestedClass()), d.GetRequestedRank(), formatDependency(d)))
	}
}

func formatDependency(d *holdfastv1.LockDependency) string {
	return fmt.Sprintf("  held %s, requested %s (count %d, last %s ago)%s\n",
		output.Claims([]*holdfastv1.Claim{d.GetHeld()}), output.Claims([]*holdfastv1.Claim{d.GetRequested()}),
		d.GetCount(), output.RoundDuration(max(0, time.Since(d.GetLastTime().AsTime()))),
		output.Details(d.GetPrincipal(), d.GetSessionMetadata()))
}
