package audit

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// Every line has the form
//
//	{"seq":N,MEMBERS,"hash":"HASH"}
//
// where MEMBERS are those of a record, or the single member "checkpoint". HASH is the SHA-256 of
// the previous line's HASH, in hexadecimal, followed by this line up to the end of MEMBERS.
const (
	seqPrefix        = `{"seq":`
	checkpointPrefix = `,"checkpoint":`
	copyPrefix       = `,"copy_of":`
	hashPrefix       = `,"hash":"`
	lineSuffix       = "\"}\n"
	hashLen          = 2 * sha256.Size
	trailerLen       = len(hashPrefix) + hashLen + len(lineSuffix)

	// maxLineBytes bounds what readers buffer. It is far above the largest record, a policy change.
	maxLineBytes = 32 << 20
)

// link is the end of a hash chain.
type link struct {
	seq  uint64
	hash [hashLen]byte
}

// next returns the link after a line, given that line without its trailer.
func (l link) next(body []byte) link {
	h := sha256.New()
	h.Write(l.hash[:])
	h.Write(body)
	var sum [sha256.Size]byte
	hex.Encode(l.hash[:], h.Sum(sum[:0]))
	l.seq++
	return l
}

// appendLine appends a line with the given members to b, and advances l past it.
func (l *link) appendLine(b, members []byte) []byte {
	start := len(b)
	b = append(strconv.AppendUint(append(b, seqPrefix...), l.seq+1, 10), members...)
	*l = l.next(b[start:])
	return append(append(append(b, hashPrefix...), l.hash[:]...), lineSuffix...)
}

// line is a parsed line. Its slices refer to the input.
type line struct {
	link
	raw, body, members []byte
	checkpoint         *Checkpoint // nil for a record
	copyOf             uint64      // see Record.CopyOf, which is the first member
	sealed             []byte      // the ciphertext in base64, while members has only the envelope
	unsealed           bool        // members has been decrypted
}

func (l line) originalSeq() uint64 { return cmp.Or(l.copyOf, l.seq) }

// Keys of the string members up to a record's action, which every record has.
const (
	timeKey      = `,"time":"`
	principalKey = `,"principal":"`
	actionKey    = `,"action":"`
)

// namespaceKey follows the action and its result, if the record has a namespace.
const namespaceKey = `,"namespace":"`

// leading returns the value of a member up to the action, still escaped, or nil. It is much cheaper
// than decoding the record. Quotes within strings are escaped, so a value cannot imitate a key.
func (l line) leading(key string) []byte {
	if bytes.Index(l.members, []byte(key)) > bytes.Index(l.members, []byte(actionKey)) {
		return nil
	}
	return l.first(key)
}

// first is like leading, but searches the whole record, including its details.
func (l line) first(key string) []byte {
	_, value, _ := bytes.Cut(l.members, []byte(key))
	for i := 0; i < len(value); i++ {
		switch value[i] {
		case '\\':
			i++
		case '"':
			return value[:i]
		}
	}
	return nil
}

var errMalformed = errors.New("the line is malformed or incomplete")

// parseLine splits a line, which includes its newline. It does not check the hash.
func parseLine(raw []byte) (line, error) {
	end := len(raw) - trailerLen
	if end < len(seqPrefix) || !bytes.HasPrefix(raw, []byte(seqPrefix)) ||
		!bytes.HasPrefix(raw[end:], []byte(hashPrefix)) || !bytes.HasSuffix(raw, []byte(lineSuffix)) {
		return line{}, errMalformed
	}
	comma := bytes.IndexByte(raw, ',')
	l := line{raw: raw, body: raw[:end], members: raw[comma:end]}
	copy(l.hash[:], raw[end+len(hashPrefix):])
	// No later signature covers the last line, so it must have only one valid spelling.
	var err error
	if l.seq, err = strconv.ParseUint(string(raw[len(seqPrefix):comma]), 10, 64); err != nil || raw[len(seqPrefix)] == '0' {
		return line{}, errMalformed
	}
	if rest, ok := bytes.CutPrefix(l.members, []byte(copyPrefix)); ok {
		digits, _, _ := bytes.Cut(rest, []byte(","))
		if l.copyOf, err = strconv.ParseUint(string(digits), 10, 64); err != nil {
			return line{}, errMalformed
		}
	}
	if encoded, ok := bytes.CutPrefix(l.members, []byte(checkpointPrefix)); ok {
		if err := checkVersion(encoded); err != nil {
			return line{}, err
		}
		l.checkpoint = &Checkpoint{}
		if json.Unmarshal(encoded, l.checkpoint) != nil || l.checkpoint.String() != string(encoded) {
			return line{}, errMalformed
		}
		return l, nil
	}
	l.members, l.sealed, err = cutSealed(l.members)
	return l, err
}

