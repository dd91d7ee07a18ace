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
	"strings"

	"farm/internal/namespace/internal/item"
)

// Format of an exported namespace. Equal namespaces have equal files. Lengths and numbers are
// unsigned varints (encoding/binary) in their shortest form:
//
//	8 bytes    exportMagic
//	byte       exportVersion if an item has the key ReceiptsItem, or else versionWithoutReceipts
//	           length of the name, name
//	           version of the namespace
//	           number of items
//	           items in ascending order of keys: length, key, length, value
//	32 bytes   SHA-256 of all preceding bytes
const (
	exportMagic            = "farmname"
	versionWithoutReceipts = 1
	exportVersion          = 2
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
	return versionWithoutReceipts
}

// size returns the size of the file in bytes.
func (e *Export) size() int64 {
	uvarintSize := func(x uint64) int { return len(binary.AppendUvarint(nil, x)) }
	withLength := func(size int) int { return uvarintSize(uint64(size)) + size }
	const fixedSize = len(exportMagic) + 1 + sha256.Size // 1 is the byte with the format
	n := int64(fixedSize + withLength(len(e.Name)) + uvarintSize(e.Version) + uvarintSize(uint64(len(e.Items))))
	for key, value := range e.Items {
		n += int64(withLength(len(key)) + withLength(len(value)))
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
	// b collects the bytes before the next value, so that large values need no copy.
	b := append([]byte(exportMagic), e.format())
	b = appendWithLength(b, []byte(e.Name))
	b = binary.AppendUvarint(b, e.Version)
	b = binary.AppendUvarint(b, uint64(len(e.Items)))
	for _, key := range slices.Sorted(maps.Keys(e.Items)) {
		b = binary.AppendUvarint(appendWithLength(b, []byte(key)), uint64(len(e.Items[key])))
		for _, part := range [][]byte{b, e.Items[key]} {
			if _, err := fileAndHash.Write(part); err != nil {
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
	file, err := readAtMost(r, MaxExportBytes+1)
	if err != nil {
		return nil, err
	}
	if len(file) > MaxExportBytes {
		return nil, &LimitError{What: "exported bytes", Limit: MaxExportBytes, Got: int64(len(file))}
	}
	body, ok := bytes.CutPrefix(file, []byte(exportMagic))
	if !ok || len(body) < 1+sha256.Size {
		return nil, ErrNotExport
	}
	format := body[0]
	if format > exportVersion {
		return nil, fmt.Errorf("%w: it has format %d, this farm knows up to %d", ErrNewerExport, format, exportVersion)
	}
	checksumStart := len(file) - sha256.Size
	if sum := sha256.Sum256(file[:checksumStart]); !bytes.Equal(sum[:], file[checksumStart:]) {
		return nil, fmt.Errorf("%w: it does not match its checksum", ErrNotExport)
	}
	export, ok := parseExport(body[1 : len(body)-sha256.Size])
	if !ok || format != export.format() {
		return nil, fmt.Errorf("%w: it is malformed", ErrNotExport)
	}
	return export, nil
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
	r := &exportReader{rest: b}
	export := &Export{Name: string(r.bytes(maxExportName)), Version: r.uint(), Items: Items{}}
	previousKey := ""
	for range r.count() {
		key := string(r.bytes(MaxItemKey))
		if key <= previousKey { // keys ascend, and none is empty
			return nil, false
		}
		export.Items[key] = r.bytes(len(r.rest))
		previousKey = key
	}
	return export, !r.failed && len(r.rest) == 0
}

// exportReader reads the fields of a file. After the first error it returns only zero values.
type exportReader struct {
	rest   []byte
	failed bool
}

func (r *exportReader) fail() { r.rest, r.failed = nil, true }

func (r *exportReader) uint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || (n > 1 && r.rest[n-1] == 0) { // a last byte of 0 means that a shorter form exists
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// count reads the number of items. Each item takes at least two bytes.
func (r *exportReader) count() int {
	n := r.uint()
	if n > MaxExportItems || n > uint64(len(r.rest)/2) {
		r.fail()
		return 0
	}
	return int(n)
}

// bytes reads a length of at most limit, and that many bytes.
func (r *exportReader) bytes(limit int) []byte {
	n := r.uint()
	if n > uint64(limit) || n > uint64(len(r.rest)) {
		r.fail()
		return nil
	}
	p := r.rest[:n:n]
	r.rest = r.rest[n:]
	return p
}

// Validate returns an error unless items are well-formed: known keys, readable values and existing
// owners of shared memory. It does not check the source of declarations, which is left to Check and
// to the worker that loads the items. Validate returns ErrCorrupt or *LimitError.
func Validate(items Items) error {
	parsed, err := parseItems(items)
	if err != nil {
		return err
	}
	limits := (Limits{}).WithDefaults()
	for key, b := range items {
		if len(key) > MaxItemKey {
			return &LimitError{What: "key of an item", Limit: MaxItemKey, Got: int64(len(key))}
		}
		name, isVariable := strings.CutPrefix(key, item.VarPrefix)
		if owner := Owner(b); isVariable && owner != "" {
			if _, _, err := lookupVariable(items, name); err != nil { // checks that the owner lists it
				return fmt.Errorf("%w: %s shares memory with %s", ErrCorrupt, name, owner)
			}
		}
	}
	switch {
	case len(parsed.vars) > limits.Variables:
		return &LimitError{What: "variables", Limit: int64(limits.Variables), Got: int64(len(parsed.vars))}
	case len(parsed.decls) > limits.Decls:
		return &LimitError{What: "declarations", Limit: int64(limits.Decls), Got: int64(len(parsed.decls))}
	}
	return nil
}
