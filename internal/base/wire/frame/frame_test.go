package frame

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"testing"
)

// TestFrameLimits checks that a frame with an invalid length is refused, and that a header
// alone does not make the reader allocate much memory.
func TestFrameLimits(t *testing.T) {
	const limit = 256 << 20
	head := func(n uint32) io.Reader {
		return bytes.NewReader(append(binary.LittleEndian.AppendUint32(nil, n), 1))
	}
	for _, n := range []uint32{0, limit + 1, 1<<32 - 1} {
		if _, _, err := Read(head(n), limit); !errors.Is(err, ErrInvalid) {
			t.Errorf("length %d: %v", n, err)
		}
	}
	took := testing.Benchmark(func(b *testing.B) {
		b.ReportAllocs()
		for range b.N {
			if _, _, err := Read(head(limit), limit); err == nil {
				b.Fatal("no error")
			}
		}
	}).AllocedBytesPerOp()
	if took > 2*firstRead {
		t.Errorf("a header alone costs %d bytes", took)
	}
}
