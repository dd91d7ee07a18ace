package memory

import (
	"bytes"
	"testing"
)

func TestSlicesDoNotOverlap(t *testing.T) {
	var s Scratch
	for range 2 {
		var taken [][]byte
		for i, n := range []int{0, 1, MinScratchBytes, blockBytes - MinScratchBytes, MinScratchBytes, blockBytes, blockBytes + 1} {
			b := s.Take(n)
			if len(b) != 0 || cap(b) != n {
				t.Fatalf("Take(%d) has length %d and capacity %d", n, len(b), cap(b))
			}
			taken = append(taken, append(b, bytes.Repeat([]byte{byte(i)}, n)...))
		}
		for i, b := range taken {
			if bytes.Count(b, []byte{byte(i)}) != len(b) {
				t.Errorf("slice %d has changed", i)
			}
		}
		s.Release()
	}
}
