package record

import (
	"fmt"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// LoadEach calls load with each record that has a prefix, and stops at the first error.
func LoadEach(rec Records, prefix string, load func([]byte) error) (err error) {
	rec.Scan(prefix, "", func(key string, value []byte) bool {
		if e := load(value); e != nil {
			err = fmt.Errorf("record %q: %w", key, e)
		}
		return err == nil
	})
	return err
}

// ReadNumber decodes a record that has one number. A missing record means 0.
func ReadNumber(b []byte) (uint64, error) {
	if b == nil {
		return 0, nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != RecordVersion {
		return 0, &VersionError{What: "record of files", Got: v, Want: RecordVersion}
	}
	n := r.Uint()
	return n, r.Done()
}

// AppendStrings appends a list of strings with its length.
func AppendStrings(b []byte, list []string) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, s := range list {
		b = wire.AppendString(b, s)
	}
	return b
}

// ReadStrings reads the result of AppendStrings.
func ReadStrings(r *wire.Reader) (list []string) {
	for range r.Count() {
		list = append(list, r.String())
	}
	return list
}

// readHash reads a hash that wire.AppendBytes has encoded.
func readHash(r *wire.Reader) (h chunk.Hash) {
	copy(h[:], r.Bytes())
	return h
}

// The constants of the hash FNV-1a.
const (
	hashBasis = 14695981039346656037
	hashPrime = 1099511628211
)

// hashText continues a hash with a text and its end.
func hashText(h uint64, text string) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * hashPrime
	}
	return h * hashPrime // as for a byte 0, so that "ab", "c" differs from "a", "bc"
}

// AddToCount changes a count in a map, and removes the key at zero.
func AddToCount[K comparable](counts map[K]int, key K, by int) {
	counts[key] += by
	if counts[key] == 0 {
		delete(counts, key)
	}
}
