package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"farm/internal/base/text/plainjson"
)

// jsonReader reads JSON values.
type jsonReader struct {
	t      *textBuffer
	r      *Reader // for its notes
	o      *ReaderOptions
	isJSON bool // the file has the format JSON: the elements of an array are records

	begun   bool
	split   bool // the elements of top-level arrays are records
	inside  bool // the reader is inside such an array
	first   bool // no element of that array has been read
	records int
	array   bool // the last record was an array
	python  bool // a record had one of pythonWords

	block []byte // its spare capacity is the space for the next short records
}

// Records of up to shortRecord bytes share blocks of memory, because an allocation costs as much as reading a number.
const (
	shortRecord = 32
	recordBlock = 1 << 10
)

// clone returns a copy of a record.
func (j *jsonReader) clone(record []byte) []byte {
	if len(record) > shortRecord {
		return bytes.Clone(record)
	}
	if cap(j.block)-len(j.block) < len(record) {
		j.block = make([]byte, 0, recordBlock)
	}
	start := len(j.block)
	j.block = append(j.block, record...)
	return slices.Clip(j.block[start:])
}

func (j *jsonReader) next() (Record, error) {
	for {
		some, err := j.t.skipBlank()
		switch {
		case err != nil:
			return Record{}, err
		case j.inside && !some:
			return Record{}, at(j.t.line, "is not JSON: the file ends in an array")
		case j.inside:
			rec, more, err := j.element()
			if more || err != nil {
				return rec, err
			}
			continue
		case !some:
			j.finish()
			return Record{}, io.EOF
		}
		if !j.begun {
			j.begun = true
			j.split = j.isSequence()
		}
		if !j.split {
			return j.value()
		}
		if j.t.unread()[0] != '[' {
			return Record{}, at(j.t.line, "comes after the end of the JSON array: %s", j.shortLine())
		}
		j.t.skip(1)
		j.inside, j.first = true, true
	}
}

// finish adds a note if the only record is an array, because the user may have expected its
// elements to be records.
func (j *jsonReader) finish() {
	if !j.split && j.records == 1 && j.array && j.o.Format == Auto && j.o.Arrays == ArraysByType && j.o.Type.Kind == Any {
		j.r.note("the file is one array, which is one input; with --format json each element is an input")
	}
}

// isSequence reports whether the elements of the array that begins the file are its records.
func (j *jsonReader) isSequence() bool {
	if j.t.unread()[0] != '[' || j.o.Arrays == ArraysWhole || j.o.Format == Lines {
		return false
	}
	switch brackets, first := j.brackets(); {
	case j.o.Arrays == ArraysWholeIfFitting && j.o.Type.mayTakeArray(brackets, first):
		return false
	case j.o.Format == JSON:
		return true
	case j.o.Arrays == ArraysByType && brackets <= j.o.Type.listDepth(): // the array itself is the argument
		return false
	}
	line, n, err := j.t.peekLine()
	if err != nil || !isPythonJSON(line) {
		return true
	}
	t, namedLines := j.o.Type, FormatOf(j.r.name) == Lines
	byType := j.o.Arrays == ArraysByType && !j.isJSON && (t.Kind == Any || t.Kind == List || t.Kind == Other || t.Tuple && namedLines || t.takesJSON())
	if byType || namedLines && t.Kind == List || j.followed(n) {
		return false
	}
	if namedLines {
		j.r.note("the file is one array, and its elements are the records; with --format jsonl the array is one record")
	}
	return true
}

// brackets returns the number of arrays that begin before the first other value, and the byte that follows them.
func (j *jsonReader) brackets() (n int, first byte) {
	for i := 0; i < len(j.t.unread()) || j.t.readMore(); i++ {
		switch c := j.t.unread()[i]; c {
		case '[':
			n++
		case ' ', '\t', '\r', '\n':
		default:
			return n, c
		}
	}
	return n, 0
}

