package records

import (
	"strings"
)

// textReader reads lines of text. It ignores empty lines at the end of the file.
type textReader struct {
	t      *textBuffer
	typ    *Type
	conv   converter
	survey *fileSurvey
	empty  int     // number of empty lines to return before held
	held   *Record // the next line that is not empty
}

func newTextReader(t *textBuffer, o *ReaderOptions, survey *fileSurvey) (scanner, error) {
	p := &textReader{t: t, typ: o.Type, conv: newConverter(o), survey: survey}
	p.conv.use(survey.styleOf(valueColumn))
	if p.typ.isText() {
		p.empty = t.line - 1 // detect has skipped these blank lines
	}
	if p.typ.Kind == Integer || p.typ.Kind == Float || p.typ.Kind == Time {
		for line := range strings.Lines(string(t.sample())) {
			p.conv.learn(line, p.typ)
		}
	}
	return p, nil
}

func (p *textReader) next() (Record, error) {
	for p.held == nil {
		line, n, err := p.t.peekLine()
		if err != nil {
			return Record{}, err
		}
		number, text := p.t.line, string(line)
		p.t.skip(n)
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
		p.held = &rec
	}
	if p.empty > 0 {
		p.empty--
		return p.record("", p.held.Line-1-p.empty)
	}
	rec := *p.held
	p.held = nil
	return rec, nil
}

func (p *textReader) record(text string, line int) (Record, error) {
	if !p.typ.Kind.scalar() && p.typ.Kind != Any {
		return Record{}, at(line, "is text, and the function takes %s: a table needs --format csv", p.typ.Name)
	}
	if p.survey.collects() {
		p.survey.add(valueColumn, Cell{Text: text}, &p.conv)
	}
	b, err := p.conv.append(nil, text, p.typ)
	if err != nil {
		return Record{}, at(line, "cannot be read: %w", err)
	}
	if len(b) > p.t.max {
		return Record{}, p.t.tooLong(line)
	}
	return Record{b, line}, nil
}
