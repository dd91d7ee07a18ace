package argv

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
)

// Path is a path or a pattern with the placeholders of a Template, except {#}. It is safe for
// concurrent use.
type Path struct{ line Template }

// ParsePath returns the path for a text.
func ParsePath(text string) (*Path, error) {
	// A path is like a line with one argument that no shell reads.
	const isScript = false
	p := &Path{Template{args: [][]piece{split(text, isScript)}}}
	switch {
	case text == "":
		return nil, errors.New("is empty")
	case p.line.has(sequence):
		return nil, errors.New("has {#}, but the files of an input cannot depend on its position; --grid n=1..100 and {n} give numbers")
	}
	return p, nil
}

// NeedsInput reports whether the path has a placeholder.
func (p *Path) NeedsInput() bool { return p.line.NeedsInput() }

// NeedsColumns reports whether the path has a word in braces, and no {}.
func (p *Path) NeedsColumns() bool { return p.line.NeedsColumns() }

// TakesWholeInput reports whether the path depends on all columns of its input.
func (p *Path) TakesWholeInput() bool { return p.NeedsInput() && p.line.TakesWholeInput() }

// Mentions is like Template.Mentions.
func (p *Path) Mentions(column string) bool { return p.line.Mentions(column) }

// Expand returns the path for an input. {} alone gives a path for each value of a row. If the text
// around the values has wildcards, isPattern is true, and each value has passed through escape.
func (p *Path) Expand(input json.RawMessage, escape func(string) string) (paths []string, isPattern bool, err error) {
	f := filler{usesWhole: p.line.has(whole)}
	if f.input, err = parseInput(input); err != nil {
		return nil, false, err
	}
	var words []word
	for _, piece := range p.line.args[0] {
		w, err := f.word(piece)
		if err != nil {
			return nil, false, err
		}
		if slices.Contains(w.values, "") {
			return nil, false, errors.New("the value of " + piece.text + " is empty")
		}
		if !w.isValue && strings.ContainsAny(w.text, "*?[{") {
			isPattern = true
		}
		words = append(words, w)
	}
	if isPattern {
		for _, w := range words {
			for i, value := range w.values {
				w.values[i] = escape(value)
			}
		}
	}
	return plainArgs([][]word{words}), isPattern, nil
}
