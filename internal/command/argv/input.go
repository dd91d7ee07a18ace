package argv

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"farm/internal/base/text/jsonfields"
)

// input has the values of one input as JSON.
type input struct {
	columns []string // names of the values: the keys of an object, or "1", "2"… for an array
	values  []json.RawMessage
	isRow   bool // it is an object or an array
}

func parseInput(raw json.RawMessage) (input, error) {
	raw = bytes.TrimSpace(raw)
	switch {
	case !utf8.Valid(raw):
		return input{}, fmt.Errorf("the input %.64q is not valid UTF-8; convert it, or pass binary data in a file", []byte(raw))
	case !json.Valid(raw):
		return input{}, fmt.Errorf("the input %.64q is not JSON", []byte(raw))
	case raw[0] != '{' && raw[0] != '[':
		return input{values: []json.RawMessage{raw}}, nil
	}
	in := input{isRow: true}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	if _, err := decoder.Token(); err != nil { // the opening brace or bracket
		return in, err
	}
	for decoder.More() {
		name := strconv.Itoa(len(in.values) + 1)
		if raw[0] == '{' {
			key, err := decoder.Token()
			if err != nil {
				return in, err
			}
			name, _ = key.(string)
		}
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return in, err
		}
		in.columns, in.values = append(in.columns, name), append(in.values, value)
	}
	return in, nil
}

// find returns the indexes of the columns that a pair of braces names. Braces that are also the
// syntax of another program, such as {print} and %{url}, need the exact name.
func (in input) find(p piece) []int {
	name, _ := in.resolve(p.inner())
	// The text between the braces is a valid name, but split has marked it as other syntax.
	if p.form == doubtful && formOf(p.inner()) != doubtful {
		return in.indexes(name, isEqual)
	}
	return in.matches(name)
}

// matches returns the indexes of the columns that fit a name best, by the rules for the fields of a
// struct: exactly, in any case, or with the same words. A number such as 2 also finds "column2",
// the name that package records gives to a column of a table without a header.
func (in input) matches(name string) []int {
	if found := in.indexes(name, isEqual); found != nil || name == "" {
		return found
	}
	if isNumber(name) {
		return in.indexes("column"+name, isEqual)
	}
	if found := in.indexes(name, strings.EqualFold); found != nil || !isName(name) {
		return found
	}
	return in.indexes(name, jsonfields.HaveSameWords)
}

func (in input) indexes(name string, fits func(name, column string) bool) (found []int) {
	for i, column := range in.columns {
		if fits(name, column) {
			found = append(found, i)
		}
	}
	return found
}

func isEqual(a, b string) bool { return a == b }

// resolve splits the text between braces into the name of a column and an ending that selects a
// part of a path: {file.} gives "file" and ".". Unlike splitEnding, it prefers a column whose own
// name has such an ending: with a column "No.", {No.} is that whole column.
func (in input) resolve(inner string) (name, ending string) {
	name, ending = splitEnding(inner)
	if name == "" || ending == "" { // nothing is ambiguous
		return name, ending
	}
	if slices.Contains(in.columns, inner) {
		return inner, ""
	}
	// {No..} is the column "No." without its extension.
	if column := inner[:len(inner)-1]; strings.HasSuffix(ending, "..") && slices.Contains(in.columns, column) {
		return column, "."
	}
	return name, ending
}

// valueText returns a value as a command gets it. A number keeps its spelling, and null is empty.
func valueText(value json.RawMessage) (string, error) {
	switch value[0] {
	case 'n': // null
		return "", nil
	case '{', '[':
		var b bytes.Buffer
		err := json.Compact(&b, value)
		return b.String(), err
	case '"':
		var s string
		err := json.Unmarshal(value, &s)
		if err == nil && strings.ContainsRune(s, utf8.RuneError) && hasLoneSurrogate(string(value)) {
			err = fmt.Errorf("the value %.64s has half of a surrogate pair, which UTF-8 cannot express", value)
		}
		return s, err
	}
	return string(value), nil
}

// hasLoneSurrogate reports whether a valid JSON string escapes only half of a surrogate pair, such
// as \ud800 alone. encoding/json replaces that escape by U+FFFD.
func hasLoneSurrogate(s string) bool {
	// escapedAt returns the code of an escape \uXXXX at an index, or 0.
	escapedAt := func(i int) rune {
		if !strings.HasPrefix(s[i:], `\u`) {
			return 0
		}
		r, _ := strconv.ParseUint(s[i+2:i+6], 16, 16) // JSON has four hexadecimal digits here
		return rune(r)
	}
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' {
			continue
		}
		if r := escapedAt(i); utf16.IsSurrogate(r) {
			i += len(`\ud800`)
			if utf16.DecodeRune(r, escapedAt(i)) == utf8.RuneError {
				return true
			}
		}
		i++ // skip the escaped character, which can be a backslash
	}
	return false
}

// Tag returns the values of an input with spaces between them, as {} has them.
func Tag(raw json.RawMessage) (string, error) {
	in, err := parseInput(raw)
	if err != nil {
		return "", err
	}
	texts, err := pathParts(in.values, "")
	return strings.Join(texts, " "), err
}

// pathEndings are the endings of placeholders that select a part of a path. Longer ones come first.
var pathEndings = []string{"/..", "//", "/.", "..", "/", "."}

// pathParts returns the text of each value, reduced to the part of a path that the ending selects.
// The ending is an element of pathEndings, or "" for the whole text.
func pathParts(values []json.RawMessage, ending string) ([]string, error) {
	texts := make([]string, len(values))
	for i, value := range values {
		s, err := valueText(value)
		if err != nil {
			return nil, err
		}
		switch ending {
		case ".":
			s = withoutExtension(s)
		case "/":
			s = lastName(s)
		case "/.":
			s = withoutExtension(lastName(s))
		case "..":
			s = withoutExtensions(s)
		case "/..":
			s = withoutExtensions(lastName(s))
		case "//":
			s = folder(s)
		}
		texts[i] = s
	}
	return texts, nil
}

func lastName(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

func withoutExtension(path string) string {
	if i := strings.LastIndexAny(path, "./"); i >= 0 && path[i] == '.' {
		return path[:i]
	}
	return path
}

// withoutExtensions removes all extensions. The points at the start of a hidden name begin none.
func withoutExtensions(path string) string {
	name := strings.TrimLeft(lastName(path), ".")
	if i := strings.IndexByte(name, '.'); i >= 0 {
		return path[:len(path)-len(name)+i]
	}
	return path
}

// folder returns the folder of a path, like the program dirname. Unlike path.Dir, it keeps "." and
// ".." in the path.
func folder(path string) string {
	name := strings.TrimRight(path, "/")
	if dir := strings.TrimRight(name[:strings.LastIndexByte(name, '/')+1], "/"); dir != "" {
		return dir
	}
	if strings.HasPrefix(path, "/") {
		return "/"
	}
	return "."
}
