package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newSessionsCommand(env *cmdutil.Env) *cobra.Command {
	var stale, all bool
	cmd := &cobra.Command{
		Use:     "sessions",
		Short:   "List sessions",
		Example: `  holdfast sessions`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			fetch := func(namespace string) (*holdfastv1.ListSessionsResponse, error) {
				return env.FetchSessions(cmd.Context(), &holdfastv1.ListSessionsRequest{Namespace: namespace, PageSize: cmdutil.PageSize, Stale: stale})
			}
			res, err := fetch(env.NamespaceOrAll(all))
			if err != nil {
				return err
			}
			if all { // the wildcard covers only one cluster
				err = env.EachNamespace(cmd.Context(), stale, func(namespace string, remote bool) error {
					if !remote {
						return nil
					}
					more, err := fetch(namespace)
					res.Sessions = append(res.Sessions, more.GetSessions()...)
					return err
				})
			}
			return cmp.Or(printSessions(env, res), err)
		},
	}
	cmdutil.AddStaleFlag(cmd, &stale)
	cmdutil.AddAllNamespacesFlag(cmd, &all)
	return cmd
}

func printSessions(env *cmdutil.Env, all *holdfastv1.ListSessionsResponse) error {
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, all)
	}
	if len(all.GetSessions()) == 0 {
		fmt.Fprintln(env.Stderr, "no sessions")
		return nil
	}
	slices.SortStableFunc(all.GetSessions(), func(x, y *holdfastv1.SessionInfo) int { // oldest first
		return cmp.Compare(y.GetAge().AsDuration(), x.GetAge().AsDuration())
	})
	t := output.NewTable(env.Stdout, "SESSION", "GRANTS", "WAITING", "TTL", "EXPIRES IN", "AGE", "NAMESPACE", "PRINCIPAL", "METADATA")
	for _, s := range all.GetSessions() {
		metadata := s.GetMetadata()
		if s.GetImplicit() {
			metadata = strings.TrimSpace("(implicit) " + metadata)
		}
		t.Row(output.OwnerName(s.GetSessionId(), ""), fmt.Sprint(s.GetGrants()), fmt.Sprint(s.GetWaiting()),
			output.Duration(s.GetTtl()), output.Duration(s.GetExpiresIn()), output.Duration(s.GetAge()),
			s.GetNamespace(), s.GetPrincipal(), metadata)
	}
	return t.Flush()
}
