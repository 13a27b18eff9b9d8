package security

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func newResizeCommand(env *cmdutil.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "resize NAME (PERMITS | none)",
		Short: "Change the number of permits of a semaphore, even while it is in use",
		Long: `Set the size of one semaphore. It takes effect at once, and overrides the number that
callers specify. Shrinking takes no permit from a holder, but fails the waiters that
need more than the new size.

The size is the setting 'resize' of the name's lock policy, so it requires the admin
action, and 'holdfast policy apply' removes it unless the file has it. The rest of the
policy is unchanged. The value none removes the setting: the semaphore then keeps its
size until it is idle, and callers that specify another number fail until then.`,
		Example: `  holdfast resize gpus 8
  holdfast resize gpus none`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			size, err := parseSize(args[1])
			if err != nil {
				return err
			}
			return runResize(cmd.Context(), env, args[0], size, dryRun)
		},
	}
	addChangeFlags(env, cmd, &dryRun)
	return cmd
}

// parseSize returns 0 for none.
func parseSize(text string) (uint32, error) {
	if text == "none" {
		return 0, nil
	}
	size, err := parse.Uint(text, 32)
	if err != nil || size == 0 || size > policy.MaxPermits || text[0] == '+' { // +2 may be meant as two more
		return 0, exit.Usagef("for example 'holdfast resize gpus 8'; to admit nobody, use 'holdfast freeze'",
			"the number of permits must be between 1 and %d, or none, not %q", policy.MaxPermits, text)
	}
	return uint32(size), nil
}

func runResize(ctx context.Context, env *cmdutil.Env, name string, size uint32, dryRun bool) error {
	namespace := cmp.Or(env.Namespace, "default")
	if err := lockname.Validate(name); err != nil {
		return exit.Usagef("resize applies to one semaphore, not to a prefix", "invalid name %q: %v", name, err)
	}
	if err := lockname.ValidateNamespace(namespace); err != nil {
		return exit.Usagef("resize applies to one namespace", "invalid namespace %q: %v", namespace, err)
	}
	if err := requireHome(ctx, env, namespace); err != nil {
		return err
	}
	var note string
	err := editPolicies(ctx, env, dryRun, func(_ *cmdutil.Deployment, drafts []draft) (err error) {
		for _, d := range drafts {
			if !d.serves(namespace) {
				continue
			}
			if note, err = reviewResize(ctx, d.cluster.Env, namespace, name, size); err != nil {
				return err
			}
			setResize(d.Document, namespace, name, size)
		}
		return nil
	})
	if err == nil && note != "" && env.Format == output.Text {
		fmt.Fprintln(env.Stderr, "note:", note)
	}
	return err
}

// setResize changes one setting, and removes an entry that has no others.
func setResize(d *policy.Document, namespace, name string, size uint32) {
	i := slices.IndexFunc(d.Locks, func(l policy.LockPolicy) bool { return l.Namespace == namespace && l.Prefix == name })
	switch {
	case i < 0 && size > 0:
		d.Locks = append(d.Locks, policy.LockPolicy{Namespace: namespace, Prefix: name, LockSettings: policy.LockSettings{Resize: size}})
	case i >= 0 && d.Locks[i].Resize != size:
		d.Locks[i].Resize = size
		if d.Locks[i].LockSettings == (policy.LockSettings{}) {
			d.Locks = slices.Delete(d.Locks, i, i+1)
		}
	}
}

// reviewResize refuses to resize a running partition group, and returns what else the operator may not expect.
// An administrator who may not read the lock gets neither.
func reviewResize(ctx context.Context, env *cmdutil.Env, namespace, name string, size uint32) (note string, err error) {
	read := func(name string) (*holdfastv1.Lock, error) {
		res, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).GetLock, &holdfastv1.GetLockRequest{Name: name, Namespace: namespace})
		if cmdutil.IsDenied(err) {
			err = nil
		}
		return res.GetLock(), err
	}
	if size == 0 {
		return "", nil
	}
	lock, err := read(name)
	if lock == nil {
		return "", err
	}
	if lock.GetPermits() == 0 {
		return fmt.Sprintf("%s is not in use as a semaphore in namespace %s; the size applies once it is", output.Printable(name), namespace), nil
	}
	if group, ok := strings.CutSuffix(name, cmdutil.GroupMembersSuffix); ok {
		parts, err := read(group + cmdutil.GroupPartsSuffix)
		if err != nil {
			return "", err
		}
		if parts.GetHoldersTotal() > 0 {
			return "", exit.Errorf(exit.Failed, "to change the number of partitions, stop all members and start them with the new number",
				"%s belongs to the partition group %s, which cannot be resized", name, group)
		}
	}
	if taken := lock.GetPermitsTaken(); taken > size {
		return fmt.Sprintf("%d permits are taken; their holders keep them, and others wait until fewer than %d are", taken, size), nil
	}
	return "", nil
}
