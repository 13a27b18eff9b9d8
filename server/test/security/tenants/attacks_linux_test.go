package tenants

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2/hpack"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// An attack does a bounded amount of work, and returns the number of payloads or requests that it
// delivered. Its connections stay open until ctx is done.
type attack func(ctx context.Context, c *cluster) (delivered int)

// send writes payload to many connections, without valid credentials. protocol is the ALPN name, or ""
// to bypass TLS.
func send(connections int, protocol string, payload []byte) attack {
	return func(ctx context.Context, c *cluster) int {
		_, address, _ := strings.Cut(c.target().ClientURL, "://")
		return repeat(ctx, connections, 4, func() error {
			socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return err
			}
			context.AfterFunc(ctx, func() { _ = socket.Close() })
			conn := socket
			if config := c.tls.Clone(); config != nil && protocol != "" {
				config.ServerName, config.NextProtos = "127.0.0.1", []string{protocol}
				conn = tls.Client(socket, config)
			}
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			processed := make(chan struct{})
			go discardFrames(conn, sync.OnceFunc(func() { close(processed) }))
			n, err := conn.Write(payload)
			if bytes.HasSuffix(payload, pingFrame) {
				<-processed
			}
			if n > 0 { // The node may close the connection as soon as it recognizes the attack.
				return nil
			}
			return err
		})
	}
}

// discardFrames reads until the connection ends. It calls processed then, and for each PING frame.
func discardFrames(conn net.Conn, processed func()) {
	defer processed()
	input := bufio.NewReader(conn)
	for {
		header, err := input.Peek(9)
		if err != nil {
			return
		}
		if header[3] == ping {
			processed()
		}
		_, _ = input.Discard(9 + int(binary.BigEndian.Uint32(header)>>8))
	}
}

var pingFrame = appendFrame(nil, ping, 0, 0, make([]byte, 8))

func appendFrame(dst []byte, kind, flags byte, stream int, payload []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(payload))<<8|uint32(kind))
	return append(binary.BigEndian.AppendUint32(append(dst, flags), uint32(stream)), payload...)
}

// HTTP/2 frame types and flags.
const (
	data, headers, settings, ping = 0, 1, 4, 6
	endStream, endHeaders         = 1, 4
)

// withoutCredit is the start of an HTTP/2 connection with an initial window size of 0.
func withoutCredit() []byte {
	return appendFrame([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), settings, 0, 0, []byte{0, 4, 0, 0, 0, 0})
}

// http2Requests returns 1,000 requests whose responses cannot be sent. fields are pairs of name and
// value.
func http2Requests(path string, flags byte, fields ...string) []byte {
	fields = append([]string{
		":method", "POST", ":scheme", "https", ":authority", "127.0.0.1", ":path", path,
	}, fields...)
	var block bytes.Buffer
	payload, encoder := withoutCredit(), hpack.NewEncoder(&block)
	for i := range 1000 {
		block.Reset()
		for field := range slices.Chunk(fields, 2) {
			_ = encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
		}
		payload = appendFrame(payload, headers, endHeaders|flags, 2*i+1, block.Bytes())
	}
	return append(payload, pingFrame...)
}

// shortNames returns n distinct header names, each followed by suffix.
func shortNames(n int64, suffix string) string {
	var names strings.Builder
	for i := range n {
		names.WriteString(strconv.FormatInt(i, 36) + suffix)
	}
	return names.String()
}

// http1Header returns a request header with many fields, without the blank line that ends it.
func http1Header(fields int64) []byte {
	return []byte("POST " + holdfastv1connect.LockServiceAcquireProcedure + " HTTP/1.1\r\nHost: 127.0.0.1\r\n" +
		"Content-Type: application/json\r\nContent-Length: 2\r\n" + shortNames(fields, ":\n"))
}

// unfinishedHandshake returns all but three bytes of a TLS ClientHello of 64 KiB.
func unfinishedHandshake() []byte {
	record := append([]byte{22, 3, 1, 0x40, 0}, make([]byte, 16<<10)...)
	copy(record[5:], []byte{1, 0, 0xff, 0xff})
	return bytes.Repeat(record, 4)
}

// renewLargeGrant sends small batches in which every result describes a grant of 32 KiB.
func renewLargeGrant(operations, concurrency int) attack {
	return func(ctx context.Context, c *cluster) int {
		client := c.noisyClient(c.target())
		batches := make(chan *v1.ExecuteRequest, concurrency)
		for range 50 { // several sessions, because each has a limited queue
			session, err := client.openSession(ctx)
			check(c.tb, err)
			acquire := &v1.AcquireRequest{SessionId: session, RequestId: 1}
			for i := range 64 {
				name := fmt.Sprintf("%0120d/%0120d/%0120d/%0120d", session, 0, 0, i)
				acquire.Claims = append(acquire.Claims, &v1.Claim{Name: name, Mode: v1.Mode_MODE_EXCLUSIVE})
			}
			granted, err := client.Acquire(ctx, acquire)
			check(c.tb, err)
			renew := &v1.Operation{Operation: &v1.Operation_Renew{Renew: &v1.RenewRequest{GrantId: granted.GetGrant().GetId()}}}
			for range concurrency / 50 {
				batches <- &v1.ExecuteRequest{SessionId: session, Operations: slices.Repeat([]*v1.Operation{renew}, operations)}
			}
		}
		return repeat(ctx, 3*concurrency, concurrency, func() error {
			batch := <-batches
			batches <- batch
			_, err := client.Execute(ctx, batch)
			return err
		})
	}
}

// neverAcknowledge fills the deduplication windows of 4,000 sessions.
func neverAcknowledge(ctx context.Context, c *cluster) int {
	const count = 4000
	client, sessions := c.noisyClient(c.target()), make(chan uint64, count)
	opened := repeat(ctx, count, 100, func() error {
		session, err := client.openSession(ctx)
		if err == nil {
			sessions <- session
		}
		return err
	})
	operations := make([]*v1.Operation, 1024)
	for i := range operations {
		operations[i] = &v1.Operation{Operation: &v1.Operation_Cancel{Cancel: &v1.CancelRequest{RequestId: uint64(i + 1)}}}
	}
	return repeat(ctx, opened, 4, func() error {
		_, err := client.Execute(ctx, &v1.ExecuteRequest{SessionId: <-sessions, Operations: operations})
		return err
	})
}
