// Command holdfast-fixtures writes a set of format fixtures with a holdfast binary.
package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfast-dev/holdfast/server/test/formats"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: holdfast-fixtures BINARY NEW-DIRECTORY")
		os.Exit(2)
	}
	binary, err := filepath.Abs(os.Args[1])
	if err == nil {
		err = formats.Record(binary, os.Args[2])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}
