package argv

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Language puts values into the scripts of another shell than /bin/sh. A script is texts[0], values[0], texts[1] and so on.
type Language interface {
	// Args returns the arguments that run a script.
	Args(texts []string, values []Value) ([]string, error)
	// Preview returns the script for people to read, with each value quoted in its place.
	Preview(texts []string, values []Value) (string, error)
}

// Value is what an input has for a placeholder.
type Value struct {
	Placeholder string
	Texts       []string // several for {} and an input with columns
}

// ParseScript is like Parse with shell, for a script in another language. Expand checks the script.
func ParseScript(args []string, language Language) (*Template, error) {
	return parse(args, &Template{shell: true, language: language})
}

// Script returns the script that the arguments of a command line form.
func Script(args []string) string { return strings.TrimSpace(strings.Join(args, " ")) }

// divide returns the words of a script as a Language needs them.
func divide(words []word) (texts []string, values []Value) {
	var text strings.Builder
	for _, w := range words {
		if !w.isValue {
			text.WriteString(w.text)
			continue
		}
		texts = append(texts, text.String())
		values = append(values, Value{w.text, w.values})
		text.Reset()
	}
	return append(texts, text.String()), values
}

// UnsetVariable returns the name of a column of the input that the line uses as ${NAME} without setting such a variable. It
// returns "" if there is none.
func (t *Template) UnsetVariable(raw json.RawMessage) string {
	in, err := parseInput(raw)
	if err != nil {
		return ""
	}
	pieces := slices.Concat(t.args...)
	for _, p := range pieces {
		name, ok := strings.CutPrefix(p.text, "${")
		name = strings.TrimSuffix(name, "}")
		sets := func(p piece) bool { return strings.Contains(p.text, name+"=") }
		if ok && in.column(name) >= 0 && !slices.ContainsFunc(pieces, sets) {
			return name
		}
	}
	return ""
}

// fieldPath matches a name with the names of fields after it, as in actor.login and tags[0].
var fieldPath = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^([\pL_][\pL\d_]*)(\.[\pL\d_]+|\[\d+\])+$`) })

// FieldInText returns braces such as {actor.login} that stay text although they begin with a column of the input, and that
// column. It returns "" if there are none.
func (t *Template) FieldInText(raw json.RawMessage) (braces, column string) {
	in, err := parseInput(raw)
	if err != nil {
		return "", ""
	}
	for _, p := range slices.Concat(t.args...) {
		if p.form != doubtful {
			continue
		}
		name, _ := in.resolve(p.inner())
		if m := fieldPath().FindStringSubmatch(name); m != nil && in.column(name) < 0 && in.column(m[1]) >= 0 {
			return p.text, m[1]
		}
	}
	return "", ""
}

// PointsInText returns a placeholder that ends with two points and stands alone in a longer argument, as in a pattern or a
// sentence. It returns "" if there is none, and always for a script.
func (t *Template) PointsInText() string {
	const inPath = alphanumeric + "./_-="
	for _, arg := range t.args {
		for i, p := range arg {
			isCut := p.form != literal && p.form != doubtful && strings.HasSuffix(p.text, "..}")
			if t.shell || !isCut || len(arg) == 1 {
				continue
			}
			followsPath := i > 0 && strings.ContainsAny(arg[i-1].text[len(arg[i-1].text)-1:], inPath)
			beginsPath := i+1 < len(arg) && strings.ContainsAny(arg[i+1].text[:1], inPath)
			if !followsPath && !beginsPath {
				return p.text
			}
		}
	}
	return ""
}
