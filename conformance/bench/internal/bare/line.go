package bare

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// line is a connection on which who calls writes a batch and reads its answer, as the Go SDK does: a limit must not
// take a dearer way than what it is the limit of.
type line struct {
	address string
	conn    net.Conn // nil until the first call
	in      *bufio.Reader
	message []byte
	buffer  bytes.Buffer
}

// execute makes a call. The connection lasts until the context of the first one ends.
func (l *line) execute(ctx context.Context, request *v1.ExecuteRequest) (err error) {
	if l.conn == nil {
		if l.conn, err = new(net.Dialer).DialContext(ctx, "tcp", l.address); err != nil {
			return err
		}
		l.in = bufio.NewReader(l.conn)
		context.AfterFunc(ctx, func() { _ = l.conn.Close() })
	}
	if l.message, err = (proto.MarshalOptions{}).MarshalAppend(l.message[:0], request); err != nil {
		return err
	}
	l.buffer.Reset()
	fmt.Fprintf(&l.buffer, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/proto\r\nContent-Length: %d\r\n\r\n",
		holdfastv1connect.LockServiceExecuteProcedure, l.address, len(l.message))
	l.buffer.Write(l.message)
	if _, err := l.buffer.WriteTo(l.conn); err != nil {
		return err
	}
	return l.read()
}

func (l *line) read() error {
	response, err := http.ReadResponse(l.in, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := l.buffer.ReadFrom(response.Body); err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, &l.buffer)
	}
	return proto.Unmarshal(l.buffer.Bytes(), new(v1.ExecuteResponse))
}
