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
func HashOf(parts ...string) (hash [16]byte) {
	digest := sha256.New()
	var length [8]byte
	for _, part := range parts {
		binary.LittleEndian.PutUint64(length[:], uint64(len(part)))
		digest.Write(length[:])
		digest.Write([]byte(part))
	}
	copy(hash[:], digest.Sum(nil))
	return hash
}
