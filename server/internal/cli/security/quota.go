package security

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func newQuotaCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use:   "quota",
		Short: "Show or change one quota of the policy",
		Long: `A quota limits a namespace or a principal. The name '*' stands for each one that has no quota
of its own. These commands leave the rest of the policy as it is, even if someone else changes
it at the same time. 'holdfast policy rollback' undoes the last change.

In a sharded deployment, the quota of a namespace is in the cluster that serves it. Every
cluster gets the other quotas, and enforces them separately.`,
		Example: `  holdfast quota set namespace crawler --rate 500 --max-sessions 100
  holdfast quota get principal token:billing`,
	}, newQuotaGetCommand(env), newQuotaSetCommand(env), newQuotaDeleteCommand(env))
}

// parseQuotaScope returns a quota without limits for the arguments KIND NAME.
func parseQuotaScope(args []string) (policy.Quota, error) {
	switch {
	case len(args) != 2 || args[1] == "":
	case args[0] == "namespace":
		return policy.Quota{Namespace: args[1]}, nil
	case args[0] == "principal":
		return policy.Quota{Principal: args[1]}, nil
	}
	return policy.Quota{}, exit.Usagef("for example 'namespace crawler' or 'principal token:billing'", "expected namespace NAME or principal NAME")
}

func findQuota(d *policy.Document, scope policy.Quota) (int, error) {
	i := slices.IndexFunc(d.Quotas, scope.SameScope)
	if i < 0 {
		return i, exit.Errorf(exit.Failed, "list the quotas with: holdfast quota get", "%s has no quota of its own", scope.Scope())
	}
	return i, nil
}

func newQuotaGetCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "get [namespace NAME | principal NAME]", Aliases: []string{"list", "ls"}, Short: "Print one quota, or all of them",
		Example: `  holdfast quota get namespace crawler`,
		RunE: func(cmd *cobra.Command, args []string) error {
			scope, err := parseQuotaScope(args)
			if err != nil && len(args) > 0 {
				return err
			}
			if err := requireHome(cmd.Context(), env, scope.Namespace); err != nil {
				return err
			}
			return printEntries(cmd.Context(), env, func(d draft) (policy.Document, error) {
				effective := policy.Document{Quotas: d.Quotas}.Within(d.serves)
				if len(args) == 0 {
					return effective, nil
				}
				i, err := findQuota(&effective, scope)
				if err == nil {
					effective.Quotas = effective.Quotas[i : i+1]
				}
				return effective, err
			})
		},
	}
	env.AddLocalFlag(cmd)
	return cmd
}

// quotaLimits are the flags of `quota set`.
var quotaLimits = []struct {
	flag, usage string
	bits        int
	set         func(*policy.Quota, uint64)
}{
	{"max-sessions", "live sessions", 32, func(q *policy.Quota, n uint64) { q.MaxSessions = uint32(n) }},
	{"max-grants", "grants and queued acquires", 32, func(q *policy.Quota, n uint64) { q.MaxGrants = uint32(n) }},
	{"max-waiters", "queued requests", 32, func(q *policy.Quota, n uint64) { q.MaxWaiters = uint32(n) }},
	{"max-watches", "watches on each node", 32, func(q *policy.Quota, n uint64) { q.MaxWatches = uint32(n) }},
	{"max-bytes", "bytes of replicated state", 64, func(q *policy.Quota, n uint64) { q.MaxBytes = n }},
	{"rate", "operations per second", 32, func(q *policy.Quota, n uint64) { q.Rate = uint32(n) }},
	{"burst", "operations in a burst; with none, it equals the rate", 32, func(q *policy.Quota, n uint64) { q.Burst = uint32(n) }},
}

// parseLimit rejects 0, which the API treats as no limit.
func parseLimit(text string, bits int) (uint64, error) {
	if text == "none" {
		return 0, nil
	}
	n, err := parse.Uint(text, bits)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("must be none, or a number from 1 to %d", ^uint64(0)>>(64-bits))
	}
	return n, nil
}

func newQuotaSetCommand(env *cmdutil.Env) *cobra.Command {
	var edits []func(*policy.Quota)
	var dryRun bool
	cmd := &cobra.Command{
		Use: "set (namespace NAME | principal NAME)", Short: "Create or change a quota",
		Long: `Set the given limits, keep the others, and print the difference. The value none removes a
limit. A new quota starts with the limits of '*', because it takes their place.`,
		Example: `  holdfast quota set namespace crawler --rate 500 --max-sessions 100
  holdfast quota set principal '*' --max-bytes 67108864 --max-grants none`,
		RunE: func(cmd *cobra.Command, args []string) error {
			scope, err := parseQuotaScope(args)
			if err != nil {
				return err
			}
			if err := requireHome(cmd.Context(), env, scope.Namespace); err != nil {
				return err
			}
			return editPolicies(cmd.Context(), env, dryRun, func(_ *cmdutil.Deployment, drafts []draft) error {
				for _, d := range drafts {
					if scope.Namespace != "" && scope.Namespace != policy.Wildcard && !d.serves(scope.Namespace) {
						continue
					}
					i := slices.IndexFunc(d.Quotas, scope.SameScope)
					if i < 0 {
						i, d.Quotas = len(d.Quotas), append(d.Quotas, withDefaultLimits(d.Document, scope))
					}
					for _, edit := range edits {
						edit(&d.Quotas[i])
					}
				}
				return nil
			})
		},
	}
	var names []string
	for _, limit := range quotaLimits {
		names = append(names, limit.flag)
		cmd.Flags().Func(limit.flag, "maximum `number` of "+limit.usage, func(text string) error {
			n, err := parseLimit(text, limit.bits)
			edits = append(edits, func(q *policy.Quota) { limit.set(q, n) })
			return err
		})
	}
	cmd.MarkFlagsOneRequired(names...)
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}

// withDefaultLimits returns a quota with the limits that apply to scope while it has none of its own.
func withDefaultLimits(d *policy.Document, scope policy.Quota) policy.Quota {
	for _, q := range d.Quotas {
		if scope.Namespace != "" && q.Namespace == policy.Wildcard || scope.Principal != "" && q.Principal == policy.Wildcard {
			q.Namespace, q.Principal = scope.Namespace, scope.Principal
			return q
		}
	}
	return scope
}

func newQuotaDeleteCommand(env *cmdutil.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete (namespace NAME | principal NAME)", Short: "Delete a quota",
		Long:    `Delete a quota after confirmation. The limits of '*' then apply, if there are any.`,
		Example: `  holdfast quota delete namespace crawler`,
		RunE: func(cmd *cobra.Command, args []string) error {
			scope, err := parseQuotaScope(args)
			if err != nil {
				return err
			}
			return editPolicies(cmd.Context(), env, dryRun, func(_ *cmdutil.Deployment, drafts []draft) error {
				return deleteEverywhere(drafts, func(d *policy.Document) error {
					i, err := findQuota(d, scope)
					if err == nil {
						d.Quotas = slices.Delete(d.Quotas, i, i+1)
					}
					return err
				})
			})
		},
	}
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}
