package records

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
)

// maxZstdWindow limits the memory that a compressed file can ask for.
const maxZstdWindow = 128 << 20

// openText decodes a file. The second result names the encoding, unless it is UTF-8.
func openText(raw *bufio.Reader, name string, most int) (*textBuffer, string, error) {
	if err := refuseBinary(raw); err != nil {
		return nil, "", err
	}
	decoded, name, err := decode(raw, name)
	if err != nil {
		return nil, "", err
	}
	return newTextBuffer(&macLineReader{r: decoded}, most), name, nil
}

// FromUTF16 decodes text, such as source code, if it is UTF-16. Other text remains
// unchanged, except that a byte-order mark is removed.
func FromUTF16(in io.Reader) io.Reader {
	r := bufio.NewReader(in)
	if text, _, err := decode(r, ""); err == nil {
		if decoded, ok := text.(*utf16Reader); ok {
			return decoded
		}
	}
	return r
}

// peekStart returns the first bytes of a file. If the first byte can begin a signature, it
// returns at least n bytes. Otherwise it does not wait for n bytes, because a pipe may have
// delivered only one line.
func peekStart(r *bufio.Reader, n int) []byte {
	b, err := r.Peek(1)
	if err != nil || bytes.IndexByte([]byte("\x1f\x28BPS%\xd0\xfd\xef\xfe\xff\x00"), b[0]) < 0 && b[0] < 0x80 {
		n = 2
	}
	b, _ = r.Peek(n) // a short file has fewer
	return b
}

func decompress(r *bufio.Reader) (*bufio.Reader, string, error) {
	head := peekStart(r, 4)
	var unpacked io.Reader
	var name string
	var err error
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		name = "gzip"
		unpacked, err = gzip.NewReader(r)
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")):
		name = "zstd"
		unpacked, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecoderLowmem(true))
	case bytes.HasPrefix(head, []byte("BZh")):
		name, unpacked = "bzip2", bzip2.NewReader(r)
	default:
		return r, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("is not complete or damaged: %s: %w", name, err)
	}
	return bufio.NewReaderSize(&decompressor{unpacked, name}, firstBuffer), name, nil
}

// decompressor adds the name of the compression to errors.
type decompressor struct {
	r    io.Reader
	name string
}

func (u *decompressor) Read(b []byte) (int, error) {
	n, err := u.r.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("the %s file is not complete or damaged: %w", u.name, err)
	}
	return n, err
}

// binarySignatures lists the signatures of files that are not text.
var binarySignatures = []struct{ signature, name string }{
	{"PK\x03\x04", "a zip archive or a workbook (.xlsx, .ods); save the sheet as CSV, or unpack the archive"},
	{"\xd0\xcf\x11\xe0", "an old Excel workbook (.xls); save the sheet as CSV"},
	{"PAR1", "a Parquet file; convert it to JSON Lines or CSV"},
	{"SQLi", "an SQLite database; export the table as CSV"},
	{"%PDF", "a PDF file"},
	{"\xfd7zX", "compressed with xz; unpack it with xz -d, or compress it with gzip or zstd"},
	{"\xff\xfe\x00\x00", "text in UTF-32; save it as UTF-8"},
	{"\x00\x00\xfe\xff", "text in UTF-32; save it as UTF-8"},
}

func refuseBinary(r *bufio.Reader) error {
	head := peekStart(r, 4)
	for _, b := range binarySignatures {
		if bytes.HasPrefix(head, []byte(b.signature)) {
			return fmt.Errorf("this is %s", b.name)
		}
	}
	return nil
}

// decode returns the text of r as valid UTF-8 without a byte-order mark. name is the
// encoding, or empty to detect UTF-8 and UTF-16.
func decode(r *bufio.Reader, name string) (io.Reader, string, error) {
	head := peekStart(r, 3)
	mark := func(n int) { _, _ = r.Discard(n) } // the bytes are in the buffer
	little, big := "UTF-16LE", "UTF-16BE"
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		mark(3)
		return &utf8Reader{r: r, line: 1}, "", nil
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		mark(2)
		return &utf16Reader{r: r, line: 1}, little, nil
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		mark(2)
		return &utf16Reader{r: r, big: true, line: 1}, big, nil
	case name == "" && len(head) > 1 && head[0] != 0 && head[1] == 0:
		return &utf16Reader{r: r, line: 1}, little, nil
	case name == "" && len(head) > 1 && head[0] == 0 && head[1] != 0:
		return &utf16Reader{r: r, big: true, line: 1}, big, nil
	case name == "":
		return &utf8Reader{r: r, line: 1}, "", nil
	}
	e, err := encodingNamed(name)
	if err != nil {
		return nil, "", err
	}
	switch canonical, _ := htmlindex.Name(e); canonical {
	case "utf-8":
		return &utf8Reader{r: r, line: 1}, "", nil
	case "utf-16le":
		return &utf16Reader{r: r, line: 1}, little, nil
	case "utf-16be":
		return &utf16Reader{r: r, big: true, line: 1}, big, nil
	default:
		return &utf8Reader{r: e.NewDecoder().Reader(r), line: 1, from: canonical}, canonical, nil
	}
}

func encodingNamed(name string) (encoding.Encoding, error) {
	e, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("--encoding %q is not known; examples are utf-8, utf-16le, windows-1252, iso-8859-15, gbk, shift_jis", name)
	}
	return e, nil
}

// CheckEncoding returns an error if no encoding has this name.
func CheckEncoding(name string) error {
	if name == "" {
		return nil
	}
	_, err := encodingNamed(name)
	return err
}

