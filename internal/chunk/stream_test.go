package chunk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func TestCutterGivesTheChunksOfSplit(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, MinBytes, MinBytes + 1, MaxBytes - 1, MaxBytes, MaxBytes + 1, 2 * MaxBytes, 3<<20 + 17} {
		for _, value := range [][]byte{make([]byte, n), random(n, uint64(n))} {
			for _, step := range []int{100, MaxBytes, 4 << 20} {
				var joined []byte
				var got Manifest
				s := NewCutter(func(b []byte) error {
					joined = append(joined, b...)
					got = Manifest{uint64(len(joined)), append(got.Chunks, HashOf(b))}
					return nil
				})
				for rest := value; len(rest) > 0; {
					k, err := s.Write(rest[:min(len(rest), 1+r.IntN(step))])
					if err != nil {
						t.Fatal(err)
					}
					rest = rest[k:]
				}
				err := s.Finish()
				if want, _ := Split(value); err != nil || !reflect.DeepEqual(got, want) || !bytes.Equal(joined, value) {
					t.Fatalf("%d bytes in steps of up to %d: %d chunks, want %d; %v", n, step, len(got.Chunks), len(want.Chunks), err)
				}
			}
		}
	}
}

func TestCutterStopsAtAnError(t *testing.T) {
	broken := errors.New("broken")
	if n, err := NewCutter(func([]byte) error { return broken }).Write(make([]byte, 3*MaxBytes)); !errors.Is(err, broken) || n != MaxBytes {
		t.Errorf("%d, %v", n, err)
	}
}

// documentedLengths cuts a value as docs/develop/format.md says. It begins at an offset in a longer
// value.
func documentedLengths(value []byte, offset uint64) (lengths []int) {
	for len(value) > 0 {
		least, lowestBit := 128<<10, 47
		if offset >= 1<<30+32<<20 {
			least, lowestBit = 384<<10, 49
		}
		n, sum := min(len(value), 512<<10), uint64(0)
		for i := least - 64; i < n; i++ {
			sum = sum<<1 + gear[value[i]]
			if i >= least && sum>>lowestBit == 0 {
				n = i + 1
			}
		}
		lengths, value, offset = append(lengths, n), value[n:], offset+uint64(n)
	}
	return lengths
}

// splitFrom returns the chunks of the part of a value that follows an offset.
func splitFrom(t *testing.T, offset uint64, part []byte) (lengths []int, hashes []Hash) {
	t.Helper()
	s := NewCutter(func(b []byte) error {
		lengths = append(lengths, len(b))
		hashes = append(hashes, HashOf(b))
		return nil
	})
	s.offset = offset
	_, writeErr := s.Write(part)
	if err := errors.Join(writeErr, s.Finish()); err != nil {
		t.Fatal(err)
	}
	return lengths, hashes
}

func TestChunksEndAsDocumented(t *testing.T) {
	for seed, offset := range []uint64{0, FineBytes - 4<<20, FineBytes, 15 << 30} {
		value := random(8<<20+seed, uint64(seed))
		got, _ := splitFrom(t, offset, value)
		if want := documentedLengths(value, offset); !slices.Equal(got, want) {
			t.Errorf("from %d: %v, want %v", offset, got, want)
		}
	}
}

func TestLongChunksSurviveAnInsertion(t *testing.T) {
	value := random(48<<20, 1)
	_, before := splitFrom(t, FineBytes, value)
	_, after := splitFrom(t, FineBytes, append(make([]byte, 100_000), value...))
	if fresh := slices.DeleteFunc(after, func(h Hash) bool { return slices.Contains(before, h) }); len(fresh) > len(before)/2 {
		t.Errorf("%d of %d chunks are new", len(fresh), len(before))
	}
}
