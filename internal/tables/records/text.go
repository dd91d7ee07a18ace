package records

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// textBuffer is a buffer over decoded text. It counts lines, and holds little more than one
// record of max bytes or one sample. Where the reads of r end never shows in a result: the
// buffer reports the end of the text, an error or its limit only to a caller that needs more text.
type textBuffer struct {
	r     io.Reader
	buf   []byte
	pos   int // the unread text is buf[pos:]
	err   error
	line  int // line number of buf[pos], from 1
	col   int // bytes of that line before buf[pos]
	max   int
	plain bool // the file is UTF-8 without a byte-order mark
}

const firstBuffer = 64 << 10

func newTextBuffer(r io.Reader, most int) *textBuffer {
	return &textBuffer{r: &steadyReader{r: r}, line: 1, max: most, buf: make([]byte, 0, firstBuffer)}
}

// unread returns the unread text in the buffer.
func (t *textBuffer) unread() []byte { return t.buf[t.pos:] }

// skip marks n bytes as read.
func (t *textBuffer) skip(n int) {
	read := t.buf[t.pos : t.pos+n]
	if lines := bytes.Count(read, newline); lines > 0 {
		t.line += lines
		t.col = 0
		read = lastLine(read)
	}
	t.col += len(read)
	t.pos += n
}

// skipLine is a faster skip for the length that peekLine has returned.
func (t *textBuffer) skipLine(n int) {
	t.pos += n
	t.col += n
	if t.buf[t.pos-1] == '\n' {
		t.line++
		t.col = 0
	}
}

var newline = []byte{'\n'}

// blank is the white space of JSON.
const blank = " \t\r\n"

func isBlank(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

func trimBlank(b []byte) []byte {
	if len(b) > 0 && !isBlank(b[0]) && !isBlank(b[len(b)-1]) { // usual, and much faster
		return b
	}
	return bytes.Trim(b, blank)
}

// readMore reads more text. It returns false at the end of the text, after an error, and if
// a record exceeds the limit. Then failure returns the error.
func (t *textBuffer) readMore() bool {
	if t.err != nil {
		return false
	}
	if t.pos > 0 {
		t.buf = t.buf[:copy(t.buf, t.buf[t.pos:])]
		t.pos = 0
	}
	window := max(t.max, sampleBytes) + 1
	if len(t.buf) == window {
		return false
	}
	if len(t.buf) == cap(t.buf) {
		grown := make([]byte, len(t.buf), min(2*cap(t.buf), window))
		copy(grown, t.buf)
		t.buf = grown
	}
	var n int
	n, t.err = t.r.Read(t.buf[len(t.buf):cap(t.buf)])
	t.buf = t.buf[:len(t.buf)+n]
	return n > 0
}

// failure returns the reason why readMore returned false. It returns nil at the end of the
// text.
func (t *textBuffer) failure() error {
	switch {
	case t.err == nil:
		return t.tooLong(t.line)
	case errors.Is(t.err, io.EOF):
		return nil
	}
	return t.err
}

func (t *textBuffer) tooLong(line int) error { return tooLong(line, t.max) }

func tooLong(line, most int) error {
	return at(line, "begins a record of more than %d bytes: %w", most, ErrLimit)
}

// fill reads until n bytes are in memory or the text ends.
func (t *textBuffer) fill(n int) {
	for len(t.unread()) < n && t.readMore() {
	}
}

// ended reports whether all remaining text is in the buffer.
func (t *textBuffer) ended() bool { return errors.Is(t.err, io.EOF) }

// sample returns the next complete lines, up to sampleBytes.
func (t *textBuffer) sample() []byte {
	t.fill(sampleBytes + 1)
	b := t.unread()
	if t.ended() && len(b) <= sampleBytes {
		return b
	}
	if i := bytes.LastIndexByte(b[:min(len(b), sampleBytes)], '\n'); i >= 0 {
		return b[:i+1]
	}
	_, n, _ := t.peekLine() // a long line; its error comes when it is read
	return t.unread()[:n]
}

// peekLine returns the next line without its line end, and its length including the line
// end. It returns io.EOF after the last line.
func (t *textBuffer) peekLine() (line []byte, n int, err error) {
	for from := 0; ; {
		b := t.unread()
		if i := bytes.IndexByte(b[from:], '\n'); i >= 0 {
			n = from + i + 1
			if n-1 > t.max {
				return nil, 0, t.tooLong(t.line)
			}
			if n > 1 && b[n-2] == '\r' {
				return b[:n-2], n, nil
			}
			return b[:n-1], n, nil
		}
		from = len(b)
		if t.readMore() {
			continue
		}
		b = t.unread()
		switch err := t.failure(); {
		case err != nil:
			return nil, 0, err
		case len(b) > t.max:
			return nil, 0, t.tooLong(t.line)
		case len(b) == 0:
			return nil, 0, io.EOF
		}
		return b, len(b), nil
	}
}

// skipBlank skips white space and reports whether text follows.
func (t *textBuffer) skipBlank() (bool, error) {
	for {
		b := t.unread()
		if len(b) > 0 && !isBlank(b[0]) {
			return true, nil
		}
		n := len(b) - len(bytes.TrimLeft(b, blank))
		t.skip(n)
		if n < len(b) {
			return true, nil
		}
		if !t.readMore() {
			return false, t.failure()
		}
	}
}

// skipBlankLines skips blank lines. It does not skip white space at the beginning of other
// lines, because a tab can separate an empty cell.
func (t *textBuffer) skipBlankLines() error {
	for {
		line, n, err := t.peekLine()
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, ErrLimit) && len(t.unread()) > 0: // a long line is not blank
			return nil
		case err != nil && len(t.unread()) == 0:
			return err
		case err != nil || len(trimBlank(line)) > 0:
			return nil //nolint:nilerr // whoever reads the line gets the error
		}
		t.skip(n)
	}
}

// skipTo skips the lines before the given one. It stops at an error, which the next read
// returns again.
func (t *textBuffer) skipTo(line int) {
	for t.line < line {
		_, n, err := t.peekLine()
		if err != nil {
			return
		}
		t.skip(n)
	}
}

// quote quotes a text for a message and shortens it.
func quote[T string | []byte](s T) string {
	const most = 60
	if r := []rune(string(s[:min(len(s), 4*most)])); len(r) > most {
		return fmt.Sprintf("%q…", string(r[:most]))
	}
	return fmt.Sprintf("%q", string(s))
}
