// Package helm embeds the chart for the operator. It is a module of its own, because go:embed cannot
// leave a module, and the operator must not depend on the server's.
package helm

import "embed"

// Files has the chart in the directory "holdfast".
//
//go:embed all:holdfast
var Files embed.FS
