// Package conformance embeds the conformance cases, the transcripts and the known-failure lists in the runner.
package conformance

import (
	"embed"
	"io/fs"
)

//go:embed cases transcripts known-failing
var files embed.FS

// Cases returns the YAML case files.
func Cases() fs.FS { return subdir("cases") }

// Transcripts returns the YAML transcript files.
func Transcripts() fs.FS { return subdir("transcripts") }

// KnownFailing returns the known-failure lists, one NAME.txt per SDK.
func KnownFailing() fs.FS { return subdir("known-failing") }

func subdir(dir string) fs.FS {
	sub, err := fs.Sub(files, dir)
	if err != nil {
		panic(err) // unreachable: dir is a valid constant
	}
	return sub
}
