package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func newSessionsCommand(a *app) *cobra.Command {
	var stale, all bool
	cmd := &cobra.Command{
		Use:     "sessions",
		Short:   "List sessions",
		Example: `  holdfast sessions`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.listSessions(cmd.Context(),
				&holdfastv1.ListSessionsRequest{Namespace: a.sessionNamespace(all), PageSize: pageSize, Stale: stale})
		},
	}
	addStaleFlag(cmd, &stale)
	addAllNamespacesFlag(cmd, &all)
	return cmd
}

func addAllNamespacesFlag(cmd *cobra.Command, all *bool) {
	cmd.Flags().BoolVarP(all, "all-namespaces", "A", false, "include every namespace instead of only --namespace")
}

func (a *app) sessionNamespace(all bool) string {
	if all {
		return policy.Wildcard
	}
	return a.namespace
}

// fetchSessions combines all pages.
func (a *app) fetchSessions(ctx context.Context, request *holdfastv1.ListSessionsRequest) (*holdfastv1.ListSessionsResponse, error) {
	all := &holdfastv1.ListSessionsResponse{}
	for {
		page, err := invoke(ctx, a, true,
			func(ctx context.Context, n *nodeClient) (*holdfastv1.ListSessionsResponse, error) {
				return n.sessions().ListSessions(ctx, request)
			})
		if err != nil {
			return nil, err
		}
		all.Sessions = append(all.Sessions, page.GetSessions()...)
		all.Stamp, all.Cluster = page.GetStamp(), page.GetCluster()
		if request.PageToken = page.GetNextPageToken(); request.PageToken == "" {
			return all, nil
		}
	}
}

func (a *app) listSessions(ctx context.Context, request *holdfastv1.ListSessionsRequest) error {
	all, err := a.fetchSessions(ctx, request)
	if err != nil {
		return err
	}
	if a.format == outputJSON {
		return printJSON(a.stdout, all)
	}
	if len(all.GetSessions()) == 0 {
		fmt.Fprintln(a.stderr, "no sessions")
		return nil
	}
	slices.SortStableFunc(all.GetSessions(), func(x, y *holdfastv1.SessionInfo) int { // oldest first
		return cmp.Compare(y.GetAge().AsDuration(), x.GetAge().AsDuration())
	})
	t := newTable(a.stdout, "SESSION", "GRANTS", "WAITING", "TTL", "EXPIRES IN", "AGE", "NAMESPACE", "PRINCIPAL", "METADATA")
	for _, s := range all.GetSessions() {
		metadata := s.GetMetadata()
		if s.GetImplicit() {
			metadata = strings.TrimSpace("(implicit) " + metadata)
		}
		t.row(ownerName(s.GetSessionId(), ""), fmt.Sprint(s.GetGrants()), fmt.Sprint(s.GetWaiting()),
			formatDuration(s.GetTtl()), formatDuration(s.GetExpiresIn()), formatDuration(s.GetAge()),
			s.GetNamespace(), s.GetPrincipal(), metadata)
	}
	return t.flush()
}
