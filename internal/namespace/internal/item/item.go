// Package item encodes and decodes the items of a namespace. Package namespace documents the
// format. This package checks neither Go source nor encoded values.
package item

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
)

// ErrCorrupt is returned for bytes that do not have the documented form.
var ErrCorrupt = errors.New("namespace: corrupt item")

// format is the first byte of every item.
const format = 1

// The kinds of a variable's item, which follow the format byte.
const (
	kindOwn    = 1 // the item has the value
	kindShared = 2 // the item of another variable has the value
	kindFuncs  = 3 // like kindOwn, for a value that contains functions
)

// An item that exceeds one of these limits is corrupt.
const (
	maxFuncs   = 10_000
	maxOrdinal = 1 << 30
	maxShares  = 1 << 20
)

// Prefixes of item keys.
const (
	ImportPrefix = "i/"
	DeclPrefix   = "d/"
	VarPrefix    = "v/"
	HeaderPrefix = "h/"
)

// EngineKey is the key of the item that names the engine of a namespace.
const EngineKey = HeaderPrefix + "engine"

// ReceiptsKey is the key of the receipts in an export. Only the scheduler reads them.
const ReceiptsKey = HeaderPrefix + "receipts"

// Decl is a declaration.
type Decl struct {
	Ordinal int  // position among the declarations, in the order in which they were written
	Kind    byte // a cell.DeclKind
	Source  string
}

// Var is a variable. Variables that share memory are encoded together, as one unit. The item of one
// of them, the owner, has the unit, and the items of the others only name the owner.
type Var struct {
	Type   string
	Owner  string   // owner of the shared memory; empty if this variable has the value
	Shares []string // for an owner: the other variables of the unit, sorted
	Data   []byte   // encoded unit; parsed variables share this memory with the item
	Funcs  []string // names of the declarations that functions in the value need, sorted
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendStrings(b []byte, names []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(names)))
	for _, n := range names {
		b = appendString(b, n)
	}
	return b
}

// Import encodes an import.
func Import(path string) []byte { return appendString([]byte{format}, path) }

// Engine encodes the name of an engine.
func Engine(name string) []byte { return appendString([]byte{format}, name) }

// Encode encodes a declaration.
func (d Decl) Encode() []byte {
	b := binary.AppendUvarint([]byte{format}, uint64(d.Ordinal))
	return appendString(append(b, d.Kind), d.Source)
}

// Encode encodes a variable.
func (v Var) Encode() []byte {
	// The runtime cannot interrupt a copy. A long one would stop a whole node at its next
	// garbage collection, and cause an election. So copy the data in pieces.
	const pieceSize = 4 << 20
	b, rest := v.head(len(v.Data)), v.Data
	for ; len(rest) > pieceSize; rest = rest[pieceSize:] {
		b = append(b, rest[:pieceSize]...)
		runtime.Gosched()
	}
	return append(b, rest...)
}

// EncodesTo reports whether b equals v.Encode(), without encoding the data.
func (v Var) EncodesTo(b []byte) bool {
	head := v.head(0)
	return len(b) == len(head)+len(v.Data) && bytes.HasPrefix(b, head) && bytes.Equal(b[len(head):], v.Data)
}

// head encodes the bytes before the data. The result has spare capacity for dataSize bytes.
func (v Var) head(dataSize int) []byte {
	const fixedSize = 16 // the format, the kind, and the varints of lengths and counts
	capacity := fixedSize + len(v.Type) + dataSize
	for _, name := range slices.Concat(v.Shares, v.Funcs) {
		capacity += len(name) + binary.MaxVarintLen16
	}
	b := make([]byte, 0, capacity)
	b = append(b, format)
	if v.Owner != "" {
		return appendString(appendString(append(b, kindShared), v.Type), v.Owner)
	}
	kind := byte(kindOwn)
	if len(v.Funcs) > 0 {
		kind = kindFuncs
	}
	b = appendStrings(appendString(append(b, kind), v.Type), v.Shares)
	if kind == kindFuncs {
		b = appendStrings(b, v.Funcs)
	}
	return b
}

