// Package redisproxy serves the Redis commands that lock libraries use, on top of the public API of a cluster
// (docs/guides/redis-proxy.md). It keeps no lock state but hints, so any proxy can serve any command.
//
// A key is a lock name, its value is in the metadata of an exclusive grant, and its TTL is the grant's lease.
// A command or script runs against a view of the cluster, and its writes are buffered. Their net effect must be
// one Acquire, Renew or Release. For example, the usual release script runs like this:
//
//  1. Its GET finds that the view lacks the key. The run is abandoned, and the view gets the grant that this proxy
//     remembers for the key.
//  2. The second run compares the value and deletes the key. The net effect is the release of that grant.
//  3. Grant IDs are never reused and metadata never changes, so Release is a compare-and-set. If the grant has
//     ended in the meantime, the view is discarded and the script starts again.
//
// A key without a remembered grant is guessed to be free, because a successful Acquire proves that it was. An
// uncontended lock and its release therefore need no read. A run whose RPC would not confirm its guess, such as one
// that only reads, is repeated after GetLock has filled the view. A name with only cached grants is likewise free for
// a run that acquires it, and taken for any other.
//
//	server.go         accepts and evicts connections
//	conn.go           the commands of a connection: authentication, scripts and the handshake
//	tenants.go        API clients by credential; script caches and connections by principal
//	binding.go        keeps all credentials in one cluster
//	commands.go       the commands on keys
//	transaction.go    buffers their writes, and derives the net effect
//	execute.go        the loop above, and the RPCs
//	keys.go           the mapping between keys and locks
//	script/           the Lua sandbox
//	wire/             RESP2 and RESP3
package redisproxy
