package namespace

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"farm/internal/namespace/internal/item"
)

// Format of an exported namespace. Equal namespaces have equal files. Lengths and numbers are
// unsigned varints (encoding/binary) in their shortest form:
//
//	8 bytes    exportMagic
//	byte       exportVersion, or plainVersion if no item has the key ReceiptsItem
//	           length of the name, name
//	           version of the namespace
//	           number of items
//	           items in ascending order of keys: length, key, length, value
//	32 bytes   SHA-256 of all preceding bytes
const (
	exportMagic   = "farmname"
	plainVersion  = 1
	exportVersion = 2
)

// ReceiptsItem is the key of the item in an export that has the namespace's receipts. A receipt
// records that a command with some ID has taken effect in the namespace. Only the scheduler reads
// that item.
const ReceiptsItem = item.ReceiptsKey

// Limits of an exported file.
const (
	MaxExportBytes = 1<<30 + 64<<20 // bytes of the file: the greatest namespace, with space for keys and lengths
	MaxExportItems = 100_000        // number of items; a namespace cannot have more
	MaxItemKey     = 512            // bytes of an item's key
	maxExportName  = 128            // bytes of the namespace's name
)

// Errors of ReadExport.
var (
	// ErrNotExport is returned for a file that is not an exported namespace, or that is truncated
	// or damaged.
	ErrNotExport = errors.New("not an exported namespace")
	// ErrNewerExport is returned for a file that a newer farm wrote.
	ErrNewerExport = errors.New("the exported namespace was written by a newer farm")
)

// Export is one version of a namespace, as written to a file.
type Export struct {
	Name    string // name of the exported namespace
	Version uint64 // version of the exported namespace
	Items   Items
}

// format returns the oldest format that can hold the export.
func (e *Export) format() byte {
	if _, hasReceipts := e.Items[ReceiptsItem]; hasReceipts {
		return exportVersion
	}
	return plainVersion
}

// size returns the size of the file in bytes.
func (e *Export) size() int64 {
	n := int64(len(exportMagic) + 1 + len(appendWithLength(nil, []byte(e.Name))) + sha256.Size)
	n += int64(len(binary.AppendUvarint(nil, e.Version)) + len(binary.AppendUvarint(nil, uint64(len(e.Items)))))
	for k, v := range e.Items {
		n += int64(len(binary.AppendUvarint(nil, uint64(len(k)))) + len(k) + len(binary.AppendUvarint(nil, uint64(len(v)))) + len(v))
	}
	return n
}

// Write writes the file. It returns *LimitError before it writes anything, or the error of the
// writer.
func (e *Export) Write(to io.Writer) error {
	if len(e.Items) > MaxExportItems {
		return &LimitError{What: "exported items", Limit: MaxExportItems, Got: int64(len(e.Items))}
	}
	if n := e.size(); n > MaxExportBytes {
		return &LimitError{What: "exported bytes", Limit: MaxExportBytes, Got: n}
	}
	hash := sha256.New()
	w := bufio.NewWriterSize(to, 64<<10)
	fileAndHash := io.MultiWriter(w, hash)
	b := append([]byte(exportMagic), e.format())
	b = appendWithLength(b, []byte(e.Name))
	b = binary.AppendUvarint(b, e.Version)
	b = binary.AppendUvarint(b, uint64(len(e.Items)))
	for _, k := range slices.Sorted(maps.Keys(e.Items)) {
		b = binary.AppendUvarint(appendWithLength(b, []byte(k)), uint64(len(e.Items[k])))
		for _, p := range [][]byte{b, e.Items[k]} {
			if _, err := fileAndHash.Write(p); err != nil {
				return err
			}
		}
		b = b[:0]
	}
	if _, err := fileAndHash.Write(b); err != nil { // the header of a namespace without items
		return err
	}
	if _, err := w.Write(hash.Sum(nil)); err != nil {
		return err
	}
	return w.Flush()
}

// appendWithLength appends the length of p and then p.
func appendWithLength(b, p []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(p))), p...)
}

