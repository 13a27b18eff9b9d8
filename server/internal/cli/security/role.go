package security

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func newRoleCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use:   "role",
		Short: "Show or change one role of the policy",
		Long: `These commands leave the rest of the policy as it is, even if someone else changes it at
the same time. 'holdfast policy rollback' undoes the last change.

In a sharded deployment, they cover all clusters, each of which gets the rules that concern
it. If that is not possible, they list what remains and exit with 1.`,
		Example: `  holdfast role set billing --subject token:billing --rule lock:default:invoices
  holdfast role get billing`,
	}, newRoleGetCommand(env), newRoleSetCommand(env), newRoleDeleteCommand(env))
}

func findRole(d *policy.Document, name string) (int, error) {
	i := slices.IndexFunc(d.Roles, func(r policy.Role) bool { return r.Name == name })
	if i < 0 {
		return i, exit.Errorf(exit.Failed, "list the roles with: holdfast role get", "there is no role %q", name)
	}
	return i, nil
}

func newRoleGetCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "get [NAME]", Aliases: []string{"list", "ls"}, Short: "Print one role, or all of them", Args: cobra.MaximumNArgs(1),
		Example: `  holdfast role get billing`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return printEntries(cmd.Context(), env, func(d draft) (policy.Document, error) {
				if len(args) == 0 {
					return policy.Document{Roles: d.Roles}, nil
				}
				i, err := findRole(d.Document, args[0])
				if err != nil {
					return policy.Document{}, err
				}
				return policy.Document{Roles: d.Roles[i : i+1]}, nil
			})
		},
	}
	env.AddLocalFlag(cmd)
	return cmd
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
			return editPolicies(cmd.Context(), env, dryRun, func(d *cmdutil.Deployment, drafts []draft) error {
				listRenamedRoles(d, drafts, args[0])
				return setRole(drafts, policy.Role{Name: args[0], Subjects: subjects, Rules: parsed})
			})
		},
	}
	cmd.Flags().StringArrayVar(&subjects, "subject", nil, "`principal` or group that has the role (repeatable)")
	cmd.Flags().StringArrayVar(&rules, "rule", nil, "what the role allows, as `ACTIONS[:NAMESPACE[:PREFIX]]` (repeatable)")
	cmd.MarkFlagsOneRequired("subject", "rule")
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}

// setRole replaces the lists of wanted that are not nil. Each cluster gets the rules that have an effect there, and
// has the role only if there are any.
func setRole(drafts []draft, wanted policy.Role) error {
	var existing []policy.Role
	var missing error
	for _, d := range drafts {
		if i, err := findRole(d.Document, wanted.Name); err != nil {
			missing = err
		} else {
			existing = append(existing, d.Roles[i])
		}
	}
	if existing == nil && (wanted.Subjects == nil || wanted.Rules == nil) { // the name may be mistyped
		return exit.Usagef("a new role needs both --subject and --rule", "%v", missing)
	}
	for _, d := range drafts {
		rules := policy.Document{Roles: []policy.Role{wanted}}.Within(d.serves).Roles
		i, absent := findRole(d.Document, wanted.Name)
		switch {
		case absent != nil && (wanted.Rules == nil || rules == nil):
			continue
		case rules == nil:
			d.Roles = slices.Delete(d.Roles, i, i+1)
			continue
		case absent != nil:
			i, d.Roles = len(d.Roles), append(d.Roles, policy.Role{Name: wanted.Name})
		}
		if wanted.Rules != nil {
			d.Roles[i].Rules = rules[0].Rules
		}
		switch {
		case wanted.Subjects != nil:
			d.Roles[i].Subjects = wanted.Subjects
		case absent == nil:
		case slices.ContainsFunc(existing, func(r policy.Role) bool { return !r.SameSubjects(existing[0]) }):
			return exit.Usagef("add --subject", "role %q is new in cluster %s, and the others disagree about its subjects", wanted.Name, d.cluster.Name)
		default:
			d.Roles[i].Subjects = existing[0].Subjects
		}
	}
	return nil
}

// listRenamedRoles records the roles that a move may have renamed, because the target had one with the same name (HF-30.7).
func listRenamedRoles(deployment *cmdutil.Deployment, drafts []draft, name string) {
	isPlaced := func(rule policy.Rule) bool {
		return slices.ContainsFunc(deployment.Directory.GetNamespaces(), func(e *holdfastv1.DirectoryEntry) bool { return e.GetNamespace() == rule.Namespace })
	}
	for _, d := range drafts {
		for _, role := range d.Roles {
			if role.MayBeRenamed(name) && slices.ContainsFunc(role.Rules, isPlaced) && d.hasRoleWithOtherSubjects(name, role) {
				deployment.Remain("%s has role %s, of %s, which a move may have renamed; change it under that name",
					d.cluster, role.Name, strings.Join(role.Subjects, ", "))
			}
		}
	}
}

func (d draft) hasRoleWithOtherSubjects(name string, role policy.Role) bool {
	return slices.ContainsFunc(d.Roles, func(r policy.Role) bool { return r.Name == name && !r.SameSubjects(role) })
}

// deleteEverywhere fails only if remove fails for every cluster.
func deleteEverywhere(drafts []draft, remove func(*policy.Document) error) (err error) {
	for i, d := range drafts {
		if missing := remove(d.Document); i == 0 || missing == nil {
			err = missing
		}
	}
	return err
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
			return editPolicies(cmd.Context(), env, dryRun, func(d *cmdutil.Deployment, drafts []draft) error {
				listRenamedRoles(d, drafts, args[0])
				return deleteEverywhere(drafts, func(d *policy.Document) error {
					i, err := findRole(d, args[0])
					if err == nil {
						d.Roles = slices.Delete(d.Roles, i, i+1)
					}
					return err
				})
			})
		},
	}
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}
