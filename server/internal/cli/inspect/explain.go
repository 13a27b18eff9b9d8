package inspect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// maxRootCauses limits the holders for which `explain` suggests an action.
const maxRootCauses = 3

func newExplainCommand(env *cmdutil.Env) *cobra.Command {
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
				return exit.Usagef("holdfast explain orders/42", "specify either NAME or both --session and --request")
			}
			request.Namespace, request.Name = env.Namespace, strings.Join(args, "")
			res, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).ExplainWait, request)
			if err != nil {
				return err
			}
			if env.Format == output.JSON {
				return output.PrintJSON(env.Stdout, res)
			}
			if !res.GetWaiting() && !byRequest {
				return env.PrintResult(res, "no waiting request for %s %s", output.Printable(args[0]), env.InNamespace())
			}
			countOutages(cmd.Context(), env, env.Namespace, res)
			return printExplanation(env, res)
		},
	}
	cmd.Flags().Uint64Var(&request.SessionId, "session", 0, "session ID of the waiting request")
	cmd.Flags().Uint64Var(&request.RequestId, "request", 0, "ID of the waiting request")
	cmdutil.AddStaleFlag(cmd, &request.Stale)
	cmd.MarkFlagsRequiredTogether("session", "request")
	return cmd
}

// printExplanation prints the blockers as a tree, followed by the root causes.
func printExplanation(env *cmdutil.Env, res *holdfastv1.ExplainWaitResponse) error {
	if !res.GetWaiting() {
		fmt.Fprintln(env.Stdout, "no waiting request")
		return nil
	}
	r := res.GetWaiter()
	fmt.Fprintf(env.Stdout, "%s has waited %s for %s, position %d%s\n",
		output.OwnerName(r.GetSessionId(), output.Printable(r.GetOwner())), output.Duration(r.GetAge()),
		output.Claims(r.GetClaims()), r.GetPosition(), output.Who(r))
	printSteps(env, res.GetSteps(), 0)
	printRootCauses(env, res.GetSteps())
	return nil
}

// printSteps prints the blockers of the step with the given one-based index, and theirs in turn.
func printSteps(env *cmdutil.Env, steps []*holdfastv1.WaitStep, blocked int) {
	for i := blocked; i < len(steps); i++ {
		s := steps[i]
		if int(s.GetBlocksStep()) != blocked {
			continue
		}
		// Every waiter in a queue repeats the blockers of those ahead of it.
		line := output.Blocker(s.GetBlocker())
		if slices.ContainsFunc(steps[:i], func(earlier *holdfastv1.WaitStep) bool {
			return s.GetAge() != nil && output.Blocker(earlier.GetBlocker()) == line
		}) {
			continue
		}
		fmt.Fprintln(env.Stdout, strings.Repeat("  ", int(s.GetDistance()))+formatStep(s))
		printSteps(env, steps, i+1)
	}
}

func formatStep(s *holdfastv1.WaitStep) string {
	line := output.Blocker(s.GetBlocker())
	if s.GetAge() != nil { // Tombstones and redacted blockers have no age.
		line += ", for " + output.Duration(s.GetAge())
	} else if s.GetLockDelay() != nil {
		line += ", ends in " + output.Duration(s.GetLockDelay())
	}
	line += output.Who(s)
	if s.GetBlocker().GetCached() {
		line += cachedSuffix
	}
	if s.GetSessionAtRisk() {
		line += " (session not renewed, expires in " + output.Duration(s.GetSessionExpiresIn()) + ")"
	}
	return line
}

// printRootCauses suggests what to do about the holders that are not waiting themselves.
func printRootCauses(env *cmdutil.Env, steps []*holdfastv1.WaitStep) {
	seen := map[int64]bool{0: true} // Redacted blockers have no grant ID.
	for _, s := range steps {
		b := s.GetBlocker()
		holds := b.GetKind() == holdfastv1.BlockerKind_BLOCKER_KIND_HOLDER || b.GetKind() == holdfastv1.BlockerKind_BLOCKER_KIND_DECLARATION
		if !holds || s.GetWaiting() || seen[b.GetGrantId()] || len(seen) > maxRootCauses {
			continue
		}
		seen[b.GetGrantId()] = true
		fmt.Fprintf(env.Stdout, "\nRoot cause: %s has held %s for %s%s\n", output.OwnerName(b.GetSessionId(), output.Printable(b.GetOwner())),
			output.Claims(s.GetClaims()), output.Duration(s.GetAge()), output.Who(s))
		advice := "If it is stuck, stop its process or revoke the grant."
		if s.GetSessionAtRisk() {
			advice = "Its session expires in " + output.Duration(s.GetSessionExpiresIn()) + " unless it is renewed. Wait, or revoke the grant."
		}
		fmt.Fprintf(env.Stdout, "%s To see who would be next:\n  holdfast revoke grant %s --dry-run\n",
			advice, output.GrantRef(b.GetGrantId(), b.GetSessionId()))
	}
}
