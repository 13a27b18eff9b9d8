// Package protoconv converts between API messages and lock table types.
//
// Commands validates a request and builds its commands. Every command that originates from a client
// is built here, so malformed input never reaches the Raft log. Reply builds the response from the
// results. The remaining functions validate read requests and convert views and events.
//
// The package has no state and does no I/O.
package protoconv
