package locktable

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	sessionIDBit       = 1 << 62
	halfBits, halfMask = 31, 1<<31 - 1
	feistelRounds      = 4
)

// NthSessionID is a keyed permutation of n: a four-round Feistel network over 62 bits. IDs therefore never
// repeat and are the same on every replica, but one ID does not reveal another. Bit 62 is always set,
// so an ID has 19 digits and fits in an int64.
//
// A table without a key numbers its sessions 1, 2, 3, which keeps tests readable. Servers always set a key.
func (t *engine) NthSessionID(n uint64) lockcmd.SessionID {
	if t.state.Globals.SessionKey == 0 {
		return lockcmd.SessionID(n)
	}
	left, right := n>>halfBits&halfMask, n&halfMask
	for round := range uint64(feistelRounds) {
		left, right = right, left^t.feistel(round, right)
	}
	return lockcmd.SessionID(sessionIDBit | left<<halfBits | right)
}

// sessionNumber is the inverse of NthSessionID. It returns 0 for a malformed ID.
func (t *engine) sessionNumber(id lockcmd.SessionID) uint64 {
	if t.state.Globals.SessionKey == 0 {
		return uint64(id)
	}
	if id/sessionIDBit != 1 {
		return 0
	}
	left, right := uint64(id)>>halfBits&halfMask, uint64(id)&halfMask
	for round := range uint64(feistelRounds) {
		left, right = right^t.feistel(feistelRounds-1-round, left), left
	}
	return left<<halfBits | right
}

func (t *engine) feistel(round, half uint64) uint64 {
	var block [16]byte
	binary.BigEndian.PutUint64(block[:], t.state.Globals.SessionKey)
	binary.BigEndian.PutUint64(block[8:], round<<32|half)
	sum := sha256.Sum256(block[:])
	return binary.BigEndian.Uint64(sum[:]) & halfMask
}
