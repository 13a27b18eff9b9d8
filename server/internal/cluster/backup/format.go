// Package backup writes and reads base backups and the log archive (HF-24). See DESIGN.md.
package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// Base backups and log segments have the same layout. Integers are big endian.
//
//	"HFBACKUP", format version (1 byte)
//	one frame with the Header as JSON
//	frames with the content, compressed with zstd and then encrypted
//	an empty frame
//	SHA-256 of everything above
//
// A frame is a length (4 bytes), a CRC-32C (4 bytes) and data. The checksums can be verified without the key.
const (
	magic         = "HFBACKUP"
	formatVersion = chainedFormat
	maxFrameBytes = 128 << 10
	windowBytes   = 1 << 20 // zstd's window; bounds the memory that an untrusted file can demand
)

// Format 2 adds Previous, Last and NextEpoch to the header. It is written once every member can read it.
const (
	chainedFormat    = 2
	chainedSemantics = 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Kind distinguishes base backups from log segments. It is also the name of their directory in a store.
type Kind string

// The values of Kind.
const (
	Base    Kind = "base" // the whole state
	Segment Kind = "log"  // consecutive log entries
)

// Incarnation identifies the history to which log indexes refer.
type Incarnation struct {
	ClusterID string `json:"clusterId"`
	Epoch     uint32 `json:"epoch"`
}

// Header describes an object. It is not encrypted, but the content's encryption authenticates it.
type Header struct {
	Kind Kind `json:"kind"`
	Incarnation
	// First is the first index of a segment, and Index is the last index that the object includes.
	First uint64 `json:"first,omitempty,string"`
	Index uint64 `json:"index,string"`
	// Time is when a base backup was taken, or when the last entry of a segment was appended.
	Time          time.Time `json:"time"`
	NodeID        string    `json:"nodeId"`
	ServerVersion string    `json:"serverVersion"`
	// Voters are the peer addresses of the voters when a base backup was taken. A restore looks for them.
	Voters []string `json:"voters,omitempty"`
	// WrappingKey is the ID of the key that decrypts Keyset. Both are empty without encryption.
	WrappingKey string `json:"wrappingKey,omitempty"`
	Keyset      []byte `json:"keyset,omitempty"`
	// Previous identifies the entry before First, and Last the one at Index; see chain.go.
	Previous digest `json:"previous,omitempty,string"`
	Last     digest `json:"last,omitempty,string"`
	// NextEpoch is the lowest epoch whose tokens exceed all that the cluster had issued.
	NextEpoch uint32 `json:"nextEpoch,omitempty"`

	format byte // 0 stands for 1
}

// Info describes an object whose checksums are correct.
type Info struct {
	Header
	Location string `json:"location"`
	Bytes    int64  `json:"bytes"`
}

// encoder writes objects under one data key. It is not safe for concurrent use.
type encoder struct {
	cipher      encryption.Cipher
	wrappingKey string
	keyset      []byte
	compressor  *zstd.Encoder
}

// keysetOwner is the encryption context of a backup's keyset.
const keysetOwner = "backup"

// newEncoder generates a data key if key is enabled. The node's own data keys would not survive a rotation.
func newEncoder(ctx context.Context, key encryption.KeySource) (*encoder, error) {
	compressor, err := zstd.NewWriter(nil,
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes))
	e := &encoder{cipher: encryption.None, compressor: compressor}
	if err != nil || !key.Enabled() {
		return e, err
	}
	keys, err := encryption.Create(ctx, encryption.Config{Source: key, Owner: keysetOwner, Save: func(stored []byte) error {
		e.keyset = stored
		return nil
	}})
	if err != nil {
		return nil, err
	}
	e.cipher, e.wrappingKey = keys, keys.Status().WrappingKey
	return e, nil
}

func (e *encoder) encode(dst io.Writer, h Header, content io.Reader) error {
	h.WrappingKey, h.Keyset = e.wrappingKey, e.keyset
	header, err := json.Marshal(h)
	if err != nil {
		return err
	}
	sum := sha256.New()
	summed := io.MultiWriter(dst, sum)
	if _, err := summed.Write(appendFrame(append([]byte(magic), max(h.format, 1)), header)); err != nil {
		return err
	}
	frames := bufio.NewWriterSize(&frameWriter{dst: summed}, maxFrameBytes)
	encrypter, err := e.cipher.NewWriter(frames, header)
	if err != nil {
		return err
	}
	e.compressor.Reset(encrypter)
	if _, err := io.Copy(e.compressor, content); err != nil {
		return err
	}
	if err := cmp.Or(e.compressor.Close(), encrypter.Close(), frames.Flush()); err != nil {
		return err
	}
	end := appendFrame(nil, nil)
	sum.Write(end)
	_, err = dst.Write(sum.Sum(end))
	return err
}

func appendFrame(to, data []byte) []byte {
	to = binary.BigEndian.AppendUint32(to, uint32(len(data)))
	to = binary.BigEndian.AppendUint32(to, crc32.Checksum(data, castagnoli))
	return append(to, data...)
}

type frameWriter struct {
	dst io.Writer
	buf []byte
}

