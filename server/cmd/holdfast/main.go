// Command holdfast is the Holdfast server and command-line client. The commands are implemented in
// package cli.
package main

import (
	"os"

	"github.com/holdfast-dev/holdfast/server/internal/cli"
)

// version is set at link time with -X main.version=v1.2.3.
var version string

func main() {
	os.Exit(cli.Main(version))
}
