package locks

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// permitFlags make `acquire` and `lock` take permits of a semaphore (HF-27.1).
type permitFlags struct {
	permits  int
	take     int      // after checkPermits, positive if any of the flags was given
	numbered bool     // HF-27.10
	items    []string // only for `lock`; one for each slot
}

// registerPermits must be called after the mode flags have been added.
func (f *permitFlags) registerPermits(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.permits, "permits", 0, "use the name as a semaphore with this many permits (1 to 1000000)")
	cmd.Flags().IntVar(&f.take, "take", 0, "number of permits to take (default: 1); without --permits, the policy sets the total")
	cmd.Flags().BoolVar(&f.numbered, "numbered", false, "give each permit a slot: a number from 0 that no other holder has")
	for _, flag := range []string{"permits", "take", "numbered"} {
		cmd.MarkFlagsMutuallyExclusive(flag, "shared")
		cmd.MarkFlagsMutuallyExclusive(flag, "mode")
	}
}

// registerItems must be called after registerPermits.
func (f *permitFlags) registerItems(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.items, "item", nil, "use the name as a pool, and take any free one of these items (repeatable)")
	for _, flag := range []string{"permits", "take", "shared", "mode"} {
		cmd.MarkFlagsMutuallyExclusive("item", flag)
	}
}

// checkPermits validates the flags. The server cannot, because it treats 0 as unset.
func (f *permitFlags) checkPermits(cmd *cobra.Command) error {
	if cmd.Flags().Changed("permits") && (f.permits < 1 || f.permits > policy.MaxPermits) {
		return exit.Usagef("omit --permits for an ordinary lock", "--permits must be between 1 and %d", policy.MaxPermits)
	}
	if limit := cmp.Or(f.permits, policy.MaxPermits); cmd.Flags().Changed("take") && (f.take < 1 || f.take > limit) {
		return exit.Usagef("omit --take to take one permit", "--take must be between 1 and %d", limit)
	}
	if slices.Contains(f.items, "") {
		return exit.Usagef("for example --item pixel --item iphone", "--item must not be empty")
	}
	for i, item := range f.items {
		if err := parse.Visible(item); err != nil {
			return exit.Usagef("", "--item %q %v", item, err)
		}
		if slices.Contains(f.items[:i], item) {
			return exit.Usagef("list each item once", "--item %q is repeated, so it would have two holders", item)
		}
	}
	if len(f.items) > 0 {
		f.permits, f.numbered = len(f.items), true
	}
	if f.permits > 0 || f.numbered {
		f.take = max(f.take, 1)
	}
	return nil
}

// checkNames rejects a name that looks like another, whose holders it would not exclude. It also rejects several
// numbered semaphores, because there is only one place to report slots.
func (f *permitFlags) checkNames(names []string) error {
	for _, name := range names {
		if err := parse.Name(name); err != nil {
			return exit.Usagef("", "lock name %q %v", name, err)
		}
	}
	if f.numbered && len(names) > 1 {
		return exit.Usagef("repeat --item for each item, and nest commands to use several pools", "--numbered and --item take one name")
	}
	return nil
}

// slotVariables returns the environment entries for a command whose grant has these slots. Without slots there
// are none, so that a command keeps the item of an enclosing one.
func (f *permitFlags) slotVariables(slots []int) []string {
	if len(slots) == 0 {
		return nil
	}
	item := ""
	if len(f.items) > 0 {
		item = f.items[slots[0]] // the SDK rejects a slot beyond the permits that it named
	}
	return []string{"HOLDFAST_SLOT=" + output.Slots(slots), "HOLDFAST_ITEM=" + item}
}
