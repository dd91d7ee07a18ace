// Package gosrc builds, copies and inspects Go syntax trees, and writes types as source. It holds
// what the front end (package cell) and the rewriter for yaegi (package lower) both need.
//
// It has no state, and knows no namespace and no engine.
package gosrc

import (
	"crypto/sha256"
	"encoding/binary"
)

const (
	// GoVersion is the language version of cells.
	GoVersion = "go1.27"
	// Reserved is the prefix of generated names.
	Reserved = "__"
)

// HashOf returns a hash of a list of strings.
func HashOf(parts ...string) (h [16]byte) {
	d := sha256.New()
	var n [8]byte
	for _, p := range parts {
		binary.LittleEndian.PutUint64(n[:], uint64(len(p)))
		d.Write(n[:])
		d.Write([]byte(p))
	}
	copy(h[:], d.Sum(nil))
	return h
}
