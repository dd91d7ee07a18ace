package records

import (
	"strings"

	"farm/internal/tables/scan"
)

// textReader reads lines of text. It ignores empty lines at the end of the file.
type textReader struct {
	t     *scan.Text
	r     *Reader
	max   int
	typ   *Type
	conv  converter
	empty int     // number of empty lines to return before held
	held  *Record // the next line that is not empty
}

// openLines returns the scanner of a file with the format Text.
func (r *Reader) openLines(t *scan.Text, o *ReaderOptions) (scanner, error) {
	p := &textReader{t: t, r: r, max: o.MaxRecord, typ: o.Type, conv: newConverter(o)}
	p.conv.use(r.survey.styleOf(valueColumn))
	if p.typ.isText() {
		p.empty = t.Line() - 1 // detect has skipped these blank lines
	}
	if p.typ.Kind == Integer || p.typ.Kind == Float || p.typ.Kind == Time {
		sample, _ := t.Sample() // textReader.next returns the same error later
		for line := range strings.Lines(string(sample)) {
			p.conv.learn(line, p.typ)
		}
	}
	return p, nil
}

func (p *textReader) next() (Record, error) {
	for p.held == nil {
		line, n, err := p.t.PeekLine()
		if err != nil {
			return Record{}, err
		}
		number, text := p.t.Line(), string(line)
		p.t.Skip(n)
		if strings.TrimSpace(text) == "" && !p.typ.isText() {
			continue
		}
		if text == "" {
			p.empty++
			continue
		}
		rec, err := p.record(text, number)
		if err != nil {
			return Record{}, err
		}
		if rec.JSON != nil {
			p.held = &rec
		}
	}
	if p.empty > 0 {
		p.empty--
		return p.record("", p.held.Line-1-p.empty)
	}
	rec := *p.held
	p.held = nil
	return rec, nil
}

// record converts a line. The record has no JSON if --rows skips the line.
func (p *textReader) record(text string, line int) (Record, error) {
	if !p.typ.Kind.scalar() && p.typ.Kind != Any {
		return Record{}, at(line, "is text, and the function takes %s: a table needs --format csv", p.typ.Name)
	}
	if p.r.survey.collects() {
		p.r.survey.add(valueColumn, Cell{Text: text}, &p.conv)
	}
	b, err := p.conv.append(nil, text, p.typ)
	if err != nil {
		cause := "cannot be read: " + err.Error()
		if _, fails, err := p.r.settleUnfit(unfitRow, line, cause); !fails {
			return Record{}, err
		}
		b = appendUnfit(nil, p.typ, line, cause)
	}
	if len(b) > p.max {
		return Record{}, scan.TooLong(line, p.max)
	}
	return Record{b, line}, nil
}
