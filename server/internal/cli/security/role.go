package security

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
)

func newRoleCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "role",
		Short: "Show or change one role of the policy",
		Long: `These commands leave the rest of the policy as it is, even if someone else changes it at
the same time. 'holdfast policy rollback' undoes the last change.`,
		Example: `  holdfast role set billing --subject token:billing --rule lock:default:invoices
  holdfast role get billing`,
	}
	cmdutil.HelpOnly(cmd)
	cmd.AddCommand(newRoleGetCommand(env), newRoleSetCommand(env), newRoleDeleteCommand(env))
	return cmd
}

func findRole(d *policy.Document, name string) (int, error) {
	i := slices.IndexFunc(d.Roles, func(r policy.Role) bool { return r.Name == name })
	if i < 0 {
		return i, exit.Errorf(exit.Failed, "list the roles with: holdfast role get", "there is no role %q", name)
	}
	return i, nil
}

func newRoleGetCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "get [NAME]", Aliases: []string{"list", "ls"}, Short: "Print one role, or all of them", Args: cobra.MaximumNArgs(1),
		Example: `  holdfast role get billing`,
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := getPolicy(cmd.Context(), env)
			if err != nil {
				return err
			}
			d := policy.Document{Roles: policyproto.FromProto(res.GetPolicy()).Roles}
			if len(args) > 0 {
				i, err := findRole(&d, args[0])
				if err != nil {
					return err
				}
				d.Roles = d.Roles[i : i+1]
			}
			return printPolicy(env, policyproto.ToProto(d), res.GetRevision())
		},
	}
}

func newRoleSetCommand(env *cmdutil.Env) *cobra.Command {
	var subjects, rules []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Create or change a role", Args: cobra.ExactArgs(1),
		Long: `Set the subjects of a role, its rules, or both, and print the difference. Each flag replaces
the whole list, and a list without a flag stays as it is. Taking away a subject or an action
needs confirmation.

A rule is ACTIONS:NAMESPACE or ACTIONS:NAMESPACE:PREFIX for the actions lock, read and revoke,
and ACTIONS alone for monitor, operate, audit and admin. Separate actions with commas.`,
		Example: `  holdfast role set billing --subject token:billing --rule lock:default:invoices
  holdfast role set sre --subject group:corp:sre --rule 'read,revoke:*' --rule operate`,
		RunE: func(cmd *cobra.Command, args []string) error {
			parsed, err := parseRules(rules)
			if err != nil {
				return err
			}
			return editPolicy(cmd.Context(), env, dryRun, func(d *policy.Document) error {
				i, missing := findRole(d, args[0])
				if missing != nil && (subjects == nil || rules == nil) { // the name may be mistyped
					return exit.Usagef("a new role needs both --subject and --rule", "%v", missing)
				}
				if missing != nil {
					i, d.Roles = len(d.Roles), append(d.Roles, policy.Role{Name: args[0]})
				}
				if subjects != nil {
					d.Roles[i].Subjects = subjects
				}
				if rules != nil {
					d.Roles[i].Rules = parsed
				}
				return nil
			})
		},
	}
	cmd.Flags().StringArrayVar(&subjects, "subject", nil, "`principal` or group that has the role (repeatable)")
	cmd.Flags().StringArrayVar(&rules, "rule", nil, "what the role allows, as `ACTIONS[:NAMESPACE[:PREFIX]]` (repeatable)")
	cmd.MarkFlagsOneRequired("subject", "rule")
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}

// parseRules rejects an empty part, because an unset shell variable must not widen a rule to the whole namespace.
func parseRules(texts []string) (rules []policy.Rule, err error) {
	for _, text := range texts {
		parts := strings.SplitN(text, ":", 3)
		if slices.Contains(parts, "") {
			return nil, exit.Usagef("for example lock:default:invoices, read:default or monitor", "--rule %q has an empty part", text)
		}
		parts = append(parts, "", "")
		rules = append(rules, policy.Rule{Actions: strings.Split(parts[0], ","), Namespace: parts[1], Prefix: parts[2]})
	}
	return rules, nil
}

func newRoleDeleteCommand(env *cmdutil.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a role", Args: cobra.ExactArgs(1),
		Long:    `Delete a role after confirmation. Clients that lose access keep the locks that they hold.`,
		Example: `  holdfast role delete billing`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return editPolicy(cmd.Context(), env, dryRun, func(d *policy.Document) error {
				i, err := findRole(d, args[0])
				if err == nil {
					d.Roles = slices.Delete(d.Roles, i, i+1)
				}
				return err
			})
		},
	}
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}