func (w *frameWriter) Write(p []byte) (written int, err error) {
	for written < len(p) {
		n := min(len(p)-written, maxFrameBytes)
		w.buf = appendFrame(w.buf[:0], p[written:written+n])
		if _, err := w.dst.Write(w.buf); err != nil {
			return written, err
		}
		written += n
	}
	return written, nil
}

// objectReader returns the content of an object as it is stored. It returns io.EOF only after it has
// verified every checksum. It does not read ahead of the current frame.
type objectReader struct {
	Info      // Bytes counts what has been read
	rawHeader []byte
	src       io.Reader
	sum       hash.Hash
	buf, rest []byte
	err       error
}

func newObjectReader(src io.Reader) (*objectReader, error) {
	r := &objectReader{src: src, sum: sha256.New()}
	start := make([]byte, len(magic)+1)
	err := r.fill(start)
	switch n := min(int(r.Bytes), len(magic)); {
	case string(start[:n]) != magic[:n]:
		return nil, errorf("backups are written by holdfast backup save or --backup-url", "not a Holdfast backup")
	case err != nil:
		return nil, err
	case start[n] > formatVersion:
		return nil, errorf(upgradeHint, "the backup is from a newer version: it has format %d, but this version supports up to %d",
			start[n], formatVersion)
	}
	header, err := r.readFrame()
	if err != nil {
		return nil, err
	}
	r.rawHeader, r.format = bytes.Clone(header), start[len(magic)]
	if json.Unmarshal(header, &r.Header) != nil || r.Kind != Base && r.Kind != Segment || !clusterIDPattern.MatchString(r.ClusterID) {
		return nil, corruptf("invalid header")
	}
	return r, nil
}

func (r *objectReader) fill(p []byte) error {
	n, err := io.ReadFull(r.src, p)
	r.Bytes += int64(n)
	r.sum.Write(p[:n])
	if err == io.EOF || err == io.ErrUnexpectedEOF { // if wrapped, they mean a broken connection
		return errTruncated
	}
	return err
}

func (r *objectReader) readFrame() ([]byte, error) {
	offset := r.Bytes
	var prefix [8]byte
	if err := r.fill(prefix[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(prefix[:])
	if size > maxFrameBytes {
		return nil, corruptf("invalid frame at byte %d", offset)
	}
	r.buf = append(r.buf[:0], make([]byte, size)...)
	if err := r.fill(r.buf); err != nil {
		return nil, err
	}
	if crc32.Checksum(r.buf, castagnoli) != binary.BigEndian.Uint32(prefix[4:]) {
		return nil, corruptf("checksum mismatch in the frame at byte %d", offset)
	}
	return r.buf, nil
}

func (r *objectReader) readTrailer() error {
	want, got := r.sum.Sum(nil), make([]byte, sha256.Size)
	if err := r.fill(got); err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return corruptf("SHA-256 mismatch")
	}
	if _, err := io.ReadFull(r.src, got[:1]); err != nil {
		return err
	}
	return corruptf("data after its end")
}

func (r *objectReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 && r.err == nil {
		r.rest, r.err = r.readFrame()
		if len(r.rest) == 0 && r.err == nil {
			r.err = r.readTrailer()
		}
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, r.err
}

// finish reads and verifies the rest of the object.
func (r *objectReader) finish() error {
	_, err := io.Copy(io.Discard, r)
	return err
}

// decoder decrypts and decompresses objects. It is not safe for concurrent use.
type decoder struct {
	key              encryption.KeySource
	allowUnencrypted bool

	keyset       []byte // of the previous object, which saves a KMS call per segment
	keys         *encryption.Keyring
	decompressor *zstd.Decoder
}

func (d *decoder) cipher(ctx context.Context, h Header) (encryption.Cipher, error) {
	switch {
	case len(h.Keyset) == 0 && d.key.Enabled() && !d.allowUnencrypted:
		// Otherwise anyone who can write to the store could supply a policy of their own.
		return nil, errorf("if you trust the backup, pass --allow-unencrypted", "the backup is not encrypted, but an encryption key is configured")
	case len(h.Keyset) == 0:
		return encryption.None, nil
	case !bytes.Equal(h.Keyset, d.keyset):
		keys, err := encryption.Load(ctx, encryption.Config{Source: d.key, Owner: keysetOwner}, h.Keyset)
		if err != nil {
			return nil, errorf("set --encryption-key to a key file or KMS URI with that key", "cannot decrypt the backup: %w", err)
		}
		d.keyset, d.keys = h.Keyset, keys
	}
	return d.keys, nil
}

// decode passes the content of r to read, which must consume all of it.
func (d *decoder) decode(ctx context.Context, r *objectReader, read func(io.Reader) error) error {
	cipher, err := d.cipher(ctx, r.Header)
	if err == nil && d.decompressor == nil { // without concurrency it has no goroutine to close
		d.decompressor, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
	}
	if err != nil {
		return err
	}
	compressed, err := cipher.NewReader(r, r.rawHeader)
	if err == nil {
		err = d.decompressor.Reset(compressed)
	}
	if err == nil {
		err = read(d.decompressor)
	}
	if cause := r.finish(); cause != nil || err == nil { // a damaged object explains any other error
		return cause
	}
	return contentError(err)
}

func isDamaged(err error) bool { return errors.Is(err, errCorrupt) || errors.Is(err, errTruncated) }
