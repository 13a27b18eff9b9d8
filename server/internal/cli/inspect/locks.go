package inspect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newListCommand(env *cmdutil.Env) *cobra.Command {
	list := &cmdutil.Listing{Env: env, Nothing: "no locks", Field: "locks", Header: []string{"NAME", "MODE", "HOLDERS", "WAITING", "TOKEN", "AGE", "HOLDER"}}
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
			if limit < 0 {
				return exit.Usagef("omit --limit to list all locks", "--limit must not be negative")
			}
			prefix := cmdutil.PrefixArgument(args)
			return list.Run(cmd.Context(), func(namespace string) (proto.Message, error) {
				request := &holdfastv1.ListLocksRequest{Namespace: namespace, Prefix: prefix, Stale: list.Stale}
				res, err := env.EachLockPage(cmd.Context(), request, limit, func(page *holdfastv1.ListLocksResponse) error {
					if env.Format == output.JSON {
						return output.AppendJSON(list.JSON(), page.GetLocks())
					}
					countOutages(cmd.Context(), env, namespace, page)
					for _, l := range page.GetLocks() {
						list.Row(lockRow(l)...)
					}
					return nil
				})
				if err == nil && prefix != "" && env.Format == output.Text {
					noteCover(cmd.Context(), list, namespace, prefix)
				}
				return res, err
			})
		},
	}
	list.AddFlags(cmd)
	cmd.Flags().IntVar(&limit, "limit", 0, "maximum number of locks to list in each namespace (default: all)")
	return cmd
}

// noteCover points out what blocks a prefix from above. A caller that may list only some names below the
// prefix cannot read it, and gets just the list.
func noteCover(ctx context.Context, list *cmdutil.Listing, namespace, prefix string) {
	res, err := cmdutil.Invoke(ctx, list.Env, true, (*cmdutil.Node).GetLock, &holdfastv1.GetLockRequest{Name: prefix, Namespace: namespace, Stale: list.Stale})
	if err == nil && len(res.GetLock().GetCoveredBy()) > 0 {
		var text strings.Builder
		printCover(&text, res.GetLock())
		list.Note(strings.TrimSpace(text.String()))
	}
}

// cachedSuffix marks a grant that its client may be keeping between uses.
const cachedSuffix = " (cached)"

// lockRow summarizes a lock using its first explicit holder, or else its first implied holder.
func lockRow(l *holdfastv1.Lock) []string {
	row := []string{l.GetName(), formatPermits(l), fmt.Sprint(l.GetHoldersTotal()), fmt.Sprint(l.GetWaitersTotal()), "", "", ""}
	if len(l.GetHolders()) == 0 {
		switch tombstones := l.GetTombstones(); {
		case len(tombstones) > 0 && tombstones[0].GetMinHold():
			row[6] = "(minimum hold)"
		case len(tombstones) > 0:
			row[6] = "(lock delay)"
		case l.GetFreeze() != nil:
			row[6] = "(frozen)"
		}
		return row
	}
	first := l.GetHolders()[0]
	if i := slices.IndexFunc(l.GetHolders(), func(h *holdfastv1.Holder) bool { return !h.GetImplied() }); i >= 0 {
		first = l.GetHolders()[i]
	}
	row[1] = cmp.Or(row[1], output.ModeName(first.GetMode()))
	if first.GetGrant().GetCached() {
		row[1] += cachedSuffix
	}
	row[4] = formatID(first.GetGrant().GetToken())
	row[5] = output.Duration(first.GetAge())
	row[6] = formatHolder(first.GetSessionId(), first.GetOwner(), first.GetMetadata(), first.GetSessionMetadata())
	return row
}

// formatHolder returns the owner's name followed by the first non-empty metadata string.
func formatHolder(session uint64, owner string, metadata ...string) string {
	name := output.OwnerName(session, owner)
	if m := cmp.Or(metadata...); m != "" {
		return strings.TrimLeft(name+" "+m, " ")
	}
	return name
}

func newGetCommand(env *cmdutil.Env) *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:     "get NAME",
		Short:   "Show a lock's holders, waiters and lock delays, and what covers it",
		Example: `  holdfast get orders/42`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &holdfastv1.GetLockRequest{Name: args[0], Namespace: env.Namespace, Stale: stale}
			res, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).GetLock, request)
			if err != nil {
				return err
			}
			if env.Format == output.JSON {
				return output.PrintJSON(env.Stdout, res)
			}
			countOutages(cmd.Context(), env, env.Namespace, res)
			err = printLock(env.Stdout, res.GetLock())
			printCover(env.Stdout, res.GetLock())
			printControls(env, res.GetLock(), res.GetStamp())
			return err
		},
	}
	cmdutil.AddStaleFlag(cmd, &stale)
	return cmd
}

// printCover prints what blocks a name from above, if anything does.
func printCover(w io.Writer, l *holdfastv1.Lock) {
	if len(l.GetCoveredBy()) > 0 {
		fmt.Fprintf(w, "\n%s is covered by:\n", output.Printable(l.GetName()))
	}
	for _, s := range l.GetCoveredBy() {
		fmt.Fprintln(w, "  "+formatStep(s))
	}
}

