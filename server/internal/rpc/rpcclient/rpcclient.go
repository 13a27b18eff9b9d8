// Package rpcclient creates the clients through which the generated stubs call a node.
package rpcclient

import (
	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
)

// New returns a client for the node at baseURL. Unless an option sets a limit, it accepts responses of
// any size, because listings and the replies to forwarded batches can exceed Connect's default of 4 MiB.
func New(client connecthttp.HTTPClient, baseURL string, options ...connecthttp.Option) *connect.Client {
	options = append([]connecthttp.Option{connecthttp.WithReadMaxBytes(0)}, options...)
	return connect.NewClient(connecthttp.NewTransport(client, baseURL, options...))
}
