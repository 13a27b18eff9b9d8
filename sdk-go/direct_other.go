//go:build !unix

package holdfast

import "net"

// isSilent tells whether nothing has come on an idle connection, not even its end.
func isSilent(c net.Conn) bool { return staysSilent(c) }
