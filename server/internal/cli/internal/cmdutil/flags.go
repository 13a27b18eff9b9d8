package cmdutil

import (
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
)

// OptionalDuration converts the value of a flag for which 0 means unset.
func OptionalDuration(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// IsPrincipal reports whether s has the form KIND:NAME. A bare name or a group would silently match nothing.
func IsPrincipal(s string) bool { return strings.Contains(s, ":") && !strings.HasPrefix(s, "group:") }

// CheckSubjects refuses slips in the principals or groups of a flag or argument.
func CheckSubjects(name string, subjects ...string) error {
	for _, subject := range subjects {
		if err := slips.Subject(subject); err != nil {
			return exit.Usagef("", "%s: %v", name, err)
		}
	}
	return nil
}

// ParseGrant parses a grant reference on the command line.
func ParseGrant(s string) (holdfast.GrantRef, error) {
	ref, err := holdfast.ParseGrantRef(s)
	if err != nil {
		return ref, exit.Usagef("a grant ID or token alone is not enough; copy the whole reference from 'holdfast acquire' or 'holdfast get NAME'",
			"grant %q is not of the form GRANT-SESSION", s)
	}
	return ref, nil
}

// AddStaleFlag adds --stale to a command that reads.
func AddStaleFlag(cmd *cobra.Command, stale *bool) {
	cmd.Flags().BoolVar(stale, "stale", false, "read the node's local state, which may be out of date")
}

// Group makes cmd a parent command that prints its help and rejects unknown subcommands. By default, cobra
// would exit with 0 for an unknown subcommand.
func Group(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	cmd.Args = cobra.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.AddCommand(subcommands...)
	return cmd
}

// AddAllNamespacesFlag adds --all-namespaces.
func AddAllNamespacesFlag(cmd *cobra.Command, all *bool) {
	cmd.Flags().BoolVarP(all, "all-namespaces", "A", false, "include every namespace instead of only --namespace")
}

// NamespaceOrAll returns the wildcard if all is set, and otherwise --namespace.
func (env *Env) NamespaceOrAll(all bool) string {
	if all {
		return policy.Wildcard
	}
	return env.Namespace
}

// PrefixArgument returns the optional PREFIX argument without its trailing slash.
func PrefixArgument(args []string) string { return strings.TrimSuffix(strings.Join(args, ""), "/") }
