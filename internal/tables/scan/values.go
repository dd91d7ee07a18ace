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

// Values reads JSON values.
type Values struct {
	// Advice returns a way to read a line that does not even begin like JSON.
	Advice func(line []byte) string
	// HasLines means that the text seems to have one value on each line. Next keeps it up to date.
	HasLines bool

	t      *Text
	parser *jsontext.Decoder
	begun  bool   // Next has returned a value
	split  bool   // the values are the elements of the arrays at the top
	inside bool   // the parser is inside such an array
	block  []byte // its spare capacity is the space for the next short values
}

// Values returns a reader for the rest of the text. With split it returns the elements of arrays.
func (t *Text) Values(split bool) *Values {
	filtered := newText(transform.NewReader(drain{t}, &pythonFilter{}), t.line, t.limit)
	return &Values{t: filtered, parser: newParser(filtered), split: split}
}

// newParser returns a parser that accepts what encoding/json accepts.
func newParser(r io.Reader) *jsontext.Decoder {
	return jsontext.NewDecoder(r, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// drain reads a Text without keeping a window.
type drain struct{ t *Text }

func (d drain) Read(p []byte) (int, error) {
	n, err := d.t.Read(p)
	d.t.Skip(n)
	return n, err
}

// Next returns the next value, compacted to one line, and the number of its first line. It returns
// io.EOF after the last value.
func (v *Values) Next() (value []byte, line int, err error) {
	if err := v.passBrackets(); err != nil {
		return nil, 0, v.explain(err)
	}
	value, err = v.parser.ReadValue()
	if err != nil {
		return nil, 0, v.refuse(err)
	}
	text := v.t.upTo(v.parser.InputOffset())
	v.t.take(len(text) - len(value))
	line = v.t.line
	if len(value) > v.t.limit {
		return nil, 0, TooLong(line, v.t.limit)
	}
	v.t.take(len(value))
	isOneLine := v.t.line == line
	if !isOneLine {
		var compact bytes.Buffer
		_ = json.Compact(&compact, value) // it is valid
		value = compact.Bytes()
	} else {
		value = v.clone(value)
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

// refuse returns the error for a value that the parser cannot read.
func (v *Values) refuse(err error) error {
	if _, isSyntax := errors.AsType[*jsontext.SyntacticError](err); !isSyntax || !v.HasLines {
		return v.explain(err)
	}
	at, _ := v.t.PeekPast(0, blank)
	v.t.take(at)
	line := bytes.TrimSpace(v.restOfLine()) // the parser may have taken the next lines for the rest of a cut one
	_, cause := newParser(bytes.NewReader(line)).ReadValue()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](cause); ok {
		cause = syntax.Err
	}
	if cause == nil || errors.Is(cause, io.ErrUnexpectedEOF) {
		cause = errors.New("it ends inside a value, so it may be incomplete")
	}
	return v.skipBroken(Errorf(v.t.line, "is not JSON: %.60q: %v%s", line, cause, v.advice(line)))
}

// skipBroken handles an error in the current line. If the text has one value on each line, it
// restarts the parser at the next line and returns a BrokenLineError. Otherwise it returns err.
func (v *Values) skipBroken(err error) error {
	cause, _ := errors.AsType[*LineError](err)
	_, n, readErr := v.t.PeekLine()
	if !v.HasLines || readErr != nil {
		return err
	}
	v.t.Skip(n)
	v.t.ahead, v.t.taken = 0, 0
	v.parser = newParser(v.t)
	return BrokenLineError{cause}
}

// passBrackets reads past the [ and ] of the arrays at the top, if their elements are the values.
func (v *Values) passBrackets() error {
	for v.split {
		switch kind := v.parser.PeekKind(); {
		case v.inside && kind != ']':
			return nil
		case !v.inside && kind != '[':
			at, c := v.t.PeekPast(0, blank)
			if c == 0 {
				return nil
			}
			v.t.take(at)
			return Errorf(v.t.line, "comes after the end of the JSON array: %.60q", v.restOfLine())
		}
		if _, err := v.parser.ReadToken(); err != nil {
			return err
		}
		v.t.take(len(v.t.upTo(v.parser.InputOffset())))
		v.inside = !v.inside
	}
	return nil
}

// checkLineEnd returns an error if text follows a value on its line, as in "1 234" or 2024-01-31.
// Only objects can share a line.
func (v *Values) checkLineEnd(value []byte) error {
	if rest := v.t.window(); len(rest) > 0 && rest[0] == '\n' {
		return nil
	}
	at, c := v.t.PeekPast(0, " \t\r")
	isEnd := c == '\n' || at == len(v.t.window())
	if isEnd || (c == '{' && value[0] == '{') {
		return nil
	}
	return Errorf(v.t.line, "is not JSON: %.60q follows a value%s", bytes.TrimSpace(v.restOfLine()), v.advice(value))
}

// IsAtEnd reports whether no further value follows. It waits for the next one.
func (v *Values) IsAtEnd() bool {
	_, c := v.t.PeekPast(0, blank)
	return c == 0
}

// restOfLine returns the window up to its first line end, for a message.
func (v *Values) restOfLine() []byte {
	_, _, _ = v.t.PeekLine() // it fills the window, even if the line is too long
	line, _, _ := bytes.Cut(v.t.window(), newline)
	return line
}

// explain returns a mistake in the text with its line, and other errors without the wrapping of the
// parser.
func (v *Values) explain(err error) error {
	if inner, ok := errors.AsType[*LineError](err); ok {
		return inner
	}
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return cmp.Or(errors.Unwrap(err), err) // an error of the file
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		at, _ := v.t.PeekPast(0, blank+",")
		v.t.take(at)
		return Errorf(v.t.line, "is not JSON: the file ends inside a value, so it may be incomplete")
	}
	before := v.t.upTo(syntax.ByteOffset)
	number := v.t.line + bytes.Count(before, newline)
	const shownBefore = 40
	v.t.take(max(bytes.LastIndexByte(before, '\n')+1, len(before)-shownBefore))
	line := bytes.TrimSpace(v.restOfLine())
	return Errorf(number, "is not JSON: %.60q: %v%s", line, syntax.Err, v.advice(line))
}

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
