package record

import (
	"fmt"
	"math"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// This file has the helpers that the encodings of many records share.

// LoadEach calls load with each record whose key begins with a prefix, and stops at the first
// error.
func LoadEach(rec Records, prefix string, load func([]byte) error) (err error) {
	rec.Scan(prefix, "", func(key string, value []byte) bool {
		if loadErr := load(value); loadErr != nil {
			err = fmt.Errorf("record %q: %w", key, loadErr)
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
	if format := r.Byte(); format != RecordVersion {
		return 0, &VersionError{What: "record of files", Got: format, Want: RecordVersion}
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

// skipPrefix reports whether the next byte is the given prefix, and reads that byte if so.
func skipPrefix(r *wire.Reader, prefix byte) bool {
	if rest := r.Rest(); len(rest) == 0 || rest[0] != prefix {
		return false
	}
	r.Byte()
	return true
}

// hasMore reports whether r has unread bytes, as it has before an optional last field.
func hasMore(r *wire.Reader) bool { return len(r.Rest()) > 0 }

// clampToByte returns a tag or level for a VersionError, which has only bytes.
func clampToByte(n uint64) byte { return byte(min(n, math.MaxUint8)) }

// The constants of the hash FNV-1a.
const (
	fnvOffsetBasis = 14695981039346656037
	fnvPrime       = 1099511628211
)

// hashText continues a hash with a text and its end.
func hashText(h uint64, text string) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * fnvPrime
	}
	return h * fnvPrime // as for a byte 0, so that "ab", "c" differs from "a", "bc"
}

// AddToCount changes a count in a map, and removes the key at zero.
func AddToCount[K comparable](counts map[K]int, key K, delta int) {
	counts[key] += delta
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// prefixOwner begins the record of something that a token has requested, such as a task or a job.
// The ID of the token follows, and then the rest of the record.
const prefixOwner = 32

// AppendOwner begins a record with the token that has requested it, if there is one.
func AppendOwner(b []byte, by string) []byte {
	if by == "" {
		return b
	}
	return wire.AppendString(append(b, prefixOwner), by)
}

// ReadOwner reads the result of AppendOwner, and the next byte, which is the format of the record
// or a further prefix.
func ReadOwner(r *wire.Reader) (by string, format byte) {
	format = r.Byte()
	if format != prefixOwner {
		return "", format
	}
	return r.String(), r.Byte()
}

// prefixUsage is the prefix of the AttemptUsage in the record of a task or job.
const prefixUsage = 33

// ReadRecordHead reads the owner and the usage before a task or job record, and the next byte,
// which is the format or a further prefix. hasUsage reports whether the record has a usage, which
// can be zero.
func ReadRecordHead(r *wire.Reader) (by string, usage AttemptUsage, hasUsage bool, format byte) {
	by, format = ReadOwner(r)
	if format != prefixUsage {
		return by, usage, false, format
	}
	usage = readUsage(r)
	return by, usage, true, r.Byte()
}
