package security

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyfile"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
)

func newPolicyCommand(env *cmdutil.Env) *cobra.Command {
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
    - {namespace: default, prefix: invoices, max_hold: 10m, lock_delay: 5s}

To change one entry, use 'holdfast role' or 'holdfast quota'.`,
		Example: `  holdfast policy get > policy.yaml
  holdfast policy apply -f policy.yaml
  holdfast policy rollback`,
	}
	cmdutil.HelpOnly(cmd)
	cmd.AddCommand(newPolicyApplyCommand(env), newPolicyGetCommand(env), newPolicyCheckCommand(env), newPolicyRollbackCommand(env))
	return cmd
}

func newPolicyGetCommand(env *cmdutil.Env) *cobra.Command {
	var previous bool
	cmd := &cobra.Command{
		Use:     "get",
		Short:   "Print the policy in a form that 'apply' accepts",
		Example: `  holdfast policy get > policy.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := getPolicy(cmd.Context(), env)
			switch {
			case err != nil:
				return err
			case !previous:
				return printPolicy(env, res.GetPolicy(), res.GetRevision())
			case res.GetPrevious() == nil:
				return errNoPreviousPolicy
			}
			return printPolicy(env, res.GetPrevious(), res.GetRevision())
		},
	}
	cmd.Flags().BoolVar(&previous, "previous", false, "print the policy that the last change replaced")
	return cmd
}

var errNoPreviousPolicy = exit.Errorf(exit.Failed, "check --endpoints", "the policy of this cluster has never been changed")

// printPolicy prints all or part of a policy. revision is always the current one.
func printPolicy(env *cmdutil.Env, p *holdfastv1.Policy, revision uint64) error {
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, &holdfastv1.GetPolicyResponse{Policy: p, Revision: revision})
	}
	text, err := policyfile.Format(p)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Stdout, "# revision %d\n%s", revision, text)
	return err
}

func newPolicyRollbackCommand(env *cmdutil.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "rollback",
		Short: "Undo the last change to the policy",
		Long: `Return to the policy that the last change replaced, and print the difference. The cluster
keeps that one policy. The entries of namespaces that have moved since then are not affected.

A second rollback is refused, because it would bring back the change that the first one has
undone. If the change took away your own access, use the admin token.`,
		Example: `  holdfast policy rollback --dry-run
  holdfast policy rollback`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			current, err := getPolicy(cmd.Context(), env)
			switch {
			case err != nil:
			case current.GetPrevious() == nil:
				return errNoPreviousPolicy
			case current.GetRolledBack():
				return exit.Errorf(exit.Failed, "nothing was changed; to undo the rollback, apply the output of: holdfast policy get --previous",
					"the last change has already been rolled back, and no older policy is kept")
			default:
				err = applyPolicy(cmd.Context(), env, current, &holdfastv1.SetPolicyRequest{Policy: current.GetPrevious(), Rollback: true}, dryRun)
			}
			if cmdutil.IsDenied(err) {
				return exit.Errorf(exit.Denied, "if the change took away your access, use the admin token or a subject in auth.admins", "%s", exit.From(err).Message)
			}
			return err
		},
	}
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}

func getPolicy(ctx context.Context, env *cmdutil.Env) (*holdfastv1.GetPolicyResponse, error) {
	return cmdutil.Invoke(ctx, env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.GetPolicyResponse, error) {
		return n.Auth().GetPolicy(ctx, &holdfastv1.GetPolicyRequest{})
	})
}

func newPolicyCheckCommand(env *cmdutil.Env) *cobra.Command {
	var file policyFile
	cmd := &cobra.Command{
		Use:     "check -f FILE",
		Short:   "Validate a policy file without contacting a cluster",
		Example: `  holdfast policy check -f policy.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			p, err := file.read(env.Stdin)
			if err != nil {
				return err
			}
			if err := refuseSlips(env, slips.Find(policyproto.FromProto(p))); err != nil {
				return err
			}
			return env.PrintResult(p, "valid: %s, %s, %s, %s", output.Pluralize(len(p.GetRoles()), "role"),
				output.Pluralize(len(p.GetQuotas()), "quota"), output.Pluralize(len(p.GetAudit()), "audit rule"), output.Pluralize(len(p.GetLocks()), "lock rule"))
		},
	}
	file.addFlags(cmd)
	return cmd
}

func newPolicyApplyCommand(env *cmdutil.Env) *cobra.Command {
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

Removing a role, a quota or a rule, or taking a subject or an action from a role, needs
confirmation. If the policy changes in the meantime, the command fails.

To avoid overwriting someone else's change, pass the revision that 'get' or --dry-run
printed to --expected-revision.`,
		Example: `  holdfast policy apply -f policy.yaml --dry-run
  holdfast policy apply -f policy.yaml --expected-revision 7`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			desired, err := file.read(env.Stdin)
			if err != nil {
				return err
			}
			current, err := getPolicy(cmd.Context(), env)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("expected-revision") && current.GetRevision() != revision {
				return exit.Errorf(exit.Failed, "review the current policy with: holdfast policy get",
					"the policy is at revision %d, not %d", current.GetRevision(), revision)
			}
			return applyPolicy(cmd.Context(), env, current, &holdfastv1.SetPolicyRequest{Policy: desired}, dryRun)
		},
	}
	file.addFlags(cmd)
	addChangeFlags(env, cmd, &dryRun)
	cmd.Flags().Uint64Var(&revision, "expected-revision", 0, "fail unless this is the current revision")
	return cmd
}
