// Package controls implements the controls of the SDKs' test servers, which run `holdfast dev`.
//
// They attach to a single node through serve.Hooks, and leave the lock table and the API as they are. Their
// state is in memory, so a restart of the node restores all links.
//
// A control is a POST to the client port with the secret as its bearer token. It responds with status 200, or
// with another status and a message in plain text:
//
//	/dev/hold?name=N[&namespace=NS][&shared=true]   acquires N in a new session, and returns the session's ID
//	/dev/release?session=ID                         closes that session
//	/dev/cut?link=L                                 cuts off the clients whose endpoint ends in /links/L
//	/dev/restore?link=L                             reconnects them
//	/dev/advance?ms=D                               advances cluster time
//
// The files are:
//
//	controls.go     installation, authorization and dispatch
//	hold.go         locks of another client
//	clock.go        the log that skips time
//	link.go         the HTTP middleware that delays the traffic of a link
//	link_writer.go  its buffer for responses
//	sessions.go     the interceptor that knows which sessions are connected
package controls