// utf8Reader returns valid UTF-8 and fails at the first invalid byte.
type utf8Reader struct {
	r    io.Reader
	from string // encoding from which r is decoded; empty: none
	line int
	left []byte // incomplete character at the end of the last read
	err  error
	tail []byte // end of the current line, for messages
}

func (c *utf8Reader) Read(p []byte) (int, error) {
	if len(p) < utf8.UTFMax {
		return 0, io.ErrShortBuffer
	}
	if c.err != nil {
		return 0, c.err
	}
	n := copy(p, c.left)
	more, err := c.r.Read(p[n:])
	n += more
	c.left, c.err = c.left[:0], err
	good := c.valid(p[:n])
	if bad := p[good:n]; len(bad) > 0 {
		if utf8.FullRune(bad) || err != nil {
			c.line += bytes.Count(p[:good], newline)
			c.err = c.invalid(p[:good], bad)
		} else {
			c.left = append(c.left, bad...)
		}
	}
	if c.err == nil {
		c.line += bytes.Count(p[:good], newline)
		c.remember(p[:good])
	}
	if good > 0 {
		return good, nil
	}
	return 0, c.err
}

// valid returns how many bytes at the beginning of b are valid text.
func (c *utf8Reader) valid(b []byte) int {
	if c.from != "" {
		if i := bytes.Index(b, []byte(string(utf8.RuneError))); i >= 0 {
			return i
		}
	}
	if utf8.Valid(b) {
		return len(b)
	}
	good := 0
	for good < len(b) {
		r, size := utf8.DecodeRune(b[good:])
		if r == utf8.RuneError && size <= 1 {
			break
		}
		good += size
	}
	return good
}

// remember stores the end of the current line.
func (c *utf8Reader) remember(b []byte) {
	const most = 40
	c.tail = lastLine(append(c.tail, b[max(0, len(b)-most):]...))
	c.tail = c.tail[max(0, len(c.tail)-most):]
}

func lastLine(b []byte) []byte { return b[bytes.LastIndexByte(b, '\n')+1:] }

func (c *utf8Reader) invalid(good, bad []byte) error {
	if c.from != "" {
		return at(c.line, "has a byte that %s does not define; choose another --encoding", c.from)
	}
	c.remember(good)
	context := append(bytes.Clone(c.tail), bad[:min(len(bad), 20)]...)
	if i := bytes.IndexByte(context, '\n'); i > len(c.tail) {
		context = context[:i]
	}
	asWindows := ""
	if e, err := htmlindex.Get("windows-1252"); err == nil {
		if s, err := e.NewDecoder().String(string(context)); err == nil {
			asWindows = fmt.Sprintf("; --encoding windows-1252 reads it as %s", quote(s))
		}
	}
	return at(c.line, "is not UTF-8 (byte 0x%02x): name the encoding with --encoding%s", bad[0], asWindows)
}

// utf16Reader decodes UTF-16. It fails at the first incomplete character.
type utf16Reader struct {
	r    io.Reader
	big  bool
	line int
	in   [4096]byte
	held int // number of bytes in the field in that are not decoded yet
	out  []byte
	err  error
}

func (w *utf16Reader) Read(p []byte) (int, error) {
	for len(w.out) == 0 {
		if w.err != nil {
			return 0, w.err
		}
		n, err := w.r.Read(w.in[w.held:])
		w.held += n
		w.err = err
		w.decode(err != nil)
	}
	n := copy(p, w.out)
	w.out = w.out[n:]
	return n, nil
}

// decode decodes the complete characters in w.in. last reports whether no more bytes
// follow.
func (w *utf16Reader) decode(last bool) {
	unit := func(i int) rune {
		if w.big {
			return rune(w.in[i])<<8 | rune(w.in[i+1])
		}
		return rune(w.in[i+1])<<8 | rune(w.in[i])
	}
	w.out = w.out[:0]
	i := 0
	for ; i+1 < w.held; i += 2 {
		r := unit(i)
		if utf16.IsSurrogate(r) {
			if i+3 >= w.held && !last {
				break
			}
			pair := utf8.RuneError
			if i+3 < w.held {
				pair = utf16.DecodeRune(r, unit(i+2))
			}
			if pair == utf8.RuneError {
				w.err = at(w.line, "is not UTF-16: it has half a character")
				return
			}
			r = pair
			i += 2
		}
		if r == '\n' {
			w.line++
		}
		w.out = utf8.AppendRune(w.out, r)
	}
	w.held = copy(w.in[:], w.in[i:w.held])
	if last && w.held > 0 && errors.Is(w.err, io.EOF) {
		w.err = at(w.line, "is not UTF-16: the file ends in the middle of a character")
	}
}

// macLineReader converts the line ends of old Mac files, which are single carriage returns.
// A file has such line ends if its beginning contains carriage returns but no newline.
type macLineReader struct {
	r     io.Reader
	known bool
	mac   bool
}

func (m *macLineReader) Read(p []byte) (int, error) {
	n, err := m.r.Read(p)
	b := p[:n]
	if i := bytes.IndexByte(b, '\r'); !m.known && n > 0 {
		hasNewline := bytes.IndexByte(b, '\n') >= 0
		m.mac = !hasNewline && i >= 0 && i < n-1
		m.known = m.mac || hasNewline
	}
	if m.mac {
		for i, c := range b {
			if c == '\r' {
				b[i] = '\n'
			}
		}
	}
	return n, err
}
