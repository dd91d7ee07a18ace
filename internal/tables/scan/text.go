package scan

import (
	"bytes"
	"errors"
	"io"
)

// SampleBytes is the size of the sample in which farm looks for the layout of a table.
const SampleBytes = 64 << 10

// Text is a sliding window over decoded text. The window begins at the current record, and holds
// little more than one record or one sample. Text counts lines. Its results never depend on how the
// file arrives in pieces, because it reports the end, an error or its limit only to a caller that
// needs more text.
//
// A parser gets the text through Read, and reads ahead. The text stays in the window until the
// caller of the parser consumes a record, so it is at hand for line numbers and messages.
type Text struct {
	IsPlain bool // the file is UTF-8 without a byte-order mark

	r          io.Reader
	err        error // the error of r, which each later grow returns
	limit      int   // largest size of a record, in bytes
	buf        []byte
	start      int   // the window is buf[start:]
	readOffset int   // bytes of the window that Read has returned
	line       int   // at the start of the window
	consumed   int64 // bytes that consume has skipped
}

func newText(r io.Reader, line, limit int) *Text {
	return &Text{r: &stickyErrorReader{r: r}, line: line, limit: limit}
}

// TextOf returns a Text for a sample that begins on the given line.
func TextOf(sample []byte, line int) *Text {
	return &Text{buf: sample, err: io.EOF, line: line, limit: len(sample)}
}

var newline = []byte{'\n'}

// blank is the white space of JSON.
const blank = " \t\r\n"

// Line returns the number of the current line, from 1.
func (t *Text) Line() int { return t.line }

func (t *Text) window() []byte { return t.buf[t.start:] }

// shortText is the length up to which a loop is faster than bytes.Count.
const shortText = 8

// Skip removes n bytes from the window.
func (t *Text) Skip(n int) {
	if skipped := t.buf[t.start : t.start+n]; n > shortText {
		t.line += bytes.Count(skipped, newline)
	} else {
		for _, c := range skipped {
			if c == '\n' {
				t.line++
			}
		}
	}
	t.start += n
	t.readOffset = max(t.readOffset-n, 0)
}

// grow adds text to the window. It returns io.EOF at the end, and an error if the window exceeds
// the limit.
func (t *Text) grow() error {
	if t.err != nil {
		return t.err
	}
	if len(t.window()) > max(t.limit, SampleBytes) {
		return TooLong(t.line, t.limit)
	}
	if len(t.buf) == cap(t.buf) {
		// Move the window to the front of the buffer, or to a larger one if it fills half of it.
		window, buf := t.window(), t.buf[:0]
		if 2*len(window) >= cap(buf) {
			// Grow fast: a record can be the whole file, and capacity that is never touched costs
			// no time.
			const growth = 4
			buf = make([]byte, 0, max(min(growth*len(window), t.limit+SampleBytes), 2*len(window), SampleBytes))
		}
		t.buf = append(buf, window...)
		t.start = 0
	}
	// The reader is a stickyErrorReader, which returns either bytes or an error, and never both.
	n, err := t.r.Read(t.buf[len(t.buf):cap(t.buf)])
	t.buf = t.buf[:len(t.buf)+n]
	if err != nil {
		t.err = decodingError(err, t.line+bytes.Count(t.window(), newline))
	}
	return t.err
}

// Read passes the text on to a parser, and leaves it in the window.
func (t *Text) Read(p []byte) (int, error) {
	if t.readOffset == len(t.window()) {
		if err := t.grow(); err != nil {
			return 0, err
		}
	}
	n := copy(p, t.window()[t.readOffset:])
	t.readOffset += n
	return n, nil
}

// upTo returns the window up to an offset of the parser.
func (t *Text) upTo(offset int64) []byte {
	return t.window()[:max(0, min(int(offset-t.consumed), len(t.window())))]
}

// consume is Skip for text that the parser has read. It also counts the bytes, so that upTo can
// translate the parser's offsets.
func (t *Text) consume(n int) {
	t.Skip(n)
	t.consumed += int64(n)
}

// Sample returns the next complete lines, up to SampleBytes, or one longer line. It skips nothing.
func (t *Text) Sample() ([]byte, error) {
	for len(t.window()) <= SampleBytes {
		if err := t.grow(); errors.Is(err, io.EOF) {
			return t.window(), nil
		} else if err != nil {
			return nil, err
		}
	}
	if i := bytes.LastIndexByte(t.window()[:SampleBytes], '\n'); i >= 0 {
		return t.window()[:i+1], nil
	}
	_, n, err := t.PeekLine()
	return t.window()[:n], err
}

// PeekLine returns the next line without its line end, and its length with the line end. It
// returns io.EOF after the last line.
func (t *Text) PeekLine() (line []byte, n int, err error) {
	from := 0 // the window has no line end before this position
	for n == 0 {
		if i := bytes.IndexByte(t.window()[from:], '\n'); i >= 0 {
			n = from + i + 1
			break
		}
		from = len(t.window())
		if err := t.grow(); errors.Is(err, io.EOF) && from > 0 {
			n = from // the last line has no line end
		} else if err != nil {
			return nil, 0, err
		}
	}
	line = bytes.TrimSuffix(t.window()[:n], newline)
	if len(line) > t.limit {
		return nil, 0, TooLong(t.line, t.limit)
	}
	return bytes.TrimSuffix(line, []byte{'\r'}), n, nil
}

// PeekPast returns the position and the value of the first byte, from a position on, that is not
// in a set. The byte is 0 if the text has no such byte, or if it cannot be read.
func (t *Text) PeekPast(from int, set string) (pos int, c byte) {
	for pos = from; pos < len(t.window()) || t.grow() == nil; {
		rest := bytes.TrimLeft(t.window()[pos:], set)
		pos = len(t.window()) - len(rest)
		if len(rest) > 0 {
			return pos, rest[0]
		}
	}
	return pos, 0
}

// SkipBlankLines skips blank lines. It keeps the white space at the beginning of the next line,
// because a tab can separate an empty cell.
func (t *Text) SkipBlankLines() {
	pos, _ := t.PeekPast(0, blank)
	t.Skip(bytes.LastIndexByte(t.window()[:pos], '\n') + 1)
}

// SkipTo skips the lines before the given one. It stops at an error, which the next read returns
// again.
func (t *Text) SkipTo(line int) {
	for t.line < line {
		_, n, err := t.PeekLine()
		if err != nil {
			return
		}
		t.Skip(n)
	}
}

// Rest returns the window: the text from the current position on, as far as it has been read. For a
// Text from TextOf, that is the whole rest of the sample.
func (t *Text) Rest() []byte { return t.window() }
