package locks

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// permitFlags make `acquire` and `lock` take permits of a semaphore (HF-27.1).
type permitFlags struct {
	permits int
	take    int // after checkPermits, positive if either flag was given
}

// registerPermits must be called after the mode flags have been added.
func (f *permitFlags) registerPermits(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.permits, "permits", 0, "use the name as a semaphore with this many permits (1 to 1000000)")
	cmd.Flags().IntVar(&f.take, "take", 0, "number of permits to take (default: 1); without --permits, the policy sets the total")
	for _, flag := range []string{"permits", "take"} {
		cmd.MarkFlagsMutuallyExclusive(flag, "shared")
		cmd.MarkFlagsMutuallyExclusive(flag, "mode")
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
	if f.permits > 0 {
		f.take = max(f.take, 1)
	}
	return nil
}
