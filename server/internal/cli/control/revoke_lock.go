package control

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

func newRevokeLockCommand(env *cmdutil.Env, reason *string) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "lock NAME", Short: "Revoke the grants that hold a lock", Args: cobra.ExactArgs(1),
		Long: `Show the holders of NAME, ask for confirmation, and revoke exactly those grants, with any other
names that they hold. For a shared lock or a semaphore, these are all of its holders; to choose
one, use 'revoke grant'. A client that acquires the lock in the meantime keeps it.

Locks above and below NAME are not revoked. If they still block it, or a confirmed holder was
replaced by another, the command lists them and exits with 1.`,
		Example: `  holdfast revoke lock nightly-report --dry-run
  holdfast revoke lock nightly-report --reason "stuck since noon"`,
		RunE: cmdutil.Interruptible(func(ctx context.Context, _ *cobra.Command, args []string) error {
			return revokeLock(ctx, env, args[0], *reason, dryRun)
		}),
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show who would lose locks and who would be next")
	env.AddYesFlag(cmd)
	return cmd
}

func revokeLock(ctx context.Context, env *cmdutil.Env, name, reason string, dryRun bool) error {
	res, err := getLock(ctx, env, name)
	if err != nil {
		return err
	}
	holders := slices.DeleteFunc(slices.Clone(res.GetLock().GetHolders()), (*holdfastv1.Holder).GetImplied)
	if len(holders) == 0 {
		return explainNoHolder(ctx, env, res.GetLock())
	}
	first := holders[0]
	if dryRun && len(holders) == 1 {
		return previewRevoke(ctx, env, first.GetSessionId(), first.GetGrant().GetId())
	}
	denied, err := firstDenied(ctx, env, holders)
	if err != nil {
		return err
	}
	if denied != nil && !dryRun {
		return exit.Errorf(exit.Denied, exit.DeniedHint, "nothing was revoked, because you may not revoke grant=%s, which holds %s",
			output.GrantRef(denied.GetGrant().GetId(), denied.GetSessionId()), output.ClaimsShort(denied.GetGrant().GetClaims()))
	}
	effects, err := describeEffects(ctx, env, res.GetLock(), holders)
	if err != nil {
		return err
	}
	if dryRun {
		res.Lock.Holders = holders
		summary := "Nothing was changed. The revocation would end " + output.Pluralize(len(holders), "grant") + "."
		if denied != nil {
			summary += "\n" + notAllowedNote
		}
		return env.PrintResult(res, "%s\n\n%s", strings.Join(effects, "\n"), summary)
	}
	action := fmt.Sprintf("revoke %s of %s %s", output.Pluralize(len(holders), "grant"), name, env.InNamespace())
	if err := env.Confirm(ctx, action, effects...); err != nil {
		return err
	}
	revoked, err := revokeHolders(ctx, env, holders, reason)
	if err != nil {
		return err
	}
	return checkLockRevoked(ctx, env, res, revoked, len(holders))
}

// firstDenied returns a holder that the caller may not revoke, or nil. Revoking only the others would
// interrupt their work without freeing the lock.
func firstDenied(ctx context.Context, env *cmdutil.Env, holders []*holdfastv1.Holder) (*holdfastv1.Holder, error) {
	if everywhere, err := isAllowed(ctx, env, policy.Revoke, env.Namespace, ""); everywhere || err != nil {
		return nil, err
	}
	checked := map[string]bool{}
	for _, h := range holders {
		for _, c := range h.GetGrant().GetClaims() {
			if c.GetName() == redact.Name {
				return h, nil
			}
			if checked[c.GetName()] {
				continue
			}
			checked[c.GetName()] = true
			if allowed, err := isAllowed(ctx, env, policy.Revoke, env.Namespace, c.GetName()); !allowed {
				return h, err
			}
		}
	}
	return nil, nil
}

