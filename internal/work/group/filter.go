package group

import (
	"fmt"
	"path"
	"strings"
	"unicode"

	"farm/internal/work/names"
)

// MaxPatterns is the greatest number of patterns in a Filter. A node tries them all for each task,
// while its state is locked.
const MaxPatterns = 100

// patternMarks has the characters that are special in a pattern.
const patternMarks = `*?[\`

// Filter decides whether a name belongs to a group. A nil Filter accepts all names.
type Filter struct {
	names    map[string]bool
	patterns []string
	prefix   string // with which all names and patterns begin
}

// NewFilter returns the filter for a name or a group, and nil for an empty text.
func NewFilter(text string) (*Filter, error) {
	if text == "" {
		return nil, nil
	}
	parts, err := Expand(text)
	if err != nil {
		return nil, err
	}
	f := &Filter{names: map[string]bool{}, prefix: parts[0]}
	for _, part := range parts {
		if len(parts) > 1 && strings.ContainsFunc(part, unicode.IsSpace) { // "a, b" would select only a
			return nil, fmt.Errorf("%s has a space; separate names with single commas", names.Quote(text))
		}
		f.add(part)
	}
	if len(f.patterns) > MaxPatterns {
		return nil, limitErrorf("%s has %d patterns, the limit is %d", names.Quote(text), len(f.patterns), MaxPatterns)
	}
	return f, nil
}

func (f *Filter) add(part string) {
	literal := part
	if i := strings.IndexAny(part, patternMarks); i >= 0 {
		literal = part[:i]
		f.patterns = append(f.patterns, part)
	} else {
		f.names[part] = true
	}
	// Shorten the prefix to the part that all names and patterns share.
	for !strings.HasPrefix(literal, f.prefix) {
		f.prefix = f.prefix[:len(f.prefix)-1]
	}
}

// Accepts reports whether a name satisfies the filter. The empty name of a private namespace
// matches no pattern, not even "*".
func (f *Filter) Accepts(name string) bool {
	if f == nil || f.names[name] {
		return true
	}
	if name == "" {
		return false
	}
	for _, pattern := range f.patterns {
		if matches, _ := path.Match(pattern, name); matches { // Expand has checked the pattern
			return true
		}
	}
	return false
}

// Prefix returns a text with which all accepted names begin.
func (f *Filter) Prefix() string {
	if f == nil {
		return ""
	}
	return f.prefix
}
