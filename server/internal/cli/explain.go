package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// maxRootCauses limits the holders for which `explain` suggests an action.
const maxRootCauses = 3

func newExplainCommand(a *app) *cobra.Command {
	request := &holdfastv1.ExplainWaitRequest{}
	cmd := &cobra.Command{
		Use:   "explain NAME | explain --session S --request R",
		Short: "Show what is blocking a waiting request",
		Long: `Show the chain of holders and waiters that block a request, how long each has held or
waited, and whether its session is still being renewed. With NAME, explain the last
waiter in that lock's queue. The output ends with the holders at the root of the chain
and what can be done about them. Use 'holdfast waits' to find a request.`,
		Example: `  holdfast explain orders/42
  holdfast explain --session 7301948265530412877 --request 3`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			byRequest := request.GetSessionId() != 0 || request.GetRequestId() != 0
			if byRequest == (len(args) == 1) {
				return usageError("holdfast explain orders/42", "specify either NAME or both --session and --request")
			}
			if request.Namespace = a.namespace; len(args) == 1 {
				request.Name = args[0]
			}
			res, err := invoke(cmd.Context(), a, true,
				func(ctx context.Context, n *nodeClient) (*holdfastv1.ExplainWaitResponse, error) {
					return n.locks().ExplainWait(ctx, request)
				})
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return printJSON(a.stdout, res)
			}
			if !res.GetWaiting() && !byRequest {
				return a.printResult(res, "no waiting request for %s %s", printable(args[0]), a.inNamespace())
			}
			return a.printExplanation(res)
		},
	}
	cmd.Flags().Uint64Var(&request.SessionId, "session", 0, "session ID of the waiting request")
	cmd.Flags().Uint64Var(&request.RequestId, "request", 0, "ID of the waiting request")
	addStaleFlag(cmd, &request.Stale)
	cmd.MarkFlagsRequiredTogether("session", "request")
	return cmd
}

// printExplanation prints the blockers as a tree, followed by the root causes.
func (a *app) printExplanation(res *holdfastv1.ExplainWaitResponse) error {
	if !res.GetWaiting() {
		fmt.Fprintln(a.stdout, "no waiting request")
		return nil
	}
	r := res.GetWaiter()
	fmt.Fprintf(a.stdout, "%s has waited %s for %s, position %d%s\n",
		ownerName(r.GetSessionId(), printable(r.GetOwner())), formatDuration(r.GetAge()),
		formatClaims(r.GetClaims()), r.GetPosition(), formatWho(r))
	a.printSteps(res.GetSteps(), 0)
	a.printRootCauses(res.GetSteps())
	return nil
}

// printSteps prints the blockers of the step with the given one-based index, and theirs in turn.
func (a *app) printSteps(steps []*holdfastv1.WaitStep, blocked int) {
	for i := blocked; i < len(steps); i++ {
		s := steps[i]
		if int(s.GetBlocksStep()) != blocked {
			continue
		}
		// Every waiter in a queue repeats the blockers of those ahead of it.
		line := formatBlocker(s.GetBlocker())
		if slices.ContainsFunc(steps[:i], func(earlier *holdfastv1.WaitStep) bool {
			return s.GetAge() != nil && formatBlocker(earlier.GetBlocker()) == line
		}) {
			continue
		}
		if s.GetAge() != nil { // Tombstones and redacted blockers have no age.
			line += ", for " + formatDuration(s.GetAge())
		} else if s.GetLockDelay() != nil {
			line += ", ends in " + formatDuration(s.GetLockDelay())
		}
		if line += formatWho(s); s.GetSessionAtRisk() {
			line += " (session not renewed, expires in " + formatDuration(s.GetSessionExpiresIn()) + ")"
		}
		fmt.Fprintln(a.stdout, strings.Repeat("  ", int(s.GetDistance()))+line)
		a.printSteps(steps, i+1)
	}
}

// printRootCauses suggests what to do about the holders that are not waiting themselves.
func (a *app) printRootCauses(steps []*holdfastv1.WaitStep) {
	seen := map[int64]bool{0: true} // Redacted blockers have no grant ID.
	for _, s := range steps {
		b := s.GetBlocker()
		holds := b.GetKind() == holdfastv1.BlockerKind_BLOCKER_KIND_HOLDER || b.GetKind() == holdfastv1.BlockerKind_BLOCKER_KIND_DECLARATION
		if !holds || s.GetWaiting() || seen[b.GetGrantId()] || len(seen) > maxRootCauses {
			continue
		}
		seen[b.GetGrantId()] = true
		fmt.Fprintf(a.stdout, "\nRoot cause: %s has held %s for %s%s\n", ownerName(b.GetSessionId(), printable(b.GetOwner())),
			formatClaims(s.GetClaims()), formatDuration(s.GetAge()), formatWho(s))
		advice := "If it is stuck, stop its process or revoke the grant."
		if s.GetSessionAtRisk() {
			advice = "Its session expires in " + formatDuration(s.GetSessionExpiresIn()) + " unless it is renewed. Wait, or revoke the grant."
		}
		fmt.Fprintf(a.stdout, "%s To see who would be next:\n  holdfast revoke grant %s --dry-run\n",
			advice, grantRef(b.GetGrantId(), b.GetSessionId()))
	}
}