// describeEffects returns the lines of a table. The cluster predicts who is next only for a single grant (HF-9.9).
func describeEffects(ctx context.Context, env *cmdutil.Env, l *holdfastv1.Lock, holders []*holdfastv1.Holder) (lines []string, err error) {
	preview := &holdfastv1.PreviewRevokeResponse{}
	if len(holders) == 1 {
		if preview, err = fetchPreview(ctx, env, holders[0].GetSessionId(), holders[0].GetGrant().GetId()); err != nil {
			return nil, err
		}
	} else {
		for _, h := range holders {
			preview.Lost = append(preview.Lost, &holdfastv1.HeldGrant{Holder: h})
		}
	}
	var table strings.Builder
	err = printEffects(&table, preview)
	if (len(holders) > 1 || preview.GetIncomplete()) && l.GetWaitersTotal() > 0 {
		fmt.Fprintln(&table, output.Pluralize(int(l.GetWaitersTotal()), "waiting request"), "may get the lock next")
	}
	return strings.Split(strings.TrimSuffix(table.String(), "\n"), "\n"), err
}

// revokeHolders returns the holders that it has revoked. It skips those whose grants have ended since they were listed.
func revokeHolders(ctx context.Context, env *cmdutil.Env, holders []*holdfastv1.Holder, reason string) (revoked []*holdfastv1.Holder, err error) {
	for _, h := range holders {
		grant := holdfast.GrantRef{GrantID: h.GetGrant().GetId(), SessionID: h.GetSessionId()}
		switch err := revokeGrant(ctx, env, grant, reason); {
		case err == nil:
			revoked = append(revoked, h)
		case apierror.Detail(err).GetReason() != holdfastv1.ErrorReason_ERROR_REASON_NOT_HOLDER:
			return nil, err
		case env.Format == output.Text:
			fmt.Fprintf(env.Stdout, "already ended grant=%s\n", grant)
		}
	}
	return revoked, nil
}

// checkLockRevoked fails if something other than the next waiter's turn keeps the name from being free.
func checkLockRevoked(ctx context.Context, env *cmdutil.Env, before *holdfastv1.GetLockResponse, revoked []*holdfastv1.Holder, confirmed int) error {
	var left remaining
	l := before.GetLock()
	if err := addRelatives(ctx, env, &left, l); err != nil {
		return err
	}
	for _, h := range revoked {
		if err := addSuccessors(ctx, env, &left, h.GetGrant(), h.GetSessionId(), before.GetStamp(), 0); err != nil {
			return err
		}
	}
	if len(revoked) < confirmed {
		after, err := getLock(ctx, env, l.GetName())
		if err != nil {
			return err
		}
		addHolders(&left, after.GetLock(), 0, "the lock changed hands after it was shown; if the new holder is stuck too, repeat the command")
	}
	return left.err(output.Printable(l.GetName()) + " may still be held")
}

// addRelatives adds the holders above and below a lock, and those that its truncated list omits.
func addRelatives(ctx context.Context, env *cmdutil.Env, left *remaining, l *holdfastv1.Lock) error {
	above, err := subtreeLocksAbove(ctx, env, l.GetName(), left, new(remaining))
	for _, ancestor := range above {
		addHolders(left, ancestor, 0, "to revoke a lock that covers it, name that lock")
	}
	for _, step := range l.GetCoveredBy() {
		if b := step.GetBlocker(); b.GetName() == redact.Name && b.GetKind() == holdfastv1.BlockerKind_BLOCKER_KIND_HOLDER {
			left.add("ask someone who may read the names above it", "%s", output.Blocker(b))
		}
	}
	for _, h := range l.GetHolders() {
		if h.GetImplied() {
			left.addHolder(h, "to end all locks below a name, use 'holdfast request-release' with --revoke-after")
		}
	}
	if unlisted := int(l.GetHoldersTotal()) - len(l.GetHolders()); unlisted > 0 {
		left.add(unlistedHint, "%s has %s that could not be listed", l.GetName(), output.Pluralize(unlisted, "holder"))
	}
	return err
}

// explainNoHolder returns an error that says what blocks the name instead, if anything does.
func explainNoHolder(ctx context.Context, env *cmdutil.Env, l *holdfastv1.Lock) error {
	var left remaining
	if err := addRelatives(ctx, env, &left, l); err != nil {
		return err
	}
	left.addTombstones([]*holdfastv1.Lock{l}, env.Namespace, "", func(*holdfastv1.Tombstone) bool { return true })
	summary := "nothing was revoked, because nobody holds " + output.Printable(l.GetName())
	if err := left.err(summary + " itself"); err != nil {
		return err
	}
	return exit.Errorf(exit.Failed, "find the lock with: holdfast ls --all-namespaces", "%s %s", summary, env.InNamespace())
}
