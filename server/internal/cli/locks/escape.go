package locks

import (
	"fmt"

	"github.com/spf13/cobra"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newEscapeCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "escape STRING",
		Short: "Convert any string into one segment of a lock name",
		Long: `Convert a string such as a URL or a file path into one valid segment of a lock name.
Every SDK produces the same result (HF-1.5). Put -- before a string that may start with
a dash. This command does not contact the server.`,
		Example: `  holdfast lock "crawl/$(holdfast escape -- "$url")" -- ./crawl "$url"`,
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			segment := holdfast.EscapeSegment(args[0])
			if env.Format == output.JSON {
				return env.PrintJSON(map[string]string{"segment": segment})
			}
			_, err := fmt.Fprintln(env.Stdout, segment)
			return err
		},
	}
}
