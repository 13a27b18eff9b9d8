package cmdutil

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// AddYesFlag adds --yes to a command that calls Confirm.
func (env *Env) AddYesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&env.Yes, "yes", "y", false, "do not ask for confirmation (required if stdin is not a terminal)")
}

// Confirm shows what a command is about to destroy, and returns nil if the user agrees. It asks if stdin
// is a terminal, and otherwise requires --yes. action completes the sentence "This will ...".
//
// The user may take hours to answer, so the caller must then act on exactly what it has shown: on an ID
// instead of a name, or conditionally on a revision.
func (env *Env) Confirm(ctx context.Context, action string, consequences ...string) error {
	summary := "will " + output.Printable(action)
	if len(consequences) > 0 {
		summary += ":"
	}
	for _, line := range consequences {
		summary += "\n  " + output.Printable(line)
	}
	switch {
	case env.Yes && env.Format == output.JSON:
		return nil
	case env.Yes:
		fmt.Fprintln(env.Stderr, "This", summary)
		return nil
	case !output.IsTerminal(env.Stdin):
		return &exit.Error{
			Code: exit.Usage, Multiline: true, Message: "confirmation is required, because this " + summary,
			Hint: "nothing was changed; run the command on a terminal, or add --yes",
		}
	}
	ctx, stop := CancelOnInterrupt(ctx)
	defer stop()
	fmt.Fprintf(env.Stderr, "This %s\nContinue? [y/N] ", summary)
	answers := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(env.Stdin).ReadString('\n') // anything but a yes declines
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case answer := <-answers:
		if !slices.Contains([]string{"y", "yes"}, answer) {
			return exit.Errorf(exit.Failed, "", "not confirmed; nothing was changed")
		}
		return nil
	}
}
