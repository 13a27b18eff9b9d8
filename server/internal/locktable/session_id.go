package locktable

import (
	"crypto/sha256"
	"encoding/binary"
)

// NthSessionID returns the ID of the n-th session opened in this cluster, counting from 1 (HF-2.1).
//
// The ID is a keyed permutation of n: a four-round Feistel network over 62 bits. IDs therefore never
// repeat and are the same on every replica, but one ID does not reveal another. Bit 62 is always set,
// so an ID has 19 digits and fits in an int64.
//
// A table without a key numbers its sessions 1, 2, 3, which keeps tests readable. Servers always set a key.
func (t *Table) NthSessionID(n uint64) SessionID {
	if t.globals.sessionKey == 0 {
		return SessionID(n)
	}
	const halfBits, halfMask = 31, 1<<31 - 1
	var block [16]byte
	binary.BigEndian.PutUint64(block[:], t.globals.sessionKey)
	left, right := n>>halfBits&halfMask, n&halfMask
	for round := range uint64(4) {
		binary.BigEndian.PutUint64(block[8:], round<<32|right)
		sum := sha256.Sum256(block[:])
		left, right = right, left^(binary.BigEndian.Uint64(sum[:])&halfMask)
	}
	return SessionID(1<<62 | left<<halfBits | right)
}