// itemReader reads the fields of an item. After the first error, it returns only zero values.
type itemReader struct {
	rest   []byte
	failed bool
}

// newReader returns a reader of the fields after the format byte.
func newReader(b []byte) *itemReader {
	r := &itemReader{rest: b}
	r.failed = r.byte() != format
	return r
}

func (r *itemReader) byte() byte {
	if r.failed || len(r.rest) == 0 {
		r.failed = true
		return 0
	}
	c := r.rest[0]
	r.rest = r.rest[1:]
	return c
}

func (r *itemReader) uint(limit uint64) int {
	n, size := binary.Uvarint(r.rest)
	if r.failed || size <= 0 || n > limit {
		r.failed = true
		return 0
	}
	r.rest = r.rest[size:]
	return int(n)
}

func (r *itemReader) bytes() []byte {
	n := r.uint(uint64(len(r.rest)))
	if r.failed || n > len(r.rest) {
		r.failed = true
		return nil
	}
	s := r.rest[:n]
	r.rest = r.rest[n:]
	return s
}

func (r *itemReader) list(limit uint64) (out []string) {
	n := r.uint(limit)
	for i := 0; i < n && !r.failed; i++ {
		out = append(out, string(r.bytes()))
	}
	return out
}

// end returns an error if a field was malformed or bytes are left.
func (r *itemReader) end(key string) error {
	if r.failed || len(r.rest) != 0 {
		return fmt.Errorf("%w: %s", ErrCorrupt, key)
	}
	return nil
}

// ParseImport decodes an import. The error mentions key.
func ParseImport(key string, b []byte) (string, error) {
	r := newReader(b)
	p := string(r.bytes())
	return p, r.end(key)
}

// ParseEngine decodes the name of an engine. Like an import, that item is one string.
func ParseEngine(b []byte) (string, error) { return ParseImport(EngineKey, b) }

// ParseDecl decodes a declaration. The error mentions key.
func ParseDecl(key string, b []byte) (Decl, error) {
	r := newReader(b)
	d := Decl{Ordinal: r.uint(maxOrdinal), Kind: r.byte()}
	d.Source = string(r.bytes())
	return d, r.end(key)
}

// ParseVar decodes a variable. The error mentions key.
func ParseVar(key string, b []byte) (Var, error) {
	r := newReader(b)
	kind := r.byte()
	v := Var{Type: string(r.bytes())}
	switch kind {
	case kindShared:
		v.Owner = string(r.bytes())
		r.failed = r.failed || v.Owner == ""
		return v, r.end(key)
	case kindOwn, kindFuncs:
		v.Shares = r.list(maxShares)
		if kind == kindFuncs {
			v.Funcs = r.list(maxFuncs)
		}
		v.Data, r.rest = r.rest, nil
		return v, r.end(key)
	}
	return v, fmt.Errorf("%w: %s", ErrCorrupt, key)
}

// HoldsFuncs reports whether the value of a variable contains functions. It reads only the first
// bytes.
func HoldsFuncs(b []byte) bool { return len(b) > 1 && b[0] == format && b[1] == kindFuncs }

// VarType returns the type of a variable. It reads only the first bytes.
func VarType(b []byte) []byte {
	r := newReader(b)
	r.byte() // skip the kind
	return r.bytes()
}

// Split splits a key into its prefix and name.
func Split(key string) (prefix, name string, err error) {
	const prefixLen, prefixLetters = len(VarPrefix), "idvh" // of the four prefixes
	if len(key) <= prefixLen || key[1] != '/' || !strings.Contains(prefixLetters, key[:1]) {
		return "", "", fmt.Errorf("%w: key %q", ErrCorrupt, key)
	}
	return key[:prefixLen], key[prefixLen:], nil
}