func printLock(w io.Writer, l *holdfastv1.Lock) error {
	fmt.Fprintf(w, "%s: %d holding, %d waiting", output.Printable(l.GetName()), l.GetHoldersTotal(), l.GetWaitersTotal())
	if l.GetPermits() > 0 {
		fmt.Fprintf(w, ", %s taken", formatPermits(l))
	}
	if len(l.GetCoveredBy()) > 0 {
		fmt.Fprint(w, ", covered")
	}
	fmt.Fprintln(w)
	if len(l.GetHolders()) > 0 {
		fmt.Fprintln(w)
		t := output.NewTable(w, "HELD BY", "MODE", "GRANT", "TOKEN", "DEPTH", "AGE", "EXPIRES IN", "PARENTS", "METADATA")
		for _, h := range l.GetHolders() {
			mode := formatAmountOn(l, h.GetMode(), h.GetGrant().GetClaims())
			for _, c := range h.GetGrant().GetClaims() {
				if c.GetName() == l.GetName() {
					mode += formatSlots(c.GetSlots())
				}
			}
			if h.GetImplied() {
				mode += " (implied)"
			}
			g := h.GetGrant()
			if g.GetCached() {
				mode += cachedSuffix
			}
			holder := withPrincipal(output.OwnerName(h.GetSessionId(), h.GetOwner()), h.GetPrincipal())
			t.Row(holder, mode, output.GrantRef(g.GetId(), h.GetSessionId()), formatID(g.GetToken()),
				fmt.Sprint(g.GetDepth()), output.Duration(h.GetAge()), output.Duration(g.GetExpiresIn()),
				formatParents(h.GetParentGrantIds()), formatHolder(0, "", h.GetMetadata(), h.GetSessionMetadata()))
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	if len(l.GetWaiters()) > 0 {
		fmt.Fprintln(w)
		t := output.NewTable(w, "WAITING", "MODE", "POSITION", "PRIORITY", "REQUEST", "AGE", "TIMEOUT IN", "CLAIMS", "METADATA")
		for _, r := range l.GetWaiters() {
			waiter := withPrincipal(output.OwnerName(r.GetSessionId(), r.GetOwner()), r.GetPrincipal())
			t.Row(waiter, formatAmountOn(l, r.GetMode(), r.GetClaims()), formatPosition(r),
				fmt.Sprint(r.GetPriority()), fmt.Sprint(r.GetRequestId()), output.Duration(r.GetAge()),
				output.Duration(r.GetWaitLeft()), output.Claims(r.GetClaims()), cmp.Or(r.GetMetadata(), r.GetSessionMetadata()))
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	for _, g := range l.GetTombstones() {
		kind, ended := "lock delay", "ended without a release"
		if g.GetMinHold() {
			kind, ended = "minimum hold", "ended"
		}
		fmt.Fprintf(w, "\n%s (%s): %s remaining after grant %d %s\n", kind, output.Amount(g)+formatSlots(g.GetSlots()),
			output.Duration(g.GetExpiresIn()), g.GetGrantId(), ended)
	}
	return nil
}

// formatPosition shows why a deferred request waits although the lock may be free.
func formatPosition(w *holdfastv1.Waiter) string {
	if w.GetDeferred() {
		return "deferred"
	}
	return strconv.Itoa(int(w.GetPosition()))
}

// withPrincipal appends the principal, if there is one, to the name of a session or owner.
func withPrincipal(name, principal string) string {
	if principal == "" {
		return name
	}
	return name + " (" + principal + ")"
}

func formatID(id int64) string {
	if id == 0 {
		return ""
	}
	return strconv.FormatInt(id, 10)
}

// formatParents formats a holder's parent grant IDs for a table.
func formatParents(ids []int64) string {
	items := make([]string, len(ids))
	for i, id := range ids {
		items[i] = strconv.FormatInt(id, 10)
	}
	return strings.Join(items, ",")
}

// formatAmountOn is like output.Amount for a holder or waiter that has the given mode on a lock.
func formatAmountOn(l *holdfastv1.Lock, mode holdfastv1.Mode, claims []*holdfastv1.Claim) string {
	for _, c := range claims {
		if c.GetName() == l.GetName() && c.GetTake() > 0 {
			return output.Amount(c)
		}
	}
	return output.ModeName(mode)
}

// formatSlots returns a suffix for a number of permits, such as ": slots 0,3", or "" if they are not numbered.
func formatSlots(slots []uint32) string {
	switch len(slots) {
	case 0:
		return ""
	case 1:
		return ": slot " + output.Slots(slots)
	default:
		return ": slots " + output.Slots(slots)
	}
}

// formatPermits returns the usage of a semaphore, such as "2/5 permits", or "" for another lock.
func formatPermits(l *holdfastv1.Lock) string {
	if l.GetPermits() == 0 {
		return ""
	}
	return fmt.Sprintf("%d/%d permits", l.GetPermitsTaken(), l.GetPermits())
}

// printControls prints a lock's freeze, and the minimum holds and release requests of its holders.
func printControls(env *cmdutil.Env, l *holdfastv1.Lock, now *holdfastv1.Stamp) {
	if f := l.GetFreeze(); f != nil {
		fmt.Fprintf(env.Stdout, "\nfreeze of %s: %s\n", output.Prefix(f.GetPrefix()), output.Printable(f.GetReason()))
	}
	for _, h := range l.GetHolders() {
		g := h.GetGrant()
		if h.GetMinHoldLeft() != nil {
			fmt.Fprintf(env.Stdout, "\ngrant %d has %s of its minimum hold remaining\n", g.GetId(), output.Duration(h.GetMinHoldLeft()))
		}
		if n := g.GetReleaseRequested(); n != nil {
			fmt.Fprintf(env.Stdout, "\ngrant %d was asked to release (%s)%s\n", g.GetId(),
				output.JoinDetails(output.Enum(n.GetCause().String(), "RELEASE_CAUSE_"), output.Printable(n.GetReason())), output.Revocation(g, now))
		}
	}
}
