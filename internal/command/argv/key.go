package argv

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/text/plainjson"
)

// Key is a placeholder by which a stage groups its inputs.
type Key struct{ piece piece }

// ParseKey returns the key for a placeholder such as {sample} or {//}. A name can lack the braces.
func ParseKey(text string) (Key, error) {
	if text != "" && !strings.ContainsAny(text, "{}") {
		text = "{" + text + "}"
	}
	const isScript = false
	switch pieces := split(text, isScript); {
	case len(pieces) != 1 || pieces[0].form == literal:
		return Key{}, errors.New("is not one placeholder, such as {sample}; repeat the flag for several columns")
	case pieces[0].form == sequence:
		return Key{}, errors.New("is the number of an input, which differs for all inputs")
	default:
		return Key{pieces[0]}, nil
	}
}

// Name returns the name of the key's column in the input of a group.
func (k Key) Name() string { return k.piece.inner() }

// KeysOf returns the texts that a command would get for some keys. None is empty.
func KeysOf(raw json.RawMessage, keys []Key) ([]string, error) {
	in, err := parseInput(raw)
	if err != nil {
		return nil, err
	}
	texts := make([]string, len(keys))
	for i, key := range keys {
		f := filler{input: in}
		switch w, err := f.word(key.piece); {
		case err == nil && len(w.values) > 1:
			return nil, fmt.Errorf("%s stands for several columns, so name one of %q", key.piece.text, in.columns)
		case err != nil && in.isRow && len(in.find(key.piece)) > 0:
			return nil, err
		case err != nil || !w.isValue:
			return nil, fmt.Errorf("%w for %s", ErrNoColumn, key.piece.text)
		case len(w.values) == 0 || w.values[0] == "":
			return nil, fmt.Errorf("the value of %s is empty", key.piece.text)
		default:
			texts[i] = w.values[0]
		}
	}
	return texts, nil
}

// ErrNoColumn is wrapped by the error of KeysOf for a column that the input lacks.
var ErrNoColumn = errors.New("it has no column")

// FileColumn is the name of a single value, such as a path, in an input that has other values too.
const FileColumn = "file"

// Column is a value of an input with its name.
type Column struct {
	Name  string
	Value json.RawMessage
}

// ColumnsOf returns the columns of an input. The elements of an array are named 1, 2 and so on, and a
// single value is named FileColumn. null has no columns.
func ColumnsOf(raw json.RawMessage) (columns []Column, isObject bool, err error) {
	in, err := parseInput(raw)
	switch {
	case err != nil || (!in.isRow && string(in.values[0]) == "null"):
		return nil, false, err
	case !in.isRow:
		return []Column{{Name: FileColumn, Value: in.values[0]}}, false, nil
	}
	for i, name := range in.columns {
		columns = append(columns, Column{Name: name, Value: in.values[i]})
	}
	return columns, strings.HasPrefix(strings.TrimSpace(string(raw)), "{"), nil
}

// Object returns the input that has the given columns.
func Object(columns []Column) json.RawMessage {
	b := []byte{'{'}
	for i, column := range columns {
		if i > 0 {
			b = append(b, ',')
		}
		name, _ := plainjson.Marshal(column.Name) // a text always has JSON
		b = append(append(append(b, name...), ':'), column.Value...)
	}
	return append(b, '}')
}

// Select returns an input with only the named columns. It returns the input itself if there are no
// names, if it is no object, or if it has no other columns.
func Select(raw json.RawMessage, names []string) json.RawMessage {
	if len(names) == 0 {
		return raw
	}
	columns, isObject, _ := ColumnsOf(raw) // an invalid input is no object
	count := len(columns)
	columns = slices.DeleteFunc(columns, func(c Column) bool { return !slices.Contains(names, c.Name) })
	if !isObject || len(columns) == count {
		return raw
	}
	return Object(columns)
}
