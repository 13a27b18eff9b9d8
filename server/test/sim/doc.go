// Package sim runs whole clusters on virtual time and breaks whatever can be broken around them.
// Everything in it is a test; DESIGN.md tells how it works and what it cannot find.
//
//	go test -run TestWorlds                          some worlds, for a few seconds
//	go test -run TestWorlds -args -rounds 1000       many
//	go test -run TestWorlds -args -world SEED        the choices of the world that a failure names
package sim
