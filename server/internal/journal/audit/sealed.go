package audit

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strconv"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// In a file of sealedFormat, the members of a record are
//
//	[COPY_OF] ENVELOPE ,"sealed":"BASE64"
//
// ENVELOPE repeats the record's time, index, ordinal and action, and BASE64 is the ciphertext of all its members except
// copy_of. The hashes cover the line as it is stored, so verification needs no key. For the same reason, gaps are not sealed.
const (
	sealedKey = `,"sealed":"`

	recordContext = "holdfast audit record"
	usageContext  = "holdfast audit usage"
)

var errNoKeyset = errors.New("the log is encrypted, but its " + keysetFile + " is missing")

// cutCopyOf splits members into the member copy_of, which may be absent, and the others.
func cutCopyOf(members []byte) (copyOf, rest []byte) {
	if !bytes.HasPrefix(members, []byte(copyPrefix)) {
		return nil, members
	}
	end := 1 + bytes.IndexByte(members[1:], ',')
	return members[:end], members[end:]
}

// actionSpan returns the bounds of the member action, or zeros if there is none.
func actionSpan(members []byte) (start, end int) {
	start = bytes.Index(members, []byte(actionKey))
	if start < 0 {
		return 0, 0
	}
	return start, min(len(members), start+len(actionKey)+len(line{members: members[start:]}.first(actionKey))+1)
}

// envelopeOf returns the members of a record that remain readable when it is sealed.
func envelopeOf(members []byte) []byte {
	start, end := actionSpan(members)
	before, _, _ := bytes.Cut(members[:start], []byte(principalKey))
	return slices.Concat(before, members[start:end])
}

// cutSealed separates the ciphertext, if there is one, from the members of a stored record.
func cutSealed(members []byte) (readable, sealed []byte, err error) {
	_, end := actionSpan(members)
	sealed, ok := bytes.CutPrefix(members[end:], []byte(sealedKey))
	if !ok {
		return members, nil, nil
	}
	sealed, ok = bytes.CutSuffix(sealed, []byte(`"`))
	if !ok || len(sealed) == 0 || bytes.IndexByte(sealed, '"') >= 0 {
		return nil, nil, errMalformed
	}
	return members[:end], sealed, nil
}

// sealRecord returns the members under which a record is stored in sealedFormat.
func sealRecord(cipher encryption.Cipher, members []byte) ([]byte, error) {
	if string(line{members: members}.leading(actionKey)) == actionGap {
		return members, nil
	}
	_, record := cutCopyOf(members)
	ciphertext, err := cipher.Encrypt(record, []byte(recordContext))
	return append(base64.StdEncoding.AppendEncode(append(envelopeOf(members), sealedKey...), ciphertext), '"'), err
}

// unseal returns the line with all members of its record. The fields raw and body remain as they are stored.
func (l line) unseal(cipher encryption.Cipher) (line, error) {
	if l.sealed == nil {
		return l, nil
	}
	if cipher == nil {
		return l, errNoKeyset
	}
	ciphertext, err := base64.StdEncoding.AppendDecode(nil, l.sealed)
	if err != nil {
		return l, errMalformed
	}
	record, err := cipher.Decrypt(ciphertext, []byte(recordContext))
	if err != nil {
		return l, err
	}
	copyOf, envelope := cutCopyOf(l.members)
	if !bytes.Equal(envelope, envelopeOf(record)) {
		return l, errors.New("the readable members differ from the encrypted record")
	}
	l.members, l.sealed, l.unsealed = slices.Concat(copyOf, record), nil, true
	return l, nil
}

// text returns the line as JSON, with the members that are known. Its hash is that of the stored line.
func (l line) text() []byte {
	if !l.unsealed {
		return l.raw
	}
	return slices.Concat(strconv.AppendUint([]byte(seqPrefix), l.seq, 10), l.members, l.raw[len(l.body):])
}

// unsealText returns the text of a stored line. It does not parse one that is not sealed.
func unsealText(cipher encryption.Cipher, raw []byte) ([]byte, error) {
	if !bytes.Contains(raw, []byte(sealedKey)) {
		return raw, nil
	}
	l, err := parseLine(raw)
	if err == nil {
		l, err = l.unseal(cipher)
	}
	return l.text(), err
}

// setUsage stores a ledger, whose accounts name principals and namespaces.
func (c *Checkpoint) setUsage(cipher encryption.Cipher, usage ledger) error {
	if c.Version != sealedFormat || len(usage) == 0 {
		c.Usage = usage
		return nil
	}
	encoded, err := json.Marshal(usage)
	if err == nil {
		c.SealedUsage, err = cipher.Encrypt(encoded, []byte(usageContext))
	}
	return err
}

func (c *Checkpoint) usage(cipher encryption.Cipher) (usage ledger, err error) {
	if c.SealedUsage == nil {
		return c.Usage, nil
	}
	if cipher == nil {
		return nil, errNoKeyset
	}
	encoded, err := cipher.Decrypt(c.SealedUsage, []byte(usageContext))
	if err == nil {
		err = json.Unmarshal(encoded, &usage)
	}
	return usage, err
}
