package control

import (
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// prefixArgument returns the prefix of a command that takes PREFIX or --all. An empty argument, such as an
// unset shell variable, must not select the whole namespace.
func prefixArgument(args []string, all bool) (string, error) {
	prefix := cmdutil.PrefixArgument(args)
	if all != (len(args) == 0) || !all && prefix == "" {
		return "", exit.Usagef("--all selects the whole namespace", "specify either PREFIX or --all")
	}
	return prefix, nil
}

func newFreezeCommand(env *cmdutil.Env) *cobra.Command {
	var all bool
	request := &holdfastv1.FreezeRequest{}
	cmd := &cobra.Command{
		Use:   "freeze PREFIX --reason TEXT",
		Short: "Stop granting the locks under a prefix",
		Long: `Stop granting PREFIX and the names below it until 'holdfast thaw'. Holders keep their
locks. Other requests wait up to their wait limit, and see the reason. To drain the
prefix, follow this with 'holdfast request-release'.`,
		Example: `  holdfast freeze db --reason "schema migration until 14:00"`,
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if request.Prefix, err = prefixArgument(args, all); err != nil {
				return err
			}
			request.Namespace = env.Namespace
			res, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).Freeze, request)
			if err != nil {
				return err
			}
			return env.PrintResult(res, "froze %s %s", output.Prefix(request.GetPrefix()), env.InNamespace())
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "freeze the whole namespace")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "explanation shown to waiters (required)")
	_ = cmd.MarkFlagRequired("reason") // fails only for an unknown flag
	return cmd
}

func newThawCommand(env *cmdutil.Env) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:     "thaw PREFIX",
		Short:   "End a freeze",
		Long:    `End the freeze of exactly this prefix. Freezes above and below it stay in effect.`,
		Example: `  holdfast thaw db`,
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix, err := prefixArgument(args, all)
			if err != nil {
				return err
			}
			res, err := cmdutil.Invoke(cmd.Context(), env, false, (*cmdutil.Node).Thaw,
				&holdfastv1.ThawRequest{Prefix: prefix, Namespace: env.Namespace})
			if err != nil {
				return err
			}
			return env.PrintResult(res, "ended the freeze of %s %s", output.Prefix(prefix), env.InNamespace())
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "undo 'freeze --all'")
	return cmd
}

func newFreezesCommand(env *cmdutil.Env) *cobra.Command {
	list := &cmdutil.Listing{Env: env, Nothing: "no freezes", Header: []string{"PREFIX", "BY", "REASON"}}
	cmd := &cobra.Command{
		Use:     "freezes",
		Short:   "List the frozen prefixes",
		Example: `  holdfast freezes --all-namespaces`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return list.Run(cmd.Context(), func(namespace string) (proto.Message, error) {
				res, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).ListFreezes,
					&holdfastv1.ListFreezesRequest{Namespace: namespace, Stale: list.Stale})
				for _, f := range res.GetFreezes() {
					list.Row(output.Prefix(f.GetPrefix()), f.GetPrincipal(), f.GetReason())
				}
				return res, err
			})
		},
	}
	list.AddFlags(cmd)
	return cmd
}
