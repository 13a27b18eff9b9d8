package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// prefixArgument returns the prefix of a command that takes PREFIX or --all. An empty argument, such as an
// unset shell variable, must not select the whole namespace.
func prefixArgument(args []string, all bool) (string, error) {
	prefix := strings.TrimSuffix(strings.Join(args, ""), "/")
	if all != (len(args) == 0) || !all && prefix == "" {
		return "", usageError("--all selects the whole namespace", "specify either PREFIX or --all")
	}
	return prefix, nil
}

func formatPrefix(prefix string) string {
	if prefix == "" {
		return "all locks"
	}
	return printable(prefix)
}

func newFreezeCommand(a *app) *cobra.Command {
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
			request.Namespace = a.namespace
			res, err := invoke(cmd.Context(), a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.FreezeResponse, error) {
				return n.admin().Freeze(ctx, request)
			})
			if err != nil {
				return err
			}
			return a.printResult(res, "froze %s %s", formatPrefix(request.GetPrefix()), a.inNamespace())
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "freeze the whole namespace")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "explanation shown to waiters (required)")
	_ = cmd.MarkFlagRequired("reason") // fails only for an unknown flag
	return cmd
}

func newThawCommand(a *app) *cobra.Command {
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
			res, err := invoke(cmd.Context(), a, false, func(ctx context.Context, n *nodeClient) (*holdfastv1.ThawResponse, error) {
				return n.admin().Thaw(ctx, &holdfastv1.ThawRequest{Prefix: prefix, Namespace: a.namespace})
			})
			if err != nil {
				return err
			}
			return a.printResult(res, "ended the freeze of %s %s", formatPrefix(prefix), a.inNamespace())
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "undo 'freeze --all'")
	return cmd
}

func newFreezesCommand(a *app) *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:     "freezes",
		Short:   "List the frozen prefixes",
		Example: `  holdfast freezes`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := invoke(cmd.Context(), a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.ListFreezesResponse, error) {
				return n.admin().ListFreezes(ctx, &holdfastv1.ListFreezesRequest{Namespace: a.namespace, Stale: stale})
			})
			switch {
			case err != nil:
				return err
			case a.format == outputJSON:
				return printJSON(a.stdout, res)
			case len(res.GetFreezes()) == 0:
				fmt.Fprintln(a.stderr, "no freezes", a.inNamespace())
				return nil
			}
			t := newTable(a.stdout, "PREFIX", "BY", "REASON")
			for _, f := range res.GetFreezes() {
				t.row(formatPrefix(f.GetPrefix()), f.GetPrincipal(), f.GetReason())
			}
			return t.flush()
		},
	}
	addStaleFlag(cmd, &stale)
	return cmd
}
