package security

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
)

func newPolicyCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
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
	}, newPolicyApplyCommand(env), newPolicyGetCommand(env), newPolicyCheckCommand(env), newPolicyRollbackCommand(env))
}

func newPolicyGetCommand(env *cmdutil.Env) *cobra.Command {
	var previous bool
	cmd := &cobra.Command{
		Use:   "get",
		Short: "Print the policy in a form that 'apply' accepts",
		Long: `Print the policy in a form that 'apply' accepts. In a sharded deployment, the policies of the
other clusters follow as comments.`,
		Example: `  holdfast policy get > policy.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, policies, err := readPolicies(cmd.Context(), env)
			if err != nil {
				return err
			}
			if previous && policies[0].Value.GetPrevious() == nil {
				return errNoPreviousPolicy
			}
			for i, p := range policies {
				policies[i] = withPolicy(p, p.Value.GetPolicy())
				if previous {
					policies[i] = withPolicy(p, p.Value.GetPrevious())
				}
			}
			return cmp.Or(printPolicies(env, policies, true), d.ReadErr())
		},
	}
	cmd.Flags().BoolVar(&previous, "previous", false, "print the policy that the last change replaced")
	env.AddLocalFlag(cmd)
	return cmd
}

var errNoPreviousPolicy = exit.Errorf(exit.Failed, "check --endpoints", "the policy of this cluster has never been changed")

func newPolicyRollbackCommand(env *cmdutil.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "rollback",
		Short: "Undo the last change to the policy",
		Long: `Return to the policy that the last change replaced, and print the difference. The cluster
keeps that one policy. The entries of namespaces that have moved since then are not affected.

A second rollback is refused, because it would bring back the change that the first one has
undone. If the change took away your own access, use the admin token.

In a sharded deployment, each cluster has its own last change. If another one has a change
to undo, the command requires --local.`,
		Example: `  holdfast policy rollback --dry-run
  holdfast policy rollback`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := rollBack(cmd.Context(), env, dryRun)
			if cmdutil.IsDenied(err) {
				return exit.Errorf(exit.Denied, "if the change took away your access, use the admin token or a subject in auth.admins", "%s", exit.From(err).Message)
			}
			return err
		},
	}
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}

func rollBack(ctx context.Context, env *cmdutil.Env, dryRun bool) error {
	d, policies, err := readPolicies(ctx, env)
	if err != nil {
		return err
	}
	// Nothing orders the changes of different clusters, so the last one here may not be the one that is meant.
	for _, other := range policies[1:] {
		if other.Value.GetPrevious() != nil && !other.Value.GetRolledBack() && !proto.Equal(other.Value.GetPrevious(), other.Value.GetPolicy()) {
			d.Remain("%s has a last change of its own", other.Cluster)
		}
	}
	if err := d.Err("nothing was rolled back, because the last change may concern other clusters",
		"run 'holdfast policy rollback --local --dry-run' at each cluster, and repeat it without --dry-run where it undoes your change"); err != nil {
		return err
	}
	current := policies[0]
	switch {
	case current.Value.GetPrevious() == nil:
		return errNoPreviousPolicy
	case current.Value.GetRolledBack():
		return exit.Errorf(exit.Failed, "nothing was changed; to undo the rollback, apply the output of: holdfast policy get --previous",
			"the last change has already been rolled back, and no older policy is kept")
	}
	return applyChanges(ctx, env, d, dryRun, []*change{{current: current, desired: current.Value.GetPrevious(), rollback: true}})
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
printed to --expected-revision.

In a sharded deployment, the command replaces the policy of the cluster at --endpoints. It
then lists where the other clusters differ from the file, and exits with 1 if they do. For
a file that describes only one cluster, pass --local.`,
		Example: `  holdfast policy apply -f policy.yaml --dry-run
  holdfast policy apply -f policy.yaml --expected-revision 7`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			desired, err := file.read(env.Stdin)
			if err != nil {
				return err
			}
			d, policies, err := readPolicies(cmd.Context(), env)
			if err != nil {
				return err
			}
			current := policies[0].Value
			if cmd.Flags().Changed("expected-revision") && current.GetRevision() != revision {
				return exit.Errorf(exit.Failed, "review the current policy with: holdfast policy get",
					"the policy is at revision %d, not %d", current.GetRevision(), revision)
			}
			if err := applyChanges(cmd.Context(), env, d, dryRun, []*change{{current: policies[0], desired: desired}}); err != nil {
				return err
			}
			listDifferences(d, policies[1:], desired)
			return d.Err("the file is not in force in every cluster",
				"change the other clusters with 'holdfast role', 'holdfast quota' or their own 'policy apply --local'; if the file describes only this one, add --local")
		},
	}
	file.addFlags(cmd)
	addChangeFlags(env, cmd, &dryRun)
	cmd.Flags().Uint64Var(&revision, "expected-revision", 0, "fail unless this is the current revision")
	return cmd
}
