package records

import (
	"strings"

	"farm/internal/tables/scan"
)

// lineReader reads lines of text. It ignores empty lines at the end of the file. So it only counts
// empty lines at first, and returns them once it has found a further line with a record. A type
// that is not text gets no empty lines at all.
type lineReader struct {
	text       *scan.Text
	reader     *Reader
	maxRecord  int
	typ        *Type
	conv       converter
	emptyLines int     // number of empty lines to return before held
	held       *Record // the next line that is not empty
}

// openLines returns the scanner of a file with the format Text.
func (r *Reader) openLines(text *scan.Text, o *ReaderOptions) (scanner, error) {
	l := &lineReader{text: text, reader: r, maxRecord: o.MaxRecord, typ: o.Type, conv: newConverter(o)}
	l.conv.setStyle(r.survey.styleOf(valueColumn))
	if l.typ.isText() {
		l.emptyLines = text.Line() - 1 // detect has skipped these blank lines
	}
	// The first lines can show the decimal sign, or the order of day and month.
	if l.typ.Kind == Integer || l.typ.Kind == Float || l.typ.Kind == Time {
		sample, _ := text.Sample() // lineReader.next returns the same error later
		for line := range strings.Lines(string(sample)) {
			l.conv.learnStyle(line, l.typ)
		}
	}
	return l, nil
}

func (l *lineReader) next() (Record, error) {
	for l.held == nil {
		line, n, err := l.text.PeekLine()
		if err != nil {
			return Record{}, err
		}
		number, text := l.text.Line(), string(line)
		l.text.Skip(n)
		if strings.TrimSpace(text) == "" && !l.typ.isText() {
			continue
		}
		if text == "" {
			l.emptyLines++
			continue
		}
		rec, err := l.record(text, number)
		if err != nil {
			return Record{}, err
		}
		if rec.JSON != nil {
			l.held = &rec
		}
	}
	if l.emptyLines > 0 {
		l.emptyLines--
		return l.record("", l.held.Line-1-l.emptyLines)
	}
	rec := *l.held
	l.held = nil
	return rec, nil
}

// record converts a line. A line that does not fit the type is an error, or becomes a failed input.
// If --rows skips such a line, record returns a record without JSON, and no error.
func (l *lineReader) record(text string, line int) (Record, error) {
	if !l.typ.Kind.isScalar() && l.typ.Kind != Any {
		return Record{}, errorAt(line, "is text, and the function takes %s: a table needs --format csv", l.typ.Name)
	}
	if l.reader.survey.collects() {
		l.reader.survey.add(valueColumn, Cell{Text: text}, &l.conv)
	}
	b, err := l.conv.appendFromText(nil, text, l.typ)
	if err != nil {
		cause := "cannot be read: " + err.Error()
		if _, fails, err := l.reader.applyRowRuleOrFail(unfitRow, line, cause); !fails {
			return Record{}, err
		}
		b = appendUnfit(nil, l.typ, line, cause)
	}
	if len(b) > l.maxRecord {
		return Record{}, scan.TooLong(line, l.maxRecord)
	}
	return Record{JSON: b, Line: line}, nil
}
