package holdfast

import (
	"fmt"
	"os"
	"path/filepath"
)

// defaultMetadata describes this process (HF-11.19). It does not read os.Args, which a program may
// have shifted so that it starts with an argument.
func defaultMetadata() string {
	program, err := os.Executable()
	if err != nil {
		program = "go"
	}
	host, err := os.Hostname()
	if err != nil || host == "" {
		host = "unknown host"
	}
	return formatMetadata(filepath.Base(program), host, os.Getpid())
}

func formatMetadata(program, host string, pid int) string {
	// The conversion through runes replaces invalid UTF-8, and the precision counts runes.
	return string([]rune(fmt.Sprintf("%.64s, %.64s, pid %d", program, host, pid)))
}
