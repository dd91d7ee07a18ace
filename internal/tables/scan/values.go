package scan

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"

	"golang.org/x/text/transform"
)

// BrokenLineError is the error for a line of JSON Lines that is no JSON. The reading can go on
// after it.
type BrokenLineError struct{ *LineError }

func (e BrokenLineError) Unwrap() error { return e.LineError }

// Values reads JSON values. It has a Text of its own, in which the words of Python such as NaN have
// been replaced.
type Values struct {
	// Advice returns a way to read a line that does not even begin like JSON.
	Advice func(line []byte) string
	// HasLines means that the text seems to have one value on each line. Next keeps it up to date.
	HasLines bool

	text    *Text
	parser  *jsontext.Decoder
	begun   bool   // Next has returned a value
	split   bool   // the values are the elements of the arrays at the top
	inArray bool   // the parser is inside such an array
	block   []byte // its spare capacity is the space for the next short values
}

// Values returns a reader for the rest of the text. With split it returns the elements of arrays.
func (t *Text) Values(split bool) *Values {
	filtered := newText(transform.NewReader(consumingReader{t}, &pythonFilter{}), t.line, t.limit)
	return &Values{text: filtered, parser: newParser(filtered), split: split}
}

// newParser returns a parser that accepts what encoding/json accepts.
func newParser(r io.Reader) *jsontext.Decoder {
	return jsontext.NewDecoder(r, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// consumingReader reads a Text without keeping a window.
type consumingReader struct{ t *Text }

func (d consumingReader) Read(p []byte) (int, error) {
	n, err := d.t.Read(p)
	d.t.Skip(n)
	return n, err
}

// Next returns the next value, compacted to one line, and the number of its first line. It returns
// io.EOF after the last value.
func (v *Values) Next() (value []byte, line int, err error) {
	if err := v.skipBrackets(); err != nil {
		return nil, 0, v.locateError(err)
	}
	value, err = v.parser.ReadValue()
	if err != nil {
		return nil, 0, v.parseError(err)
	}
	text := v.text.upTo(v.parser.InputOffset())
	v.text.consume(len(text) - len(value)) // the white space and commas before the value
	line = v.text.line
	if len(value) > v.text.limit {
		return nil, 0, TooLong(line, v.text.limit)
	}
	v.text.consume(len(value))
	isOneLine := v.text.line == line
	// The parser reuses the memory of the value, so both branches copy it.
	if isOneLine {
		value = v.clone(value)
	} else {
		var compact bytes.Buffer
		_ = json.Compact(&compact, value) // it is valid
		value = compact.Bytes()
	}
	if v.split {
		return value, line, nil
	}
	err = v.checkLineEnd(value)
	// A first value that fills one line turns HasLines on, and a value of several lines turns it
	// off.
	v.HasLines = isOneLine && (v.HasLines || (!v.begun && err == nil))
	v.begun = true
	if err != nil {
		return nil, 0, v.skipBroken(err)
	}
	return value, line, nil
}

// NextLines returns the next lines of JSON Lines, as far as they have arrived and accept reports true for
// them. It skips the parser, so accept must report true only for valid JSON. Each line ends with \n.
func (v *Values) NextLines(accept func(line []byte) bool) []byte {
	rest, isAtLineEnd := bytes.CutPrefix(v.text.window(), newline)
	if !v.HasLines || v.split || !isAtLineEnd {
		return nil
	}
	size := 0
	for {
		n := bytes.IndexByte(rest[size:], '\n')
		if n < 0 || !accept(rest[size:size+n]) {
			break
		}
		size += n + 1
	}
	if size < minLinesBytes {
		return nil
	}
	lines := bytes.Clone(rest[:size])
	v.text.Skip(size) // the last line end stays, as after Next
	v.restartParser()
	return lines
}

// minLinesBytes is the size from which lines are worth the restart of the parser.
const minLinesBytes = 64

// restartParser lets a new parser begin at the window.
func (v *Values) restartParser() {
	v.text.readOffset, v.text.consumed = 0, 0 // a new parser counts its offsets from here
	v.parser = newParser(v.text)
}

// parseError returns the error for a value that the parser cannot read. In JSON Lines, it parses
// the line again on its own to find the cause, and skips it.
func (v *Values) parseError(err error) error {
	if _, isSyntax := errors.AsType[*jsontext.SyntacticError](err); !isSyntax || !v.HasLines {
		return v.locateError(err)
	}
	pos, _ := v.text.PeekPast(0, blank)
	v.text.consume(pos)
	line := bytes.TrimSpace(v.restOfLine()) // the parser may have taken the next lines for the rest of a cut one
	_, cause := newParser(bytes.NewReader(line)).ReadValue()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](cause); ok {
		cause = syntax.Err
	}
	if cause == nil || errors.Is(cause, io.ErrUnexpectedEOF) {
		cause = errors.New("it ends inside a value, so it may be incomplete")
	}
	return v.skipBroken(Errorf(v.text.line, "is not JSON: %.60q: %v%s", line, cause, v.advice(line)))
}

// skipBroken handles an error in the current line. If the text has one value on each line, it
// restarts the parser at the next line and returns a BrokenLineError. Otherwise it returns err.
func (v *Values) skipBroken(err error) error {
	cause, _ := errors.AsType[*LineError](err)
	_, n, readErr := v.text.PeekLine()
	if !v.HasLines || readErr != nil {
		return err
	}
	v.text.Skip(n)
	v.restartParser()
	return BrokenLineError{cause}
}

// skipBrackets reads past the [ and ] of the arrays at the top, if their elements are the values.
func (v *Values) skipBrackets() error {
	for v.split {
		switch kind := v.parser.PeekKind(); {
		case v.inArray && kind != ']':
			return nil
		case !v.inArray && kind != '[':
			pos, c := v.text.PeekPast(0, blank)
			if c == 0 {
				return nil
			}
			v.text.consume(pos)
			return Errorf(v.text.line, "comes after the end of the JSON array: %.60q", v.restOfLine())
		}
		if _, err := v.parser.ReadToken(); err != nil {
			return err
		}
		v.text.consume(len(v.text.upTo(v.parser.InputOffset())))
		v.inArray = !v.inArray
	}
	return nil
}

// checkLineEnd returns an error if text follows a value on its line, as in "1 234" or 2024-01-31.
// Only objects can share a line.
func (v *Values) checkLineEnd(value []byte) error {
	if rest := v.text.window(); len(rest) > 0 && rest[0] == '\n' {
		return nil
	}
	pos, c := v.text.PeekPast(0, " \t\r")
	isEnd := c == '\n' || pos == len(v.text.window())
	if isEnd || (c == '{' && value[0] == '{') {
		return nil
	}
	return Errorf(v.text.line, "is not JSON: %.60q follows a value%s", bytes.TrimSpace(v.restOfLine()), v.advice(value))
}

// IsAtEnd reports whether no further value follows. It waits for the next one.
func (v *Values) IsAtEnd() bool {
	_, c := v.text.PeekPast(0, blank)
	return c == 0
}

// restOfLine returns the window up to its first line end, for a message.
func (v *Values) restOfLine() []byte {
	_, _, _ = v.text.PeekLine() // it fills the window, even if the line is too long
	line, _, _ := bytes.Cut(v.text.window(), newline)
	return line
}

// locateError returns a mistake in the text with its line, and other errors without the wrapping of
// the parser.
func (v *Values) locateError(err error) error {
	if inner, ok := errors.AsType[*LineError](err); ok {
		return inner
	}
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return cmp.Or(errors.Unwrap(err), err) // an error of the file
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		pos, _ := v.text.PeekPast(0, blank+",")
		v.text.consume(pos)
		return Errorf(v.text.line, "is not JSON: the file ends inside a value, so it may be incomplete")
	}
	before := v.text.upTo(syntax.ByteOffset)
	lineNumber := v.text.line + bytes.Count(before, newline)
	const shownBefore = 40
	v.text.consume(max(bytes.LastIndexByte(before, '\n')+1, len(before)-shownBefore))
	line := bytes.TrimSpace(v.restOfLine())
	return Errorf(lineNumber, "is not JSON: %.60q: %v%s", line, syntax.Err, v.advice(line))
}

// advice returns the end of a message with v.Advice, or "" if the line begins like JSON or lies
// inside an array.
func (v *Values) advice(line []byte) string {
	if v.Advice == nil || v.split || bytes.ContainsAny(line[:min(1, len(line))], `{["`) {
		return ""
	}
	return "; " + v.Advice(line)
}

// Values of up to shortValue bytes share blocks of memory, because an allocation costs as much as
// reading a number.
const (
	shortValue = 32
	valueBlock = 1 << 10
)

// clone returns a copy of a value.
func (v *Values) clone(value []byte) []byte {
	if len(value) > shortValue {
		return bytes.Clone(value)
	}
	if cap(v.block)-len(v.block) < len(value) {
		v.block = make([]byte, 0, valueBlock)
	}
	start := len(v.block)
	v.block = append(v.block, value...)
	return slices.Clip(v.block[start:])
}