// ReadExport reads a file written by Write. The file must end after the export. All values of the
// result share one piece of memory. ReadExport does not check the contents of items: call
// Validate. It returns ErrNotExport, ErrNewerExport, *LimitError, or the error of the reader.
func ReadExport(r io.Reader) (*Export, error) {
	b, err := readAtMost(r, MaxExportBytes+1)
	if err != nil {
		return nil, err
	}
	if len(b) > MaxExportBytes {
		return nil, &LimitError{What: "exported bytes", Limit: MaxExportBytes, Got: int64(len(b))}
	}
	body, ok := bytes.CutPrefix(b, []byte(exportMagic))
	if !ok || len(body) < 1+sha256.Size {
		return nil, ErrNotExport
	}
	if body[0] > exportVersion {
		return nil, fmt.Errorf("%w: it has format %d, this farm knows up to %d", ErrNewerExport, body[0], exportVersion)
	}
	n := len(b) - sha256.Size
	if sum := sha256.Sum256(b[:n]); !bytes.Equal(sum[:], b[n:]) {
		return nil, fmt.Errorf("%w: it does not match its checksum", ErrNotExport)
	}
	e, ok := parseExport(body[1 : len(body)-sha256.Size])
	if !ok || body[0] != e.format() {
		return nil, fmt.Errorf("%w: it is malformed", ErrNotExport)
	}
	return e, nil
}

// readAtMost reads up to limit bytes. For a file, it allocates the memory at once.
func readAtMost(r io.Reader, limit int64) ([]byte, error) {
	if f, ok := r.(fs.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			b := bytes.NewBuffer(make([]byte, 0, min(info.Size(), limit)+bytes.MinRead))
			_, err := b.ReadFrom(io.LimitReader(r, limit))
			return b.Bytes(), err
		}
	}
	return io.ReadAll(io.LimitReader(r, limit))
}

// parseExport parses the bytes between the format version and the checksum. It reports false
// unless they are exactly the bytes that Write produces.
func parseExport(b []byte) (*Export, bool) {
	r := &exportReader{b: b}
	e := &Export{Name: string(r.bytes(maxExportName)), Version: r.uint(), Items: Items{}}
	last := ""
	for range r.count() {
		key := string(r.bytes(MaxItemKey))
		if key <= last { // keys ascend, and none is empty
			return nil, false
		}
		e.Items[key], last = r.bytes(len(r.b)), key
	}
	return e, !r.bad && len(r.b) == 0
}

// exportReader reads the fields of a file. After the first error it returns only zero values.
type exportReader struct {
	b   []byte
	bad bool
}

func (r *exportReader) fail() { r.b, r.bad = nil, true }

func (r *exportReader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 || (n > 1 && r.b[n-1] == 0) { // a last byte of 0 means that a shorter form exists
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

// count reads the number of items. Each item takes at least two bytes.
func (r *exportReader) count() int {
	n := r.uint()
	if n > MaxExportItems || n > uint64(len(r.b)/2) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *exportReader) bytes(limit int) []byte {
	n := r.uint()
	if n > uint64(limit) || n > uint64(len(r.b)) {
		r.fail()
		return nil
	}
	p := r.b[:n:n]
	r.b = r.b[n:]
	return p
}

// Validate reports whether items are well-formed: known keys, readable values and existing owners
// of shared memory. It does not check the source of declarations. Check does that, and the worker
// that loads the items. It returns ErrCorrupt and *LimitError.
func Validate(items Items) error {
	p, err := parseItems(items)
	if err != nil {
		return err
	}
	lim := (Limits{}).WithDefaults()
	for key, b := range items {
		if len(key) > MaxItemKey {
			return &LimitError{What: "key of an item", Limit: MaxItemKey, Got: int64(len(key))}
		}
		if owner := Owner(b); key[:2] == item.VarPrefix && owner != "" {
			if _, _, err := lookupVariable(items, key[2:]); err != nil {
				return fmt.Errorf("%w: %s shares memory with %s", ErrCorrupt, key[2:], owner)
			}
		}
	}
	switch {
	case len(p.vars) > lim.Variables:
		return &LimitError{What: "variables", Limit: int64(lim.Variables), Got: int64(len(p.vars))}
	case len(p.decls) > lim.Decls:
		return &LimitError{What: "declarations", Limit: int64(lim.Decls), Got: int64(len(p.decls))}
	}
	return nil
}
