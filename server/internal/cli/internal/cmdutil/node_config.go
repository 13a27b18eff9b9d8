package cmdutil

import (
	"cmp"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/config"
)

// AddNodeConfigFlag adds --config to a command that works on a node's files. provides lists the settings that
// the command takes from it.
func AddNodeConfigFlag(cmd *cobra.Command, provides string) {
	cmd.Flags().String("config", "", "the node's configuration `file`, which provides "+provides+" (env: HOLDFAST_CONFIG)")
}

// NodeConfig returns the settings that `holdfast server` would use with the command's --config, and reports
// whether there is such a file. Without one, only Dir, Name and Encryption are set. In both cases, the command's
// --dir, --name and --encryption-key take precedence. Authentication is always off.
func NodeConfig(cmd *cobra.Command) (settings *config.Config, hasFile bool, err error) {
	flag := func(name string) string {
		value, _ := cmd.Flags().GetString(name) // empty if the command has no such flag
		return value
	}
	path := os.Getenv("HOLDFAST_CONFIG")
	if cmd.Flags().Changed("config") {
		path = flag("config")
	}
	if path == "" {
		return &config.Config{
			Dir: flag("dir"), Name: cmp.Or(flag("name"), os.Getenv("HOLDFAST_NODE_NAME")),
			Encryption: config.Encryption{Key: cmp.Or(flag("encryption-key"), os.Getenv("HOLDFAST_ENCRYPTION_KEY"))},
		}, false, nil
	}
	server := pflag.NewFlagSet("server", pflag.ContinueOnError)
	config.AddFlags(server)
	for _, name := range []string{"config", "dir", "name", "encryption-key"} {
		if value := flag(name); value != "" {
			_ = server.Set(name, value) // these accept any text
		}
	}
	// These commands authenticate no one. The file may have an admin token, and leave TLS to the node's flags.
	_ = server.Set("auth-enabled", "false")
	if settings, err = config.Load(server, os.Getenv); err != nil {
		return nil, false, exit.Usagef(exit.From(err).Hint, "%v", err)
	}
	return settings, true, nil
}
