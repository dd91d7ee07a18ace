package tasks

import (
	"crypto/rand"
	"encoding/binary"
	"sync"
	"time"

	"farm/internal/work/group"
)

// idAlphabet is the alphabet of Crockford's base 32, in lower case. Its characters are in ASCII
// order, so IDs sort by time as text.
const idAlphabet = group.IDAlphabet

// idState is the newest ID of this process as a 128-bit number: 48 bits of Unix milliseconds and 80
// random bits.
var idState struct {
	sync.Mutex
	hi, lo uint64
}

// NewID returns a new ID for a task or job: 26 characters, unique without any communication. Newer
// IDs sort after older ones; within a process this holds strictly. NewID is safe for concurrent
// use.
func NewID() string {
	ms := uint64(time.Now().UnixMilli())
	idState.Lock()
	defer idState.Unlock()
	if ms > idState.hi>>16 {
		var r [10]byte
		rand.Read(r[:]) // it never fails
		idState.hi = ms<<16 | uint64(binary.BigEndian.Uint16(r[:2]))
		idState.lo = binary.BigEndian.Uint64(r[2:])
	} else {
		// The millisecond is the same, or the clock went back. Add a random step to the last ID, so
		// that the IDs of this process still grow and nobody can guess them.
		var r [4]byte
		rand.Read(r[:])
		lo := idState.lo + 1 + uint64(binary.BigEndian.Uint32(r[:]))
		if lo < idState.lo { // the sum has overflowed
			idState.hi++
		}
		idState.lo = lo
	}
	return encodeID(idState.hi, idState.lo)
}

// encodeID writes 128 bits as 26 digits of 5 bits. The first digit has only 3 bits.
func encodeID(hi, lo uint64) string {
	var b [26]byte
	for i := len(b) - 1; i >= 0; i-- {
		b[i] = idAlphabet[lo&31]
		lo = lo>>5 | hi<<59
		hi >>= 5
	}
	return string(b[:])
}