// Checkpoint is a node's signed statement about one of its chains (HF-17.4).
type Checkpoint struct {
	// Version is the format of the file, or 0 before format 2.
	Version  int       `json:"version,omitempty"`
	Cluster  string    `json:"cluster"`
	Node     string    `json:"node"`
	Category string    `json:"category"`
	Time     time.Time `json:"time"`
	// Seq and Hash identify the line before the checkpoint, and thereby all earlier lines.
	Seq  uint64 `json:"seq"`
	Hash string `json:"hash"`
	// Index is the last Raft index that those lines account for, by records or by a gap.
	Index uint64 `json:"index"`
	// Bytes is the size of those lines, including the ones that retention has removed.
	Bytes int64 `json:"bytes"`
	// FirstSeq is the first line that retention has not removed.
	FirstSeq uint64 `json:"first_seq"`
	// File is the first line of the file that contains the checkpoint, and thereby its name. It is 0 in
	// format 0, which commit 9e9b5447 writes, and which has no Usage either.
	File uint64 `json:"file,omitempty"`
	// Usage is set on the first line of a file, and describes the previous file. Format 2 has SealedUsage instead.
	Usage       map[string][]Run  `json:"usage,omitempty"`
	SealedUsage []byte            `json:"sealed_usage,omitempty"`
	Key         ed25519.PublicKey `json:"key"`
	Signature   []byte            `json:"signature,omitempty"`
}

// String returns the checkpoint as compact JSON.
func (c Checkpoint) String() string {
	b, _ := json.Marshal(c) // fails only for a time that RFC 3339 cannot express
	return string(b)
}

// belongsIn reports whether the checkpoint may be in the file that starts with the given line.
func (c Checkpoint) belongsIn(file uint64) bool { return c.File == file || c.File == 0 }

// message returns the bytes that are signed.
func (c Checkpoint) message() []byte {
	c.Signature = nil
	return []byte("holdfast audit checkpoint v1\n" + c.String())
}

func (c Checkpoint) signedBy(key ed25519.PublicKey) bool {
	return len(key) == ed25519.PublicKeySize && key.Equal(c.Key) && ed25519.Verify(key, c.message(), c.Signature)
}

// link returns the end of the chain that c signs.
func (c Checkpoint) link() link {
	l := link{seq: c.Seq}
	copy(l.hash[:], c.Hash)
	return l
}

// ParseCheckpoints reads a nonempty sequence of exported checkpoints and checks that each matches
// its own signature.
func ParseCheckpoints(data []byte) ([]Checkpoint, error) {
	var all []Checkpoint
	for d := json.NewDecoder(bytes.NewReader(data)); len(all) == 0 || d.More(); {
		var encoded json.RawMessage
		var c Checkpoint
		err := d.Decode(&encoded)
		if err := cmp.Or(err, checkVersion(encoded), json.Unmarshal(encoded, &c)); err != nil {
			return nil, fmt.Errorf("checkpoint %d: %w", len(all)+1, err)
		}
		if !c.signedBy(c.Key) {
			return nil, fmt.Errorf("checkpoint %d: invalid signature", len(all)+1)
		}
		all = append(all, c)
	}
	return all, nil
}
