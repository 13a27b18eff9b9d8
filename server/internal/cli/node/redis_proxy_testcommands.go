//go:build testcommands

package node

func init() { hasTestCommands = true }
