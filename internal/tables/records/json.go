package records

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"

	"farm/internal/base/text/plainjson"
	"farm/internal/tables/scan"
)

// jsonReader reads JSON values as they are, and decides about broken lines and about null. A fitter
// converts the values for the type of the work.
type jsonReader struct {
	values  *scan.Values
	reader  *Reader
	opts    *ReaderOptions
	records int  // number of values so far
	isArray bool // the latest record is an array at the top of the file
	split   bool // the elements of the arrays at the top are the records
}

// openJSON returns the scanner of a file with the format JSON or Lines.
func (r *Reader) openJSON(text *scan.Text, format Format, o *ReaderOptions) (scanner, error) {
	j := &jsonReader{reader: r, opts: o}
	j.split = j.splitsArray(text, format)
	hasLines := !j.split && cmp.Or(o.Format, FormatOf(r.name)) == Lines && !isIndented(text)
	j.values = text.Values(j.split)
	j.values.HasLines = hasLines
	j.values.Advice = func(line []byte) string { return formatAdvice(line, o.Type) }
	if cmp.Or(o.JSONType, o.Type).Kind == Any {
		return j, nil
	}
	f := newFitter(j, r, o)
	f.isGuessed = o.Format == Auto && FormatOf(r.name) != format
	return f, nil
}

// isIndented reports whether the first line of a text only opens a value, as jq writes it.
func isIndented(t *scan.Text) bool {
	_, next := t.PeekPast(0, " \t\r{[") // the line can be the whole file
	return next == '\n' || next == 0    // 0 is the end of the text
}

func (j *jsonReader) next() (Record, error) {
	for {
		value, line, err := j.values.Next()
		// In JSON Lines, a line that is not JSON spoils only one record, and the reading can go on.
		if broken, ok := errors.AsType[scan.BrokenLineError](err); ok && !j.opts.Partial {
			line, cause := broken.Line, broken.Err.Error()
			if keep, _, err := j.reader.applyRowRuleOrFail(unfitRow, line, cause); keep || err != nil {
				return Record{JSON: j.reader.failedInput(j.opts.Type, line, cause), Line: line}, err
			}
			continue
		}
		if err != nil {
			return Record{}, j.finish(err)
		}
		j.records++
		j.isArray = !j.split && value[0] == '['
		if !isNull(value) || j.takesNull() {
			return Record{JSON: value, Line: line}, nil
		}
		keep, fails, err := j.reader.applyRowRuleOrFail(emptyRow, line, "is null, as for a failed input of an earlier job")
		if fails {
			value = j.reader.failedInput(j.opts.Type, line, "is null")
		}
		if keep || err != nil {
			return Record{JSON: value, Line: line}, err
		}
	}
}

// NextNumbers returns the next records as lines if they are plain numbers that fit as they are, and
// otherwise nil. That is several times faster than Next.
func (r *Reader) NextNumbers() []byte {
	f, _ := r.scanner.(*fitter)
	if f == nil || len(f.held) > 0 || f.heldErr != nil || len(f.conv.missing) > 0 || r.survey != nil {
		return nil
	}
	j, t := f.scanner.(*jsonReader), f.typ
	switch {
	case t.isDuration() || t.Quoted:
		return nil
	case t.Kind == Float:
		return j.values.NextLines(plainjson.IsDecimal)
	case t.Kind == Integer:
		maxDigits := (t.Bits - 1) * 3 / 10 // so many always fit
		return j.values.NextLines(func(line []byte) bool { return len(line) <= maxDigits && isPlainWhole(line) })
	}
	return nil
}

// isPlainWhole reports whether a text is the JSON of a whole number that is not negative.
func isPlainWhole(text []byte) bool {
	for _, c := range text {
		if !isDigit(c) {
			return false
		}
	}
	return len(text) == 1 || (len(text) > 1 && text[0] != '0')
}

// takesNull reports whether the latest record, which is null, can be passed on. It can if the user
// has said so, or if the work can tell null from a value.
func (j *jsonReader) takesNull() bool {
	// --rows empty= decides. In an argument (Partial), null is always allowed.
	if keep, hasRule := j.reader.rowRules[emptyRow]; hasRule || j.opts.Partial {
		return keep || j.opts.Partial
	}
	t := j.opts.Type
	// If null is the whole file, it stands for the whole value, which has the type JSONType.
	if j.opts.JSONType != nil && j.records == 1 && j.values.IsAtEnd() {
		t = j.opts.JSONType
	}
	return j.opts.Command == nil && (t.mayBeNull() || t.readsOwnJSON())
}

