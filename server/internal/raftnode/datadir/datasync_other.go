//go:build !linux

package datadir

import "os"

// Datasync makes the data of f durable.
func datasync(f *os.File) error { return f.Sync() }
