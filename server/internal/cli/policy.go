package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func newPolicyCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Manage roles, quotas, audit rules and lock policies",
		Long: `The policy is one replicated document, written in YAML or JSON:

  roles:
    - name: billing
      subjects: ["token:billing"]
      rules:
        - {actions: [lock], namespace: default, prefix: invoices}
  quotas:
    - {principal: "token:billing", max_sessions: 100}
  audit:
    - {namespace: default, prefix: invoices}
  locks:
    - {namespace: default, prefix: invoices, max_hold: 10m, lock_delay: 5s}`,
		Example: `  holdfast policy get > policy.yaml
  holdfast policy apply -f policy.yaml`,
	}
	helpOnly(cmd)
	cmd.AddCommand(newPolicyApplyCommand(a), newPolicyGetCommand(a), newPolicyCheckCommand(a))
	return cmd
}

func newPolicyGetCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "get",
		Short:   "Print the policy in a form that 'apply' accepts",
		Example: `  holdfast policy get > policy.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := a.getPolicy(cmd.Context())
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return printJSON(a.stdout, res)
			}
			text, err := formatPolicy(res.GetPolicy())
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.stdout, "# revision %d\n%s", res.GetRevision(), text)
			return err
		},
	}
}

func (a *app) getPolicy(ctx context.Context) (*holdfastv1.GetPolicyResponse, error) {
	return invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.GetPolicyResponse, error) {
		return n.auth().GetPolicy(ctx, &holdfastv1.GetPolicyRequest{})
	})
}

func newPolicyCheckCommand(a *app) *cobra.Command {
	var file policyFile
	cmd := &cobra.Command{
		Use:     "check -f FILE",
		Short:   "Validate a policy file without contacting a cluster",
		Example: `  holdfast policy check -f policy.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			p, err := file.read(a.stdin)
			if err != nil {
				return err
			}
			return a.printResult(p, "valid: %s, %s, %s, %s", pluralize(len(p.GetRoles()), "role"),
				pluralize(len(p.GetQuotas()), "quota"), pluralize(len(p.GetAudit()), "audit rule"), pluralize(len(p.GetLocks()), "lock rule"))
		},
	}
	file.addFlags(cmd)
	return cmd
}

func newPolicyApplyCommand(a *app) *cobra.Command {
	var (
		file     policyFile
		dryRun   bool
		revision uint64
	)
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Replace the policy",
		Long: `Atomically replace the whole policy and print the difference. Anything that the file
omits is removed. Clients that lose access keep the locks that they hold.

To avoid overwriting someone else's change, pass the revision that 'get' or --dry-run
printed to --expected-revision.`,
		Example: `  holdfast policy apply -f policy.yaml --dry-run
  holdfast policy apply -f policy.yaml --expected-revision 7`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			desired, err := file.read(a.stdin)
			if err != nil {
				return err
			}
			current, err := a.getPolicy(cmd.Context())
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("expected-revision") && current.GetRevision() != revision {
				return exitErrorf(exitFailed, "review the current policy with: holdfast policy get",
					"the policy is at revision %d, not %d", current.GetRevision(), revision)
			}
			return a.applyPolicy(cmd.Context(), current, desired, dryRun)
		},
	}
	file.addFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the difference, but change nothing")
	cmd.Flags().Uint64Var(&revision, "expected-revision", 0, "fail unless this is the current revision")
	return cmd
}

// policyChange is the result of `policy apply`.
type policyChange struct {
	Revision uint64 `json:"revision,string"`
	Applied  bool   `json:"applied"`
	Diff     string `json:"diff"`
}

// applyPolicy makes the write conditional on the revision of current. The printed difference is
// therefore exact, and a retry cannot undo a later change.
func (a *app) applyPolicy(ctx context.Context, current *holdfastv1.GetPolicyResponse, desired *holdfastv1.Policy, dryRun bool) error {
	difference, err := diffPolicies(current.GetPolicy(), desired)
	if err != nil {
		return err
	}
	change, status := policyChange{Revision: current.GetRevision(), Diff: difference}, "unchanged"
	if dryRun {
		status = "not applied (dry run)"
	} else {
		request := &holdfastv1.SetPolicyRequest{Policy: desired, ExpectedRevision: proto.Uint64(current.GetRevision())}
		res, err := invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.SetPolicyResponse, error) {
			return n.auth().SetPolicy(ctx, request)
		})
		if err != nil {
			return err
		}
		if res.GetRevision() != change.Revision {
			change.Revision, change.Applied, status = res.GetRevision(), true, "applied"
			a.noteNewMaxHolds(current.GetPolicy(), desired)
		}
	}
	if a.format == outputJSON {
		return json.NewEncoder(a.stdout).Encode(change)
	}
	_, err = fmt.Fprintf(a.stdout, "%s%s revision=%d\n", change.Diff, status, change.Revision)
	return err
}

// noteNewMaxHolds points out the limits that current holders escape, because they rely on their deadlines (HF-28.5).
func (a *app) noteNewMaxHolds(before, after *holdfastv1.Policy) {
	for _, l := range after.GetLocks() {
		known := slices.ContainsFunc(before.GetLocks(), func(old *holdfastv1.LockPolicy) bool {
			return old.GetNamespace() == l.GetNamespace() && old.GetPrefix() == l.GetPrefix() &&
				old.GetMaxHold() != nil && old.GetMaxHold().AsDuration() <= l.GetMaxHold().AsDuration()
		})
		if l.GetMaxHold() != nil && !known && a.format == outputText {
			fmt.Fprintf(a.stderr, "note: the new max_hold of %s does not apply to current holders; limit them with: holdfast request-release --revoke-after %s\n",
				formatPrefix(l.GetPrefix()), formatDuration(l.GetMaxHold()))
		}
	}
}