// finish adds a note at the end of a file whose only record is an array, because the user may have
// expected its elements to be records.
func (j *jsonReader) finish(err error) error {
	isUntyped := j.opts.Format == Auto && j.opts.Arrays == ArraysByType && j.opts.Type.Kind == Any
	if errors.Is(err, io.EOF) && j.records == 1 && j.isArray && isUntyped {
		j.reader.note("the file is one array, which is one input; with --format json each element is an input")
	}
	return err
}

// splitsArray reports whether the file begins with an array whose elements are the records.
// Otherwise each value at the top, array or not, is one record. The flags and the type decide
// first. After them the layout does: an array over several lines is split, and an array on a line
// of its own that more values follow is a record of JSON Lines.
func (j *jsonReader) splitsArray(text *scan.Text, format Format) bool {
	typ := j.opts.Type
	_, opening := text.PeekPast(0, blank)
	if opening != '[' || j.opts.Arrays == ArraysWhole || j.opts.Format == Lines {
		return false
	}
	text.SkipBlankLines()
	n, first := text.PeekPast(0, blank+"[")
	brackets := bytes.Count(text.Rest()[:n], []byte{'['})
	switch {
	case j.opts.Arrays == ArraysWholeIfFitting && typ.mayTakeArray(brackets, first):
		return false
	case j.opts.Format == JSON:
		return true
	case j.opts.Arrays == ArraysByType && brackets <= typ.listDepth(): // the array itself is the argument
		return false
	}
	line, n, err := text.PeekLine()
	// A long line that is the whole file is split either way. This saves checking that it is valid.
	if len(line) > sampleBytes && format == JSON && j.opts.Arrays == ArraysSplit {
		if _, next := text.PeekPast(n, blank); next == 0 {
			return true
		}
		line = text.Rest()[:len(line)] // the window can have moved
	}
	// The array is too long for a record, or continues on further lines.
	if err != nil || !json.Valid(scan.WithoutPythonWords(line)) {
		return true
	}
	// The array fills one line. It is one record if the type can take an array, and ArraysByType
	// applies to a format other than JSON. It is also one record if the work takes a list, and the
	// name of the file says JSON Lines.
	isNamedLines := FormatOf(j.reader.name) == Lines
	takesArray := typ.Kind == Any || typ.Kind == List || typ.Kind == Other || (typ.Tuple && isNamedLines) || typ.readsOwnJSON()
	if (takesArray && j.opts.Arrays == ArraysByType && format != JSON) || (isNamedLines && typ.Kind == List) {
		return false
	}
	// Further values follow the array, so the file is JSON Lines.
	if _, next := text.PeekPast(n, blank); next != 0 {
		return false
	}
	if isNamedLines {
		j.reader.note("the file is one array, and its elements are the records; with --format jsonl the array is one record")
	}
	return true
}

// mayTakeArray reports whether the type may take a whole array as one record. brackets is the
// number of opening brackets with which the array begins, and first is the byte after them. The
// type any does not take an array of objects, because that is the usual form of a whole table.
func (t *Type) mayTakeArray(brackets int, first byte) bool {
	switch t.Kind {
	case Other, Bytes, List:
		return true
	case Any, Map: // a map takes a list of [key, value]
		return brackets > 1 || first != '{'
	default:
		return t.readsOwnJSON()
	}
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

// formatAdvice names the formats that may read a line which is not JSON into a type.
func formatAdvice(line []byte, t *Type) string {
	const table, text = "--format csv reads a table", "--format text reads lines of text"
	switch {
	case t.Kind == Any && bytes.ContainsAny(line, string(separators)):
		return table + ", " + text
	case t.Kind == Any, t.Kind.isScalar():
		return text
	}
	return table
}

// beginsJSON reports whether b is a JSON value, or the beginning of one.
func beginsJSON(b []byte) bool {
	var v json.RawMessage
	return json.Valid(b) || errors.Is(json.NewDecoder(bytes.NewReader(b)).Decode(&v), io.ErrUnexpectedEOF)
}
