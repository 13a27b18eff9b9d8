package inspect

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// shortWho returns the most telling description that fits in a table.
func shortWho(p output.Party, session uint64) string {
	return cmp.Or(p.GetSessionMetadata(), p.GetMetadata(), p.GetPrincipal(), output.OwnerName(session, ""))
}

func newWaitsCommand(env *cmdutil.Env) *cobra.Command {
	request := &holdfastv1.ListWaitsRequest{}
	list := &cmdutil.Listing{Env: env, Nothing: "no waiting requests", Header: []string{"WAITED", "LOCK", "WAITER", "BLOCKED BY"}}
	cmd := &cobra.Command{
		Use:   "waits [PREFIX]",
		Short: "List the longest current waits and their blockers",
		Long: `List the requests that have waited longest, each with its first blocker.
With --sample, take them from each blocked lock in turn, so that a long queue does not hide
the others. Use 'holdfast explain NAME' to follow a chain of blockers to its cause.`,
		Example: `  holdfast waits
  holdfast waits orders --limit 5`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if request.GetPageSize() == 0 || request.GetPageSize() > cmdutil.PageSize {
				return exit.Usagef("narrow the list with PREFIX", "--limit must be between 1 and %d", cmdutil.PageSize)
			}
			request.Prefix, request.Stale = cmdutil.PrefixArgument(args), list.Stale
			return list.Run(cmd.Context(), func(namespace string) (proto.Message, error) {
				request.Namespace = namespace
				res, err := fetchWaits(cmd.Context(), env, request)
				addWaits(list, res)
				return res, err
			})
		},
	}
	cmd.Flags().Uint32Var(&request.PageSize, "limit", 20, "maximum number of waits to list in each namespace")
	cmd.Flags().BoolVar(&request.Sample, "sample", false, "list the longest wait at each blocked lock first")
	list.AddFlags(cmd)
	return cmd
}

// fetchWaits reads pages until it has as many waits as the request's page size. A long queue shortens a page.
func fetchWaits(ctx context.Context, env *cmdutil.Env, first *holdfastv1.ListWaitsRequest) (*holdfastv1.ListWaitsResponse, error) {
	var waits []*holdfastv1.Wait
	for request := proto.CloneOf(first); ; {
		page, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).ListWaits, request)
		if err != nil {
			return nil, err
		}
		countOutages(ctx, env, request.GetNamespace(), page)
		waits = append(waits, page.GetWaits()...)
		if page.GetNextPageToken() == "" || len(waits) >= int(first.GetPageSize()) {
			page.Waits = waits
			return page, nil
		}
		request.PageToken, request.PageSize = page.GetNextPageToken(), first.GetPageSize()-uint32(len(waits))
	}
}

func addWaits(list *cmdutil.Listing, res *holdfastv1.ListWaitsResponse) {
	if res.GetIncomplete() {
		list.Note("the namespace has too many waits to examine them all")
	}
	if len(res.GetWaits()) < int(res.GetWaitsTotal()) {
		list.Note(fmt.Sprintf("showing %d of %d waits", len(res.GetWaits()), res.GetWaitsTotal()))
	}
	for _, wait := range res.GetWaits() {
		w := wait.GetWaiter()
		list.Row(output.Duration(w.GetAge()), output.Claims(w.GetClaims()), shortWho(w, w.GetSessionId()), formatFirstBlocker(wait))
	}
}

func formatFirstBlocker(wait *holdfastv1.Wait) string {
	if len(wait.GetBlockers()) == 0 { // about to be granted
		return ""
	}
	s, state := wait.GetBlockers()[0], "holding"
	if s.GetBlocker().GetGrantId() == 0 {
		state = "queued"
	}
	text := output.Blocker(s.GetBlocker())
	if session := s.GetBlocker().GetSessionId(); session != 0 {
		text = fmt.Sprintf("%s, %s for %s", shortWho(s, session), state, output.Duration(s.GetAge()))
	}
	if others := wait.GetBlockersTotal() - 1; others > 0 {
		text += fmt.Sprintf(" (and %d more)", others)
	}
	return text
}
