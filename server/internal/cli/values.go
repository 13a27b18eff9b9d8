package cli

import (
	"cmp"
	"errors"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/xhit/go-str2duration/v2"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

// parseValues makes cmd and its subcommands parse durations, numbers and paths as the configuration does.
func parseValues(cmd *cobra.Command) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "duration":
			f.Value = normalizedValue{f.Value, normalizeDuration}
			if f.DefValue == "0s" {
				f.DefValue = "0" // keeps "(default 0s)" out of the help
			}
		case "int", "int32", "int64", "uint", "uint32", "uint64":
			f.Value = normalizedValue{f.Value, parse.Decimal} // pflag would read 010 as 8
		case "float64":
			f.Value = normalizedValue{f.Value, normalizeFloat}
		}
	})
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(checkEmptyFlags(cmd), checkPaths(cmd, args)); err != nil {
				return err
			}
			return run(cmd, args)
		}
	}
	for _, sub := range cmd.Commands() {
		parseValues(sub)
	}
}

// normalizedValue rewrites the text of a flag before pflag parses it.
type normalizedValue struct {
	pflag.Value
	normalize func(string) (string, error)
}

func (v normalizedValue) Set(s string) error {
	s, err := v.normalize(s)
	if err != nil {
		return err
	}
	return v.Value.Set(s)
}

// normalizeDuration adds the units d (24h) and w (7d).
func normalizeDuration(s string) (string, error) {
	d, err := str2duration.ParseDuration(s)
	if err != nil {
		return "", errors.New("must be a duration such as 500ms, 30s, 5m, 1h30m or 30d")
	}
	return d.String(), nil
}

func normalizeFloat(s string) (string, error) {
	_, err := parse.Float(s)
	return s, err
}

// checkEmptyFlags refuses an empty value, as from an unset shell variable, where a command would otherwise act on
// another target, as another principal or without a safeguard. For example, `cluster recover --to ""` would
// rewrite --dir instead of a copy.
func checkEmptyFlags(cmd *cobra.Command) error {
	for _, name := range []string{"namespace", "auth-token-file", "auth-token-command", "dir", "to", "cluster", "encryption-key"} {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
			return exit.Usagef("check the shell variable, or omit the flag", "--%s: is empty", name)
		}
	}
	return nil
}

// pathArgsPattern matches the usage line of a command whose arguments are paths, and captures their name.
var pathArgsPattern = regexp.MustCompile(`^\S+ \[?(FILE|DIR|PATH)(\]|\.\.\.)?$`)

// checkPaths checks the flags and arguments that the help calls a file or directory. That cannot happen while
// they are parsed, because pflag's errors quote the value, which may be a secret.
func checkPaths(cmd *cobra.Command, args []string) (err error) {
	check := func(name string, paths ...string) {
		for _, path := range paths {
			if invalid := parse.Path(path); invalid != nil && err == nil {
				err = exit.Usagef("", "%s: %v", name, invalid)
			}
		}
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "dir" && !strings.Contains(f.Usage, "`file`") && !strings.Contains(f.Usage, "`directory`") {
			return
		}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			check("--"+f.Name, list.GetSlice()...)
		} else {
			check("--"+f.Name, f.Value.String())
		}
	})
	if match := pathArgsPattern.FindStringSubmatch(cmd.Use); match != nil {
		check(match[1], args...)
	}
	return err
}