// party is a holder, waiter or blocker.
type party interface {
	GetPrincipal() string
	GetSessionMetadata() string
	GetMetadata() string
}

// formatWho returns " [principal; session metadata; metadata]" without the parts that are empty.
func formatWho(p party) string {
	who := joinDetails(p.GetPrincipal(), p.GetSessionMetadata(), p.GetMetadata())
	if who == "" {
		return ""
	}
	return " [" + printable(who) + "]"
}

// joinDetails joins the descriptions of a client, without empty or repeated ones.
func joinDetails(parts ...string) string {
	return strings.Join(slices.Compact(slices.DeleteFunc(parts, func(s string) bool { return s == "" })), "; ")
}

// shortWho returns the most telling description that fits in a table.
func shortWho(p party, session uint64) string {
	return cmp.Or(p.GetSessionMetadata(), p.GetMetadata(), p.GetPrincipal(), ownerName(session, ""))
}

func newWaitsCommand(a *app) *cobra.Command {
	request := &holdfastv1.ListWaitsRequest{}
	cmd := &cobra.Command{
		Use:   "waits [PREFIX]",
		Short: "List the longest current waits and their blockers",
		Long: `List the requests that have waited longest, each with its first blocker.
Use 'holdfast explain NAME' to follow a chain of blockers to its cause, and
'holdfast stats --all-namespaces' to find the namespaces in which requests wait.`,
		Example: `  holdfast waits
  holdfast waits orders --limit 5`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if request.GetPageSize() == 0 || request.GetPageSize() > pageSize {
				return usageError("narrow the list with PREFIX", "--limit must be between 1 and %d", pageSize)
			}
			if request.Namespace = a.namespace; len(args) == 1 {
				request.Prefix = strings.TrimSuffix(args[0], "/")
			}
			res, err := invoke(cmd.Context(), a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.ListWaitsResponse, error) {
				return n.browse().ListWaits(ctx, request)
			})
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return printJSON(a.stdout, res)
			}
			return a.printWaits(res)
		},
	}
	cmd.Flags().Uint32Var(&request.PageSize, "limit", 20, "maximum number of waits to list")
	addStaleFlag(cmd, &request.Stale)
	return cmd
}

func (a *app) printWaits(res *holdfastv1.ListWaitsResponse) error {
	if res.GetIncomplete() {
		fmt.Fprintln(a.stderr, "the namespace has too many waits to examine them all")
	}
	if len(res.GetWaits()) == 0 {
		fmt.Fprintln(a.stderr, "no waiting requests", a.inNamespace())
		return nil
	}
	if len(res.GetWaits()) < int(res.GetWaitsTotal()) {
		fmt.Fprintf(a.stderr, "showing %d of %d waits\n", len(res.GetWaits()), res.GetWaitsTotal())
	}
	t := newTable(a.stdout, "WAITED", "LOCK", "WAITER", "BLOCKED BY")
	for _, wait := range res.GetWaits() {
		w := wait.GetWaiter()
		t.row(formatDuration(w.GetAge()), formatClaims(w.GetClaims()), shortWho(w, w.GetSessionId()), formatFirstBlocker(wait))
	}
	return t.flush()
}

func formatFirstBlocker(wait *holdfastv1.Wait) string {
	if len(wait.GetBlockers()) == 0 { // about to be granted
		return ""
	}
	s, state := wait.GetBlockers()[0], "holding"
	if s.GetBlocker().GetGrantId() == 0 {
		state = "queued"
	}
	text := formatBlocker(s.GetBlocker())
	if session := s.GetBlocker().GetSessionId(); session != 0 {
		text = fmt.Sprintf("%s, %s for %s", shortWho(s, session), state, formatDuration(s.GetAge()))
	}
	if others := wait.GetBlockersTotal() - 1; others > 0 {
		text += fmt.Sprintf(" (and %d more)", others)
	}
	return text
}
