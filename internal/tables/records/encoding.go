package records

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// openText decodes a file. The second result names the encoding, unless it is UTF-8.
func (r *Reader) openText(raw *bufio.Reader, o *ReaderOptions) (*textBuffer, string, error) {
	if err := refuseBinary(raw, o.Format != Auto || FormatOf(r.name) != Auto); err != nil {
		return nil, "", err
	}
	marked := begins(raw, utf8Mark, littleMark, bigMark)
	decoded, name, err := decode(raw, o.Encoding, o.Codecs)
	if err != nil {
		return nil, "", err
	}
	if wanted := strings.ToLower(o.Encoding); marked && wanted != "" && !strings.HasPrefix(wanted, "utf") {
		r.note("begins with the byte-order mark of %s, so --encoding %s does not apply to it", cmp.Or(name, "UTF-8"), o.Encoding)
	}
	t := newTextBuffer(&macLineReader{r: bufio.NewReaderSize(&steadyReader{r: decoded}, sampleBytes)}, o.MaxRecord)
	t.plain = !marked && name == ""
	return t, name, nil
}

// The byte-order marks of UTF-8 and UTF-16.
const (
	utf8Mark   = "\xef\xbb\xbf"
	littleMark = "\xff\xfe"
	bigMark    = "\xfe\xff"
)

// FromUTF16 decodes text, such as source code, if it is UTF-16. Other text remains
// unchanged, except that a byte-order mark is removed.
func FromUTF16(in io.Reader) io.Reader {
	r := bufio.NewReader(in)
	if text, _, err := decode(r, "", nil); err == nil {
		if decoded, ok := text.(*utf16Reader); ok {
			return decoded
		}
	}
	return r
}

// decode returns the text of r as valid UTF-8 without a byte-order mark. name is the
// encoding, or empty to detect UTF-8 and UTF-16.
func decode(r *bufio.Reader, name string, codecs Codecs) (io.Reader, string, error) {
	head, _ := r.Peek(2) // a short file has fewer
	head = bytes.Clone(head)
	mark := func(n int) { _, _ = r.Discard(n) } // the bytes are in the buffer
	little, big := "UTF-16LE", "UTF-16BE"
	switch {
	case begins(r, utf8Mark):
		mark(3)
		return &utf8Reader{r: r, line: 1, marked: true}, "", nil
	case begins(r, littleMark):
		mark(2)
		return &utf16Reader{r: r, line: 1}, little, nil
	case begins(r, bigMark):
		mark(2)
		return &utf16Reader{r: r, big: true, line: 1}, big, nil
	case name == "" && len(head) > 1 && head[0] != 0 && head[1] == 0:
		return &utf16Reader{r: r, line: 1}, little, nil
	case name == "" && len(head) > 1 && head[0] == 0 && head[1] != 0:
		return &utf16Reader{r: r, big: true, line: 1}, big, nil
	case name == "":
		return &utf8Reader{r: r, line: 1}, "", nil
	}
	if codecs == nil {
		return nil, "", errNoCodecs
	}
	decoded, canonical, err := codecs.Decode(r, name)
	if err != nil {
		return nil, "", err
	}
	switch canonical {
	case "utf-8":
		return &utf8Reader{r: r, line: 1}, "", nil
	case "utf-16le":
		return &utf16Reader{r: r, line: 1}, little, nil
	case "utf-16be":
		return &utf16Reader{r: r, big: true, line: 1}, big, nil
	default:
		return &utf8Reader{r: bufio.NewReaderSize(&steadyReader{r: decoded}, firstBuffer), line: 1, from: canonical}, canonical, nil
	}
}

// utf8Reader returns valid UTF-8 and fails at the first invalid byte.
type utf8Reader struct {
	r      *bufio.Reader
	from   string // encoding from which r is decoded; empty: none
	marked bool   // a byte-order mark has declared UTF-8
	line   int
	good   int    // number of bytes at the beginning of r that are checked
	tail   []byte // end of the current line, for messages
}

