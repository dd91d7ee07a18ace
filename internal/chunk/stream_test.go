package chunk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"
)

func TestSplitterGivesTheChunksOfSplit(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, MinBytes, MinBytes + 1, MaxBytes - 1, MaxBytes, MaxBytes + 1, 2 * MaxBytes, 3<<20 + 17} {
		for _, value := range [][]byte{make([]byte, n), random(n, uint64(n))} {
			for _, step := range []int{100, MaxBytes, 4 << 20} {
				var joined []byte
				s := NewSplitter(func(c Chunk) error {
					joined = append(joined, c.Bytes...)
					return nil
				})
				for rest := value; len(rest) > 0; {
					k, err := s.Write(rest[:min(len(rest), 1+r.IntN(step))])
					if err != nil {
						t.Fatal(err)
					}
					rest = rest[k:]
				}
				got, err := s.Finish()
				if want, _ := Split(value); err != nil || !reflect.DeepEqual(got, want) || !bytes.Equal(joined, value) {
					t.Fatalf("%d bytes in steps of up to %d: %d chunks, want %d; %v", n, step, len(got.Chunks), len(want.Chunks), err)
				}
			}
		}
	}
}

func TestSplitterStopsAtAnError(t *testing.T) {
	broken := errors.New("broken")
	if n, err := NewSplitter(func(Chunk) error { return broken }).Write(make([]byte, 3*MaxBytes)); !errors.Is(err, broken) || n != MaxBytes {
		t.Errorf("%d, %v", n, err)
	}
}
