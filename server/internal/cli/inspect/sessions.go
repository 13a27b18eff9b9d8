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
		Use:   "sessions [QUERY]",
		Short: "List sessions",
		Long: `List sessions. With QUERY, list those that have it in their ID, principal or metadata,
or in the metadata of a grant or wait. Case is ignored.`,
		Example: `  holdfast sessions
  holdfast sessions backup.sh`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			list := output.NewJSONList(env.Stdout, "sessions")
			var sessions []*holdfastv1.SessionInfo // only for the table, which is sorted
			fetch := func(namespace string) (*holdfastv1.ListSessionsResponse, error) {
				request := &holdfastv1.ListSessionsRequest{Namespace: namespace, Query: strings.Join(args, ""), PageSize: cmdutil.PageSize, Stale: stale}
				return env.EachSessionPage(cmd.Context(), request, func(page *holdfastv1.ListSessionsResponse) error {
					if env.Format == output.JSON {
						return output.AppendJSON(list, page.GetSessions())
					}
					countOutages(cmd.Context(), env, namespace, page)
					sessions = append(sessions, page.GetSessions()...)
					return nil
				})
			}
			res, err := fetch(env.NamespaceOrAll(all))
			if err != nil {
				list.Abort()
				return err
			}
			if all { // the wildcard covers only one cluster
				err = env.EachNamespace(cmd.Context(), stale, func(namespace string, remote bool) (err error) {
					if remote {
						_, err = fetch(namespace)
					}
					return err
				})
			}
			if env.Format == output.JSON {
				return cmp.Or(list.Close(res), err)
			}
			return cmp.Or(printSessions(env, sessions), err)
		},
	}
	cmdutil.AddStaleFlag(cmd, &stale)
	cmdutil.AddAllNamespacesFlag(cmd, &all)
	return cmd
}

func printSessions(env *cmdutil.Env, sessions []*holdfastv1.SessionInfo) error {
	if len(sessions) == 0 {
		fmt.Fprintln(env.Stderr, "no sessions")
		return nil
	}
	slices.SortStableFunc(sessions, func(x, y *holdfastv1.SessionInfo) int { // oldest first
		return cmp.Compare(y.GetAge().AsDuration(), x.GetAge().AsDuration())
	})
	t := output.NewTable(env.Stdout, "SESSION", "GRANTS", "WAITING", "TTL", "EXPIRES IN", "AGE", "NAMESPACE", "PRINCIPAL", "METADATA")
	for _, s := range sessions {
		metadata := output.JoinDetails(s.GetMetadata(), s.GetMatchedMetadata())
		if s.GetImplicit() {
			metadata = strings.TrimSpace("(implicit) " + metadata)
		}
		t.Row(output.OwnerName(s.GetSessionId(), ""), fmt.Sprint(s.GetGrants()), fmt.Sprint(s.GetWaiting()),
			output.Duration(s.GetTtl()), output.Duration(s.GetExpiresIn()), output.Duration(s.GetAge()),
			s.GetNamespace(), s.GetPrincipal(), metadata)
	}
	return t.Flush()
}
