// Command holdfast-next builds a server with one more semantics version, for the upgrade tests.
//
//	holdfast-next OUTPUT
package main

import (
	"log"
	"os"

	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: holdfast-next OUTPUT")
	}
	if err := testbinary.BuildNextRelease(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
