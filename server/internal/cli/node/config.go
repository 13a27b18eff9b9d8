package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store/blobstore"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing/otlp"
)

func newConfigCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{Use: "config", Short: "Work with a node's configuration"}, newConfigCheckCommand(env))
}

func newConfigCheckCommand(env *cmdutil.Env) *cobra.Command {
	var skipFiles, show bool
	cmd := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Validate a node's configuration without starting it",
		Long: `Validate the settings that 'holdfast server' would use, and the certificates, keys and
other files that they refer to. The command reads the same environment variables and
accepts the same flags as the server. FILE is short for --config FILE.

It opens no port and writes no file, so it is safe to run beside a running node.`,
		Example: `  holdfast config check /etc/holdfast/holdfast.yaml
  holdfast config check holdfast.yaml --name n1 --skip-files --print`,
		Args: cobra.MaximumNArgs(1), PreRunE: rejectTLSFlags,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				if cmd.Flags().Changed("config") {
					return exit.Usagef("a node reads one configuration file", "FILE cannot be combined with --config")
				}
				_ = cmd.Flags().Set("config", args[0]) // a string flag accepts any value
			}
			for _, warning := range config.CheckEnvironment(os.Environ()) {
				fmt.Fprintln(env.Stderr, "warning:", output.Printable(warning))
			}
			settings, _, err := loadSettings(cmd.Flags())
			if err == nil && !skipFiles {
				err = cmp.Or(settings.CheckFiles(), checkBackupStore(cmd.Context(), settings.Backup.URL))
			}
			if err != nil {
				return err
			}
			export, _ := settings.Tracing.Resolve(os.Getenv) // loadSettings has reported its error
			warnings := append(settings.Warnings(!skipFiles), export.Warnings...)
			if !skipFiles && export.URL != nil {
				if _, err := otlp.New(otlp.Config{URL: export.URL, GRPC: export.GRPC}); err != nil {
					warnings = append(warnings, "tracing is off: "+err.Error())
				}
			}
			if !skipFiles && !settings.Bootstrap && len(settings.Join) == 0 && isMissingOrEmpty(settings.Dir) {
				warnings = append(warnings, "the data directory is empty, so the node will not start until you set bootstrap or join")
			}
			for _, warning := range warnings {
				fmt.Fprintln(env.Stderr, "warning:", output.Printable(warning))
			}
			return printCheckedSettings(env, settings, show)
		},
	}
	config.AddFlags(cmd.Flags())
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Name != "config" }) // listed under `server`
	cmd.Flags().BoolVar(&skipFiles, "skip-files", false, "do not read the files that the settings refer to")
	cmd.Flags().BoolVar(&show, "print", false, "print the effective settings, without secrets")
	return cmd
}

// checkBackupStore opens the store as a starting node does, which does not use the network.
func checkBackupStore(ctx context.Context, url string) error {
	if url == "" {
		return nil
	}
	location, err := store.Parse(url)
	if err == nil {
		_, err = location.Open(ctx, blobstore.Open)
	}
	if err != nil {
		return exit.Usagef("see docs/guides/backup.md, and give this command the node's variables, such as AWS_REGION", "--backup-url: %v", err)
	}
	return nil
}

func isMissingOrEmpty(dir string) bool {
	entries, err := os.ReadDir(dir)
	return errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0
}

// loadSettings reads and validates the settings of `server`.
func loadSettings(flags *pflag.FlagSet) (*config.Config, serve.Config, error) {
	settings, err := config.Load(flags, os.Getenv)
	if err == nil {
		_, err = settings.Tracing.Resolve(os.Getenv)
	}
	if err != nil {
		return nil, serve.Config{}, exit.Usagef(exit.From(err).Hint, "%v", err)
	}
	node, err := serve.NewConfig(settings)
	return settings, node, err
}

func printCheckedSettings(env *cmdutil.Env, settings *config.Config, show bool) error {
	switch {
	case show && env.Format == output.JSON:
		return env.PrintJSON(settings.Redacted())
	case show:
		encoder := yaml.NewEncoder(env.Stdout)
		encoder.SetIndent(2)
		return encoder.Encode(settings.Redacted())
	case env.Format == output.JSON:
		fmt.Fprintln(env.Stdout, `{"valid":true}`)
	default:
		fmt.Fprintln(env.Stdout, "configuration is valid")
	}
	return nil
}
