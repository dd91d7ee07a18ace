package npy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// maxHeaderBytes limits the dictionary of a header. NumPy itself reads no more than 10,000 bytes.
const maxHeaderBytes = 64 << 10

// header describes the elements of a file.
type header struct {
	elem      reflect.Type
	size      int  // of an element in the file, in bytes
	isSwapped bool // the byte order is not that of this machine
	isFortran bool // the first index changes fastest
	shape     []int
}

// readHeader reads a file up to its first element.
func readHeader(r io.Reader) (*header, error) {
	start := make([]byte, len(Signature)+2) // two bytes of version follow the signature
	n, err := io.ReadFull(r, start)
	if !strings.HasPrefix(Signature, string(start[:min(n, len(Signature))])) {
		return nil, invalid("it is not a .npy file; np.save writes one for each array")
	}
	if err != nil {
		return nil, headerError(err)
	}
	major, minor := start[len(Signature)], start[len(Signature)+1]
	if major < 1 || major > 3 || minor != 0 {
		return nil, invalid("it has version %d.%d of the .npy format, and farm reads 1.0, 2.0 and 3.0", major, minor)
	}
	var sizeBytes [4]byte
	field := sizeBytes[:]
	// The length of the header has two bytes in version 1, and four in the later ones.
	if major == 1 {
		field = sizeBytes[:2]
	}
	if _, err := io.ReadFull(r, field); err != nil {
		return nil, headerError(err)
	}
	size := binary.LittleEndian.Uint32(sizeBytes[:])
	if size > maxHeaderBytes {
		return nil, &arrayError{ErrLimit, fmt.Sprintf("its header claims a length of %d bytes, and the limit is %d", size, maxHeaderBytes)}
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, headerError(err)
	}
	return parseHeader(string(text))
}

func isEnd(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

func headerError(err error) error {
	if isEnd(err) {
		return invalid("it is cut off: it ends within its header")
	}
	return err
}

// parseHeader reads the dictionary. Programs differ in the order of its keys, in spaces and in
// quotation marks.
func parseHeader(text string) (*header, error) {
	valueOf := func(key, pattern string) string {
		match := regexp.MustCompile(`['"]` + key + `['"]\s*:\s*(` + pattern + `)`).FindStringSubmatch(text)
		if match == nil {
			return ""
		}
		return match[1]
	}
	descr := valueOf("descr", `'[^']*'|"[^"]*"|\[`)
	order := valueOf("fortran_order", `True|False`)
	shape := valueOf("shape", `\(\s*(?:\d+L?\s*,\s*)*(?:\d+L?\s*)?\)`) // Python 2 writes an L after a long integer
	if descr == "" || order == "" || shape == "" {
		return nil, invalid("its header is damaged: %.100q", strings.TrimSpace(text))
	}
	h := &header{isFortran: order == "True"}
	if err := h.setType(strings.Trim(descr, `'"`)); err != nil {
		return nil, err
	}
	for digits := range strings.FieldsFuncSeq(shape, func(r rune) bool { return r < '0' || r > '9' }) {
		n, err := strconv.Atoi(digits)
		if err != nil {
			return nil, &arrayError{ErrLimit, fmt.Sprintf("its header claims a dimension of %.40s elements", digits)}
		}
		h.shape = append(h.shape, n)
	}
	if len(h.shape) > maxDimensions {
		return nil, &arrayError{ErrLimit, fmt.Sprintf("its header claims %d dimensions, and the limit is %d", len(h.shape), maxDimensions)}
	}
	return h, nil
}

// setType reads the description of a type, such as "<f8".
func (h *header) setType(descr string) error {
	code := strings.TrimLeft(descr, "<>|=")
	h.elem = goTypes[code]
	if h.elem != nil {
		h.size, _ = strconv.Atoi(code[1:]) // each key of goTypes ends with a number
		order := descr[:1]
		h.isSwapped = (order == "<" || order == ">") && order != nativeOrder()
		return nil
	}
	const asTable = "save a table instead, as with pandas.DataFrame(a).to_parquet"
	// The type is unsupported. Its first character, if it has one, selects the advice.
	switch code[:min(1, len(code))] {
	case "O":
		return invalid("it is an array of Python objects, such as lists of different lengths, which only Python can read; " +
			"save an array of numbers, as with np.save(file, a.astype(float)), or write JSON")
	case "[":
		return invalid("it is a structured array, whose elements have fields; %s", asTable)
	case "U", "S", "M", "m":
		return invalid("it is an array of texts or times (dtype %.40q), and not of booleans or numbers; %s", descr, asTable)
	}
	return invalid("Go has no type for its dtype %.40q; convert the array first, as with a.astype(float)", descr)
}

// headerOf returns the bytes of a file before its first element, padded to the given size. With
// size 0, they are padded as NumPy does it: the first dimension can grow to 21 digits, and the
// elements begin at a multiple of 64 bytes.
func headerOf(elem reflect.Type, shape []int, size int) []byte {
	const (
		version      = "\x01\x00"
		prefixBytes  = len(Signature) + len(version) + 2 // two bytes have the length of the rest
		growthDigits = 21
		alignment    = 64
	)
	order := nativeOrder()
	if elem.Size() == 1 {
		order = "|" // NumPy's sign for a type without a byte order
	}
	text := fmt.Sprintf("{'descr': '%s%s', 'fortran_order': False, 'shape': %s, }", order, codeOf(elem), shapeText(shape))
	if size == 0 {
		size = prefixBytes + len(text) + len("\n")
		if len(shape) > 0 {
			size += growthDigits - len(strconv.Itoa(shape[0]))
		}
		size += alignment - size%alignment
	}
	b := binary.LittleEndian.AppendUint16([]byte(Signature+version), uint16(size-prefixBytes))
	return fmt.Appendf(b, "%-*s\n", size-prefixBytes-1, text)
}
