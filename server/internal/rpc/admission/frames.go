package admission

import "golang.org/x/net/http2/hpack"

// HTTP/2 framing (RFC 9113).
const (
	frameHeaderBytes = 9
	priorityBytes    = 5
	headerTableBytes = 4096
	// maxFrameBytes is the smallest limit that the protocol allows. net/http keeps a buffer of the
	// size of a connection's largest frame, by default up to 1 MiB.
	maxFrameBytes = 16 << 10

	frameHeaders      = 0x1
	frameContinuation = 0x9

	flagEndHeaders = 0x04
	flagPadded     = 0x08
	flagPriority   = 0x20
)

// MaxHeaderBytes is the limit on the size of a request's header.
const MaxHeaderBytes = 16 << 10

const (
	// receiveWindowBytes is how much of unread request bodies net/http buffers per connection.
	receiveWindowBytes = 1 << 20
	// malformedRequestBytes is the memory that a malformed request can occupy, mainly with its body.
	malformedRequestBytes = receiveWindowBytes
)

// frameScanner follows the frames that an HTTP/2 client sends, and counts the requests that
// net/http rejects without calling the handler. Each of those keeps a goroutine until the client
// grants flow-control credit for the error page.
//
// It does not validate frames. net/http closes the connection if they are invalid.
type frameScanner struct {
	malformed                  int // requests with an oversized header or a forbidden field
	largestFrame, largestBlock int

	header         [frameHeaderBytes]byte
	headerLength   int // bytes of header received so far
	length, offset int // of the payload, and of the next byte in it
	padding        int

	decoder *hpack.Decoder
	block   headerBlock
}

// headerBlock describes the header that is being received.
type headerBlock struct {
	encodedBytes, decodedBytes int
	hasTE, malformed           bool
}

func newFrameScanner() *frameScanner {
	s := &frameScanner{}
	s.decoder = hpack.NewDecoder(headerTableBytes, s.scanField)
	s.decoder.SetMaxStringLength(2 * MaxHeaderBytes)
	return s
}

// bufferBytes estimates the memory needed to read the largest frame and header so far.
func (s *frameScanner) bufferBytes() int { return s.largestFrame + requestMemoryFactor*s.largestBlock }

// scan consumes the next part of the input, which may end anywhere in a frame.
func (s *frameScanner) scan(data []byte) error {
	for len(data) > 0 {
		if s.headerLength < frameHeaderBytes {
			n := copy(s.header[s.headerLength:], data)
			data = data[n:]
			s.headerLength += n
			if s.headerLength < frameHeaderBytes {
				break
			}
			s.length = int(s.header[0])<<16 | int(s.header[1])<<8 | int(s.header[2])
			s.offset, s.padding = 0, 0
			s.largestFrame = max(s.largestFrame, min(s.length, maxFrameBytes))
		}
		n := min(len(data), s.length-s.offset)
		if err := s.scanPayload(data[:n]); err != nil {
			return err
		}
		data = data[n:]
		s.offset += n
		if s.offset == s.length {
			s.headerLength = 0
		}
	}
	return nil
}

// scanPayload consumes the part of the current frame's payload that starts at s.offset.
func (s *frameScanner) scanPayload(part []byte) error {
	kind, flags := s.header[3], s.header[4]
	if kind != frameHeaders && kind != frameContinuation {
		return nil
	}
	start := 0 // of the header fragment in the payload
	if kind == frameHeaders && flags&flagPadded != 0 {
		start++
		if s.offset == 0 && len(part) > 0 {
			s.padding = int(part[0])
		}
	}
	if kind == frameHeaders && flags&flagPriority != 0 {
		start += priorityBytes
	}
	if from, to := max(start-s.offset, 0), min(s.length-s.padding-s.offset, len(part)); from < to {
		if _, err := s.decoder.Write(part[from:to]); err != nil {
			return err
		}
		s.block.encodedBytes += to - from
		s.largestBlock = max(s.largestBlock, s.block.encodedBytes+s.block.decodedBytes)
	}
	if flags&flagEndHeaders == 0 || s.offset+len(part) < s.length {
		return nil
	}
	if s.block.malformed {
		s.malformed++
	}
	s.block = headerBlock{}
	s.decoder.SetEmitEnabled(true)
	return s.decoder.Close()
}

// scanField applies the size limit and section 8.2.2 of RFC 9113.
func (s *frameScanner) scanField(field hpack.HeaderField) {
	b := &s.block
	b.decodedBytes += int(field.Size())
	if b.decodedBytes > MaxHeaderBytes {
		b.malformed = true
		s.decoder.SetEmitEnabled(false)
	}
	switch field.Name {
	case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
		b.malformed = true
	case "te":
		b.malformed = b.malformed || b.hasTE || field.Value != "trailers"
		b.hasTE = true
	}
}
