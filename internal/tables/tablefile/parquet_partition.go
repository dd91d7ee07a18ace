package tablefile

import (
	"encoding/json"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"farm/internal/tables/records"
)

// nullPartition is the value in the name of a folder whose rows have no value.
const nullPartition = "__HIVE_DEFAULT_PARTITION__"

// partition is a folder KEY=VALUE, as Hive, Spark and pandas write them for a large table. All rows
// of the files below it have this value in this column.
type partition struct{ key, value string }

// partitionsOf returns the partitions in the path of a file. An inner folder beats an outer one
// with the same key.
func partitionsOf(path string) (partitions []partition) {
	for folder := range strings.SplitSeq(filepath.ToSlash(filepath.Dir(path)), "/") {
		key, value, ok := strings.Cut(folder, "=")
		if !ok || key == "" || !utf8.ValidString(folder) {
			continue
		}
		key = unescapeFolder(key)
		partitions = slices.DeleteFunc(partitions, func(outer partition) bool { return outer.key == key })
		partitions = append(partitions, partition{key, unescapeFolder(value)})
	}
	return partitions
}

// unescapeFolder replaces escapes such as %2F. A text with invalid escapes stays as it is.
func unescapeFolder(text string) string {
	if plain, err := url.PathUnescape(text); err == nil && utf8.ValidString(plain) {
		return plain
	}
	return text
}

// cell returns the value of a partition. numpyType is the type that pandas has recorded for the
// column, or "". Without one, only a whole number in its plain spelling is a number, so that 007
// keeps its zeros.
func (p partition) cell(numpyType string, need records.Need) records.Cell {
	isNumber := p.value != "" && strings.Trim(p.value, "+-.0123456789eE") == "" && json.Valid([]byte(p.value))
	n, err := strconv.ParseInt(p.value, 10, 64)
	isWhole := err == nil && strconv.FormatInt(n, 10) == p.value
	kind := strings.TrimRight(strings.ToLower(numpyType), "0123456789") // "int64" gives "int"
	switch {
	case p.value == nullPartition:
		return null
	case isNumber && (need.TakesNumber() || kind == "float"):
		return numberCell(p.value)
	case isWhole && (kind == "" || kind == "int" || kind == "uint"):
		return numberCell(p.value)
	case (kind == "bool" || kind == "boolean") && (p.value == "true" || p.value == "false"):
		return boolCell(p.value == "true")
	}
	return records.Cell{Text: p.value}
}
