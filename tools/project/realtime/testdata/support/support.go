package support

import (
	"net"
	"testing"
)

type Server struct{}

func (*Server) Start(*testing.T) { net.Listen("tcp", "127.0.0.1:0") }
func (*Server) Name() string     { return "" }