// mayTakeArray reports whether the type may take an array that begins as jsonReader.brackets describes.
func (t *Type) mayTakeArray(brackets int, first byte) bool {
	switch t.Kind {
	case Any, Other, Bytes, List:
		return true
	case Map: // it takes a list of [key, value]
		return brackets > 1 || first != '{'
	default:
		return t.takesJSON()
	}
}

// followed reports whether text comes after the next n bytes.
func (j *jsonReader) followed(n int) bool {
	for {
		if len(trimBlank(j.t.unread()[n:])) > 0 {
			return true
		}
		n = len(j.t.unread())
		if !j.t.readMore() {
			return false
		}
	}
}

// value returns the next value at the top. The usual case, a value on its own line, is fast.
func (j *jsonReader) value() (Record, error) {
	line, n, err := j.t.peekLine()
	if err == nil && plainjson.Valid(line) {
		rec := Record{j.clone(trimBlank(line)), j.t.line}
		j.t.skipLine(n)
		j.records++
		j.array = rec.JSON[0] == '['
		return rec, nil
	}
	if err != nil && !errors.Is(err, ErrLimit) {
		return Record{}, err
	}
	rec, err := j.multiLineValue()
	if err != nil {
		return Record{}, err
	}
	// Several objects can be on one line. Other values cannot: "1 2" is a mistake.
	rest, _, err := j.t.peekLine()
	rest = trimBlank(rest)
	if err == nil && len(rest) > 0 && (rest[0] != '{' || rec.JSON[0] != '{') {
		return Record{}, at(j.t.line, "is not JSON: %s follows a value", quote(rest))
	}
	return rec, nil
}

// element returns the next element of an array. more is false at its end.
func (j *jsonReader) element() (rec Record, more bool, err error) {
	c := j.t.unread()[0]
	switch {
	case c == ']':
		j.t.skip(1)
		j.inside = false
		return Record{}, false, nil
	case j.first:
		j.first = false
	case c != ',':
		return Record{}, false, at(j.t.line, "is not JSON: %s where a comma or ] belongs", j.shortLine())
	default:
		j.t.skip(1)
		some, err := j.t.skipBlank()
		if err != nil {
			return Record{}, false, err
		}
		if !some || j.t.unread()[0] == ']' {
			return Record{}, false, at(j.t.line, "is not JSON: the comma before ] has no element after it")
		}
	}
	rec, err = j.multiLineValue()
	return rec, err == nil, err
}

// multiLineValue reads the next value, which can have several lines.
func (j *jsonReader) multiLineValue() (Record, error) {
	n, err := j.valueLength()
	if err != nil {
		return Record{}, err
	}
	b := j.t.unread()[:n]
	if err := j.check(b); err != nil {
		return Record{}, err
	}
	value := withoutPythonWords(b)
	if len(value) > max(len(b), j.t.max) {
		return Record{}, j.t.tooLong(j.t.line)
	}
	if !j.python && !bytes.Equal(value, b) {
		j.python = true
		j.r.note(`the record on line %d has NaN or Infinity, which JSON lacks: a float gets this value, and other types get the text "NaN", "+Inf" or "-Inf"`, j.t.line)
	}
	rec := Record{compactLines(trimBlank(value)), j.t.line}
	j.t.skip(n)
	return rec, nil
}

// compactLines returns a copy of a value. It removes the layout of a value with several
// lines.
func compactLines(value []byte) []byte {
	if bytes.IndexByte(value, '\n') < 0 {
		return bytes.Clone(value)
	}
	var b bytes.Buffer
	_ = json.Compact(&b, value) // it is valid
	return b.Bytes()
}

