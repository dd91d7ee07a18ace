package json

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"farm/internal/base/text/unicode15"
)

// tagMark separates the key that RuntimeTag adds from the declared tag.
const tagMark = ` farm:"declared" `

// RuntimeTag returns the tag that a field of a cell's struct has in its run-time type. Go 1.27
// gives a meaning to names and options in json tags that farm's JSON ignores. For such a tag,
// RuntimeTag puts a json key without them in front, which hides the declared one.
func RuntimeTag(declared string) string {
	tag := reflect.StructTag(declared).Get("json")
	// Blank out the name and the options that farm's JSON ignores.
	parts := strings.Split(tag, ",")
	if strings.ContainsFunc(parts[0], invalidInName) {
		parts[0] = ""
	}
	name, options := parts[0], parts[1:]
	for i, option := range options {
		if !slices.Contains([]string{"omitempty", "omitzero", "string", "embed"}, option) {
			options[i] = ""
		}
	}
	if strings.Join(parts, ",") == tag { // nothing was blanked out
		return declared
	}
	options = slices.DeleteFunc(options, func(option string) bool { return option == "" })
	return "json:" + strconv.Quote(name+","+strings.Join(options, ",")) + tagMark + declared
}

// DeclaredTag is the inverse of RuntimeTag.
func DeclaredTag(tag reflect.StructTag) string {
	if _, declared, ok := strings.Cut(string(tag), tagMark); ok && RuntimeTag(declared) == string(tag) {
		return declared
	}
	return string(tag)
}

// invalidInName reports whether farm's JSON ignores a name in a json tag that contains r. The rule
// is that of Go 1.26.
func invalidInName(r rune) bool {
	letterOrDigit := unicode15.Has(r) && (unicode.IsLetter(r) || unicode.IsDigit(r))
	return !letterOrDigit && !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", r)
}
