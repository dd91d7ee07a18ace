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

const (
	format     = 1
	kindOwn    = 1
	kindShared = 2
	kindFuncs  = 3 // own value that contains functions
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
	Ordinal int
	Kind    byte
	Source  string
}

// Var is a variable. It either has its own value or shares the memory of the variable Owner.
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
	// collection, and cause an election.
	const step = 4 << 20
	b, rest := v.header(len(v.Data)), v.Data
	for ; len(rest) > step; rest = rest[step:] {
		b = append(b, rest[:step]...)
		runtime.Gosched()
	}
	return append(b, rest...)
}

// EncodesTo reports whether b equals v.Encode(), without encoding the data.
func (v Var) EncodesTo(b []byte) bool {
	head := v.header(0)
	return len(b) == len(head)+len(v.Data) && bytes.HasPrefix(b, head) && bytes.Equal(b[len(head):], v.Data)
}

// header encodes the bytes before the data. The result has capacity for more bytes.
func (v Var) header(more int) []byte {
	for _, name := range slices.Concat(v.Shares, v.Funcs) {
		more += len(name) + binary.MaxVarintLen16
	}
	b := make([]byte, 0, 16+len(v.Type)+more)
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

// itemReader reads the fields of an item. After the first error, bad stays set.
type itemReader struct {
	b   []byte
	bad bool
}

// newReader returns a reader of the fields after the format byte.
func newReader(b []byte) *itemReader {
	r := &itemReader{b: b}
	r.bad = r.byte() != format
	return r
}

func (r *itemReader) byte() byte {
	if r.bad || len(r.b) == 0 {
		r.bad = true
		return 0
	}
	c := r.b[0]
	r.b = r.b[1:]
	return c
}

func (r *itemReader) uint(limit uint64) int {
	n, w := binary.Uvarint(r.b)
	if r.bad || w <= 0 || n > limit {
		r.bad = true
		return 0
	}
	r.b = r.b[w:]
	return int(n)
}

func (r *itemReader) bytes() []byte {
	n := r.uint(uint64(len(r.b)))
	if r.bad || n > len(r.b) {
		r.bad = true
		return nil
	}
	s := r.b[:n]
	r.b = r.b[n:]
	return s
}

func (r *itemReader) list(limit uint64) (out []string) {
	n := r.uint(limit)
	for i := 0; i < n && !r.bad; i++ {
		out = append(out, string(r.bytes()))
	}
	return out
}

// end returns an error if a field was malformed or bytes are left.
func (r *itemReader) end(key string) error {
	if r.bad || len(r.b) != 0 {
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

// ParseEngine decodes the name of an engine.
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
		r.bad = r.bad || v.Owner == ""
		return v, r.end(key)
	case kindOwn, kindFuncs:
		v.Shares = r.list(maxShares)
		if kind == kindFuncs {
			v.Funcs = r.list(maxFuncs)
		}
		v.Data, r.b = r.b, nil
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
	r.byte()
	return r.bytes()
}

// Split splits a key into its prefix and name.
func Split(key string) (prefix, name string, err error) {
	// "idvh" has the letters of the four prefixes.
	if len(key) < 3 || key[1] != '/' || !strings.Contains("idvh", key[:1]) {
		return "", "", fmt.Errorf("%w: key %q", ErrCorrupt, key)
	}
	return key[:2], key[2:], nil
}