// valueLength returns the length of the next value.
func (j *jsonReader) valueLength() (int, error) {
	var f framer
	n := 0
	for {
		b := j.t.unread()
		for ; n < len(b); n++ {
			if f.ends(b[n]) {
				return f.length(n), j.limit(n)
			}
		}
		if j.t.readMore() {
			continue
		}
		err := j.t.failure()
		if errors.Is(err, ErrLimit) || err == nil && f.depth > 0 {
			if wrong := j.check(j.t.unread()); wrong != nil { // after a mistake, the value can seem longer than it is
				return 0, wrong
			}
		}
		if err != nil {
			return 0, err
		}
		return n, j.limit(n)
	}
}

func (j *jsonReader) limit(n int) error {
	if n > j.t.max {
		return j.t.tooLong(j.t.line)
	}
	return nil
}

// check returns an error for the first mistake in b, with its line number. b begins at the
// current line.
func (j *jsonReader) check(b []byte) error {
	b = withoutPythonWords(b)
	if json.Valid(b) {
		return nil
	}
	var v json.RawMessage
	err := json.Unmarshal(b, &v)
	var syntax *json.SyntaxError
	if !errors.As(err, &syntax) {
		return at(j.t.line, "is not JSON: %v", err)
	}
	if beginsJSON(b) {
		if len(b) > j.t.max {
			return nil
		}
		return at(j.t.line, "is not JSON: the value that begins there does not end")
	}
	before := b[:max(0, min(int(syntax.Offset)-1, len(b)))]
	line := j.t.line + bytes.Count(before, newline)
	about := lastLine(before)
	if i := bytes.IndexByte(b[len(before):], '\n'); i >= 0 {
		b = b[:len(before)+i]
	}
	text := b[len(before)-len(about):]
	column := len(about) + 1
	if line == j.t.line {
		column += j.t.col
	}
	if start := string(trimBlank(text)); strings.HasPrefix(start, "//") || strings.HasPrefix(start, "/*") || strings.HasPrefix(start, "#") {
		return at(line, "is a comment, which JSON does not have: %s", quote(start))
	}
	if !bytes.ContainsAny(b[:1], `{["`) {
		return at(line, "is not JSON: %s (%s)", quote(trimBlank(text)), formatAdvice(text, j.o.Type))
	}
	return at(line, "is not JSON: %s: %v at column %d", quote(text), syntax, column)
}

// formatAdvice names the formats that may read a line which is not JSON into a type.
func formatAdvice(line []byte, t *Type) string {
	const table, text = "--format csv reads a table", "--format text reads lines of text"
	switch {
	case t.Kind == Any && bytes.ContainsAny(line, string(separators)):
		return table + ", " + text
	case t.Kind == Any, t.Kind.scalar():
		return text
	}
	return table
}

// beginsJSON reports whether b is a JSON value, or the beginning of one.
func beginsJSON(b []byte) bool {
	var v json.RawMessage
	return json.Valid(b) || errors.Is(json.NewDecoder(bytes.NewReader(b)).Decode(&v), io.ErrUnexpectedEOF)
}

func (j *jsonReader) shortLine() string {
	line, _, _ := j.t.peekLine() // for a message
	return quote(line)
}

// framer finds the end of a JSON value without checking it.
type framer struct {
	depth    int
	inString bool
	escaped  bool
	scalar   bool
}

// ends processes the next byte. It reports whether the value ends with this byte, or before
// it if the value is a number or a word.
func (f *framer) ends(c byte) bool {
	switch {
	case f.escaped:
		f.escaped = false
	case f.inString:
		f.escaped = c == '\\'
		if c == '"' {
			f.inString = false
			return f.depth == 0
		}
	case f.scalar:
		return c == ',' || c == ']' || c == '}' || c == '\n'
	case c == '"':
		f.inString = true
	case c == '{' || c == '[':
		f.depth++
	case c == '}' || c == ']':
		f.depth--
		return f.depth <= 0
	case f.depth == 0:
		f.scalar = true
	}
	return false
}

// length returns the length of a value that ended at index i.
func (f *framer) length(i int) int {
	if f.scalar {
		return i
	}
	return i + 1
}
