//go:build clockshift || failpoints

package main

import _ "github.com/holdfast-dev/holdfast/server/internal/dev/clockshift" // lets tests set the wall clock wrong
