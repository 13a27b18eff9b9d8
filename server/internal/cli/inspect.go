package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// pageSize is the largest page the server allows (HF-12).
const pageSize = 1000

func newListCommand(a *app) *cobra.Command {
	var stale bool
	var limit int
	cmd := &cobra.Command{
		Use:     "ls [PREFIX]",
		Aliases: []string{"list"},
		Short:   "List locks",
		Long: `List locks that are held, have waiters or are in a lock delay, sorted by name.
PREFIX matches whole segments: 'ls a/b' lists a/b and a/b/c, but not a/bc.`,
		Example: `  holdfast ls
  holdfast ls orders --output json | jq -r '.locks[].name'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &holdfastv1.ListLocksRequest{Namespace: a.namespace, Stale: stale}
			if len(args) == 1 {
				request.Prefix = strings.TrimSuffix(args[0], "/")
			}
			if limit < 0 {
				return usageError("omit --limit to list all locks", "--limit must not be negative")
			}
			return a.listLocks(cmd.Context(), request, limit)
		},
	}
	addStaleFlag(cmd, &stale)
	cmd.Flags().IntVar(&limit, "limit", 0, "maximum number of locks to list (default: all)")
	return cmd
}

func addStaleFlag(cmd *cobra.Command, stale *bool) {
	cmd.Flags().BoolVar(stale, "stale", false, "read the node's local state, which may be out of date")
}

// fetchLocks returns all pages as one. A limit of 0 means none.
func (a *app) fetchLocks(ctx context.Context, request *holdfastv1.ListLocksRequest, limit int) (*holdfastv1.ListLocksResponse, error) {
	all := &holdfastv1.ListLocksResponse{}
	for {
		request.PageSize = pageSize
		if remaining := limit - len(all.GetLocks()); limit > 0 && remaining < pageSize {
			request.PageSize = uint32(remaining)
		}
		page, err := invoke(ctx, a, true,
			func(ctx context.Context, n *nodeClient) (*holdfastv1.ListLocksResponse, error) {
				return n.locks().ListLocks(ctx, request)
			})
		if err != nil {
			return nil, err
		}
		all.Locks = append(all.Locks, page.GetLocks()...)
		all.Stamp, all.Cluster, all.NextPageToken = page.GetStamp(), page.GetCluster(), page.GetNextPageToken()
		request.PageToken = page.GetNextPageToken()
		if request.PageToken == "" || limit > 0 && len(all.GetLocks()) >= limit {
			return all, nil
		}
	}
}

// listLocks prints the locks as one table or JSON object.
func (a *app) listLocks(ctx context.Context, request *holdfastv1.ListLocksRequest, limit int) error {
	all, err := a.fetchLocks(ctx, request, limit)
	if err != nil {
		return err
	}
	if a.format == outputJSON {
		return printJSON(a.stdout, all)
	}
	if len(all.GetLocks()) == 0 {
		fmt.Fprintln(a.stderr, "no locks", a.inNamespace())
		return nil
	}
	t := newTable(a.stdout, "NAME", "MODE", "HOLDERS", "WAITING", "TOKEN", "AGE", "HOLDER")
	for _, l := range all.GetLocks() {
		t.row(lockRow(l)...)
	}
	return t.flush()
}

// lockRow summarizes a lock using its first explicit holder, or else its first implied holder.
func lockRow(l *holdfastv1.Lock) []string {
	row := []string{l.GetName(), formatPermits(l), fmt.Sprint(l.GetHoldersTotal()), fmt.Sprint(l.GetWaitersTotal()), "", "", ""}
	if len(l.GetHolders()) == 0 {
		if l.GetFreeze() != nil {
			row[6] = "(frozen)"
		}
		if len(l.GetTombstones()) > 0 {
			row[6] = "(lock delay)"
			if l.GetTombstones()[0].GetMinHold() {
				row[6] = "(minimum hold)"
			}
		}
		return row
	}
	first := l.GetHolders()[0]
	for _, h := range l.GetHolders() {
		if !h.GetImplied() {
			first = h
			break
		}
	}
	row[1] = cmp.Or(row[1], modeName(first.GetMode()))
	row[4] = formatID(first.GetGrant().GetToken())
	row[5] = formatDuration(first.GetAge())
	row[6] = formatHolder(first.GetSessionId(), first.GetOwner(), first.GetMetadata(), first.GetSessionMetadata())
	return row
}

// formatHolder returns the owner's name followed by the first non-empty metadata string.
func formatHolder(session uint64, owner string, metadata ...string) string {
	name := ownerName(session, owner)
	for _, m := range metadata {
		if m != "" {
			return strings.TrimLeft(name+" "+m, " ")
		}
	}
	return name
}

func newGetCommand(a *app) *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:     "get NAME",
		Short:   "Show a lock's holders, waiters and lock delays",
		Example: `  holdfast get orders/42`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &holdfastv1.GetLockRequest{Name: args[0], Namespace: a.namespace, Stale: stale}
			res, err := invoke(cmd.Context(), a, true,
				func(ctx context.Context, n *nodeClient) (*holdfastv1.GetLockResponse, error) {
					return n.locks().GetLock(ctx, request)
				})
			if err != nil {
				return err
			}
			if a.format == outputJSON {
				return printJSON(a.stdout, res)
			}
			err = printLock(a.stdout, res.GetLock())
			a.printControls(res.GetLock(), res.GetStamp())
			return err
		},
	}
	addStaleFlag(cmd, &stale)
	return cmd
}

func printLock(w io.Writer, l *holdfastv1.Lock) error {
	fmt.Fprintf(w, "%s: %d holding, %d waiting", printable(l.GetName()), l.GetHoldersTotal(), l.GetWaitersTotal())
	if l.GetPermits() > 0 {
		fmt.Fprintf(w, ", %s taken", formatPermits(l))
	}
	fmt.Fprintln(w)
	if len(l.GetHolders()) > 0 {
		fmt.Fprintln(w)
		t := newTable(w, "HELD BY", "MODE", "GRANT", "TOKEN", "DEPTH", "AGE", "EXPIRES IN", "PARENTS", "METADATA")
		for _, h := range l.GetHolders() {
			mode := formatAmountOn(l, h.GetMode(), h.GetGrant().GetClaims())
			if h.GetImplied() {
				mode += " (implied)"
			}
			g := h.GetGrant()
			holder := withPrincipal(ownerName(h.GetSessionId(), h.GetOwner()), h.GetPrincipal())
			t.row(holder, mode, grantRef(g.GetId(), h.GetSessionId()), formatID(g.GetToken()),
				fmt.Sprint(g.GetDepth()), formatDuration(h.GetAge()), formatDuration(g.GetExpiresIn()),
				formatParents(h.GetParentGrantIds()), formatHolder(0, "", h.GetMetadata(), h.GetSessionMetadata()))
		}
		if err := t.flush(); err != nil {
			return err
		}
	}
	if len(l.GetWaiters()) > 0 {
		fmt.Fprintln(w)
		t := newTable(w, "WAITING", "MODE", "POSITION", "PRIORITY", "REQUEST", "AGE", "TIMEOUT IN", "CLAIMS", "METADATA")
		for _, r := range l.GetWaiters() {
			waiter := withPrincipal(ownerName(r.GetSessionId(), r.GetOwner()), r.GetPrincipal())
			t.row(waiter, formatAmountOn(l, r.GetMode(), r.GetClaims()), formatPosition(r),
				fmt.Sprint(r.GetPriority()), fmt.Sprint(r.GetRequestId()), formatDuration(r.GetAge()),
				formatDuration(r.GetWaitLeft()), formatClaims(r.GetClaims()), cmp.Or(r.GetMetadata(), r.GetSessionMetadata()))
		}
		if err := t.flush(); err != nil {
			return err
		}
	}
	for _, g := range l.GetTombstones() {
		if g.GetMinHold() {
			fmt.Fprintf(w, "\nminimum hold (%s): %s remaining after grant %d ended\n",
				formatAmount(g), formatDuration(g.GetExpiresIn()), g.GetGrantId())
			continue
		}
		fmt.Fprintf(w, "\nlock delay (%s): %s remaining after grant %d ended without a release\n",
			formatAmount(g), formatDuration(g.GetExpiresIn()), g.GetGrantId())
	}
	return nil
}
