package snapshot

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// A snapshot's state file has the following layout. Integers are big endian.
//
//	header:  "HFSN", version (1 byte), index (8), state hash (8), CRC-32C (4)
//	frames:  length (4), CRC-32C (4), up to 256 KiB of the encoded table
//	trailer: zero (4), sum of the frame lengths (8), CRC-32C (4)
const (
	magic         = "HFSN"
	formatVersion = 1
	headerSize    = len(magic) + 1 + 8 + 8
	maxFrameSize  = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Header holds the last applied index and the state hash of a snapshot.
type Header struct {
	Index uint64
	Hash  uint64
}

// Writer splits an encoded table into checksummed frames. It is not safe for concurrent use.
type Writer struct {
	dst   io.Writer
	buf   []byte
	total uint64
}

// NewWriter writes the header to dst. The caller writes the table and then calls Finish.
func NewWriter(dst io.Writer, h Header) (*Writer, error) {
	header := append([]byte(magic), formatVersion)
	header = binary.BigEndian.AppendUint64(header, h.Index)
	header = binary.BigEndian.AppendUint64(header, h.Hash)
	header = binary.BigEndian.AppendUint32(header, crc32.Checksum(header, castagnoli))
	_, err := dst.Write(header)
	return &Writer{dst: dst, buf: make([]byte, 8, 8+maxFrameSize)}, err
}

func (w *Writer) Write(p []byte) (int, error) {
	written := 0
	for len(p) > 0 {
		n := min(len(p), cap(w.buf)-len(w.buf))
		w.buf = append(w.buf, p[:n]...)
		p = p[n:]
		written += n
		if len(w.buf) == cap(w.buf) {
			if err := w.flush(); err != nil {
				return written, err
			}
		}
	}
	return written, nil
}

func (w *Writer) flush() error {
	body := w.buf[8:]
	binary.BigEndian.PutUint32(w.buf, uint32(len(body)))
	binary.BigEndian.PutUint32(w.buf[4:], crc32.Checksum(body, castagnoli))
	w.total += uint64(len(body))
	_, err := w.dst.Write(w.buf)
	w.buf = w.buf[:8]
	return err
}

// Finish writes the last frame and the trailer.
func (w *Writer) Finish() error {
	if len(w.buf) > 8 {
		if err := w.flush(); err != nil {
			return err
		}
	}
	trailer := binary.BigEndian.AppendUint64(make([]byte, 4, 16), w.total)
	trailer = binary.BigEndian.AppendUint32(trailer, crc32.Checksum(trailer, castagnoli))
	_, err := w.dst.Write(trailer)
	return err
}

// frameReader reads the output of a Writer. It verifies each frame before returning its data.
type frameReader struct {
	src    *bufio.Reader
	header Header
	buf    []byte
	rest   []byte
	total  uint64
	ended  bool
}

func newFrameReader(src io.Reader) (*frameReader, error) {
	r := &frameReader{src: bufio.NewReaderSize(src, 64<<10), buf: make([]byte, maxFrameSize)}
	var header [headerSize + 4]byte
	if _, err := io.ReadFull(r.src, header[:]); err != nil {
		return nil, datadir.Corruptionf("snapshot header is truncated: %w", err)
	}
	if string(header[:len(magic)]) != magic {
		return nil, datadir.Corruptionf("snapshot has an invalid magic number")
	}
	if v := header[len(magic)]; v > formatVersion {
		return nil, datadir.UnsupportedVersionf("snapshot has format %d, but this version supports up to %d", v, formatVersion)
	}
	if crc32.Checksum(header[:headerSize], castagnoli) != binary.BigEndian.Uint32(header[headerSize:]) {
		return nil, datadir.Corruptionf("snapshot header: checksum mismatch")
	}
	r.header.Index = binary.BigEndian.Uint64(header[len(magic)+1:])
	r.header.Hash = binary.BigEndian.Uint64(header[len(magic)+9:])
	return r, nil
}

func (r *frameReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.ended {
			return 0, io.EOF
		}
		if err := r.readFrame(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

func (r *frameReader) readFrame() error {
	var header [8]byte
	if _, err := io.ReadFull(r.src, header[:4]); err != nil {
		return truncatedError(err)
	}
	size := binary.BigEndian.Uint32(header[:4])
	if size == 0 {
		return r.readTrailer()
	}
	if size > maxFrameSize {
		return datadir.Corruptionf("snapshot frame is too large (%d bytes)", size)
	}
	if _, err := io.ReadFull(r.src, header[4:]); err != nil {
		return truncatedError(err)
	}
	body := r.buf[:size]
	if _, err := io.ReadFull(r.src, body); err != nil {
		return truncatedError(err)
	}
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(header[4:]) {
		return datadir.Corruptionf("snapshot checksum mismatch after %d bytes", r.total)
	}
	r.total += uint64(size)
	r.rest = body
	return nil
}

func (r *frameReader) readTrailer() error {
	var trailer [16]byte // readFrame has consumed the four leading zero bytes
	if _, err := io.ReadFull(r.src, trailer[4:]); err != nil {
		return truncatedError(err)
	}
	if crc32.Checksum(trailer[:12], castagnoli) != binary.BigEndian.Uint32(trailer[12:]) ||
		binary.BigEndian.Uint64(trailer[4:]) != r.total {
		return datadir.Corruptionf("snapshot trailer does not match the content")
	}
	if _, err := r.src.ReadByte(); !errors.Is(err, io.EOF) {
		return datadir.Corruptionf("snapshot has data after its trailer")
	}
	r.ended = true
	return nil
}

func truncatedError(err error) error { return datadir.Corruptionf("snapshot is truncated: %w", err) }
