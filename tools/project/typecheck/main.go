// Command typecheck checks that packages are valid for another operating system. It reads their source,
// which is several times faster than compiling them and their dependencies.
//
// Usage: typecheck ROOT GOOS PATTERN...
package main

import (
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: typecheck ROOT GOOS PATTERN...")
		os.Exit(2)
	}
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.LoadAllSyntax,
		Dir:  os.Args[1],
		Env:  append(os.Environ(), "GOOS="+os.Args[2], "GOWORK="),
	}, os.Args[3:]...)
	if err != nil || len(loaded) == 0 {
		fmt.Fprintf(os.Stderr, "typecheck: loaded %d packages: %v\n", len(loaded), err)
		os.Exit(1)
	}
	if packages.PrintErrors(loaded) > 0 {
		os.Exit(1)
	}
}
