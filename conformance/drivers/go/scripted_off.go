//go:build !holdfast_scripted

package main

import "errors"

func serveScript() { exit(errors.New("--scripted needs the build tag holdfast_scripted")) }