func (c *utf8Reader) Read(p []byte) (int, error) {
	for want := 1; c.good == 0; want++ {
		if b, err := c.r.Peek(want); err != nil && (len(b) == 0 || !errors.Is(err, io.EOF)) {
			return 0, err
		}
		b, _ := c.r.Peek(c.r.Buffered()) // these bytes are in the buffer
		c.good = c.valid(b)
		if c.good == 0 && (utf8.FullRune(b) || len(b) < want) {
			return 0, c.invalid()
		}
		c.line += bytes.Count(b[:c.good], newline)
		c.remember(b[:c.good])
	}
	n, err := c.r.Read(p[:min(len(p), c.good)])
	c.good -= n
	return n, err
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

// invalid returns the error for the next byte.
func (c *utf8Reader) invalid() error {
	if c.from != "" {
		return at(c.line, "has a byte that %s does not define; choose another --encoding", c.from)
	}
	const shown, examined = 20, 512
	rest, _ := c.r.Peek(examined) // the end of a file has fewer
	if isBinary(c.tail) || isBinary(rest) {
		return at(c.line, "holds binary data (byte 0x%02x), not text; text in UTF-16 needs a byte-order mark", rest[0])
	}
	if c.marked {
		return at(c.line, "is not UTF-8 (byte 0x%02x), although the byte-order mark of the file says so", rest[0])
	}
	after, _, _ := bytes.Cut(rest[:min(len(rest), shown)], newline)
	asWindows := ""
	if s, err := charmap.Windows1252.NewDecoder().String(string(c.tail) + string(after)); err == nil && !strings.ContainsRune(s, utf8.RuneError) {
		asWindows = fmt.Sprintf("; --encoding windows-1252 reads it as %s", quote(s))
	}
	return at(c.line, "is not UTF-8 (byte 0x%02x): name the encoding with --encoding%s", rest[0], asWindows)
}

// isBinary reports whether b has control characters that no text in any encoding but UTF-16 has.
func isBinary(b []byte) bool {
	return slices.ContainsFunc(b, func(c byte) bool { return c < '\a' || c >= 0x10 && c < 0x1a })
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
		w.decode(errors.Is(err, io.EOF))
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
type macLineReader struct {
	r      *bufio.Reader
	known  bool
	mac    bool
	quoted bool // the text so far has an odd number of quotation marks
}

func (m *macLineReader) Read(p []byte) (int, error) {
	if !m.known {
		if _, err := m.r.Peek(1); err != nil {
			return 0, err
		}
		b, _ := m.r.Peek(min(m.r.Buffered(), len(p))) // these bytes are in the buffer
		if i := bytes.IndexAny(b, "\r\n"); i == 0 {
			m.known, m.mac = true, m.isMac()
		} else {
			if i > 0 {
				b = b[:i]
			}
			m.quoted = m.quoted != (bytes.Count(b, []byte{'"'})%2 == 1)
			p = p[:len(b)]
		}
	}
	n, err := m.r.Read(p)
	if m.mac {
		for i, c := range p[:n] {
			if c == '\r' {
				p[i] = '\n'
			}
		}
	}
	return n, err
}

// isMac examines the text from the first line end. A Mac file begins with a single carriage return
// there, and the next sampleBytes have no newline, except in quotation marks.
func (m *macLineReader) isMac() bool {
	quoted, outside, newlines := m.quoted, false, false
	for i := range sampleBytes {
		b, err := m.r.Peek(i + 1)
		if err != nil {
			break
		}
		switch b[i] {
		case '"':
			quoted = !quoted
		case '\r':
			outside = outside || !quoted
		case '\n':
			newlines = true
			if !quoted || i == 0 || b[i-1] == '\r' {
				return false
			}
		}
	}
	return outside || !newlines && m.r.Buffered() < sampleBytes
}
