package cli

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/xhit/go-str2duration/v2"
)

// durationValue adds the units d (24h) and w (7d) to a duration flag.
type durationValue struct{ pflag.Value }

func (v durationValue) Set(s string) error {
	d, err := str2duration.ParseDuration(s)
	if err != nil {
		return errors.New("must be a duration such as 500ms, 30s, 5m, 1h30m or 30d")
	}
	return v.Value.Set(d.String())
}

// acceptDays applies durationValue to every duration flag of cmd and its subcommands.
func acceptDays(cmd *cobra.Command) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = durationValue{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // keeps "(default 0s)" out of the help
		}
	})
	for _, sub := range cmd.Commands() {
		acceptDays(sub)
	}
}
