package records

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	// maxInferredFields is the greatest number of fields of an inferred struct. More keys give a map.
	maxInferredFields = 500
	// maxInferredDepth is the number of nested lists and objects that have an inferred type. Deeper values are any.
	maxInferredDepth = 8
	// exactDigits is the number of digits of a whole number that a float64 always keeps.
	exactDigits = 15
)

// Inference finds a Go type for data that was read without one. Reading the data again with this type loses nothing.
type Inference struct {
	// Table says that the records come from rows or lines, whose texts can be numbers, booleans and times.
	Table bool
	// Qualify returns the name under which the source can use a package, such as "time".
	Qualify func(path string) string
	// Notes has remarks for the user, after a call of Infer.
	Notes []string
}

// Infer returns the source of a type for valid JSON. If that is a list of structs, it returns the struct and
// reports true, so that the caller can give it a name.
func (in *Inference) Infer(value json.RawMessage) (source string, isRow bool) {
	value = trimBlank(value)
	if value[0] != '[' {
		return in.typeOf([][]byte{value}, place{}), false
	}
	element := in.typeOf(elementsOf([][]byte{value}), place{depth: 1, row: in.Table, cell: in.Table})
	if strings.HasPrefix(element, "struct") {
		return element, true
	}
	return "[]" + element, false
}

// place describes where in the data some values are.
type place struct {
	key    string // the column or key
	depth  int
	absent bool // some objects lack the key
	row    bool // the values are the rows of a table
	cell   bool // their texts are those of cells
}

func elementsOf(values [][]byte) (elements [][]byte) {
	for _, value := range values {
		for _, element := range members(value) {
			elements = append(elements, element)
		}
	}
	return elements
}

// typeOf returns the type that holds all values.
func (in *Inference) typeOf(values [][]byte, at place) string {
	present := slices.DeleteFunc(slices.Clone(values), func(v []byte) bool {
		return string(v) == "null" || at.cell && v[0] == '"' && strings.TrimSpace(keyText(v)) == ""
	})
	allBegin := func(c byte) bool { return !slices.ContainsFunc(present, func(v []byte) bool { return v[0] != c }) }
	var source string
	switch {
	case len(present) == 0 && at.cell && len(values) > 0:
		return "string"
	case len(present) == 0 || at.depth > maxInferredDepth:
		return "any"
	case allBegin('['):
		return "[]" + in.typeOf(elementsOf(present), place{key: at.key, depth: at.depth + 1})
	case allBegin('{'):
		source = in.objectType(present, at)
	case slices.ContainsFunc(present, func(v []byte) bool { return v[0] == '[' || v[0] == '{' }):
		return "any"
	case at.cell:
		source = in.cellType(present, at.key)
	default:
		source = in.scalarType(present)
	}
	holdsMissing := source == "any" || strings.HasPrefix(source, "map[") || at.cell && source == "string"
	if (at.absent || len(present) < len(values)) && !holdsMissing {
		return "*" + source
	}
	return source
}

// objectType returns a struct for objects, or a map if their keys seem to be data.
func (in *Inference) objectType(objects [][]byte, at place) string {
	var keys []string
	byKey := map[string][][]byte{}
	for _, object := range objects {
		for key, value := range members(object) {
			name := keyText(key)
			if byKey[name] == nil {
				keys = append(keys, name)
			}
			byKey[name] = append(byKey[name], value)
		}
	}
	isData := func(key string) bool { return key == "" || !at.row && digit(key[0]) }
	all := elementsOf(objects)
	alike := at.depth == 0 && !slices.ContainsFunc(all, func(v []byte) bool { return !isJSONNumber(v) })
	if len(keys) == 0 || len(keys) > maxInferredFields || slices.ContainsFunc(keys, isData) || alike {
		return "map[string]" + in.typeOf(all, place{key: at.key, depth: at.depth + 1, cell: at.row})
	}
	var source strings.Builder
	source.WriteString("struct {\n")
	for i, name := range fieldNames(keys) {
		values := byKey[keys[i]]
		typ := in.typeOf(values, place{key: keys[i], depth: at.depth + 1, absent: len(values) < len(objects), cell: at.row})
		fmt.Fprintf(&source, "%s %s%s\n", name, typ, inferredTag(name, keys[i]))
	}
	return source.String() + "}"
}

// fieldNames returns a different exported name for each key. A key that is such a name keeps it, and no other
// field gets it.
func fieldNames(keys []string) []string {
	taken := map[string]bool{}
	for _, key := range keys {
		taken[key] = true
	}
	names := make([]string, len(keys))
	for i, key := range keys {
		base := exportedName(key)
		names[i] = base
		for n := 2; names[i] != key && taken[names[i]]; n++ {
			names[i] = base + strconv.Itoa(n)
		}
		taken[names[i]] = true
	}
	return names
}

// exportedName returns UnitPrice for "unit price", and X2024 for "2024".
func exportedName(key string) (name string) {
	for _, word := range strings.FieldsFunc(key, func(c rune) bool { return !isAlphanumeric(c) }) {
		first, size := utf8.DecodeRuneInString(word)
		name += string(unicode.ToUpper(first)) + word[size:]
	}
	if first, _ := utf8.DecodeRuneInString(name); !unicode.IsUpper(first) {
		return "X" + name
	}
	return name
}

// inferredTag returns the tag that connects a field with its key, after a space, or "" if it needs none.
func inferredTag(name, key string) string {
	if key == "-" {
		key = "-,"
	}
	tag := "json:" + strconv.Quote(key)
	switch {
	case name == key:
		return ""
	case strconv.CanBackquote(tag):
		return " `" + tag + "`"
	}
	return " " + strconv.Quote(tag)
}

func isJSONNumber(value []byte) bool { return value[0] == '-' || digit(value[0]) }

// scalarClass is the kind of value that a cell or a scalar of JSON has.
type scalarClass int

const (
	wholeClass    scalarClass = 1 << iota // a whole number that a float64 keeps
	longClass                             // a longer one that fits an int
	hugeClass                             // a still longer one
	fractionClass                         // any other number
	boolClass
	timeClass
	textClass

	numberClasses = wholeClass | longClass | hugeClass | fractionClass
)

// exactType returns the type for a set of classes, or "" if no plain type keeps all their values.
func (in *Inference) exactType(classes scalarClass) string {
	switch {
	case classes&^(wholeClass|longClass) == 0:
		return "int"
	case classes&^(wholeClass|fractionClass) == 0:
		return "float64"
	case classes == boolClass:
		return "bool"
	case classes == timeClass:
		return in.Qualify("time") + ".Time"
	}
	return ""
}

// scalarType returns the type of scalars of JSON, in which a number in a string remains a string.
func (in *Inference) scalarType(values [][]byte) string {
	var classes scalarClass
	for _, value := range values {
		classes |= jsonClass(value)
	}
	switch exact := in.exactType(classes); {
	case exact != "":
		return exact
	case classes&^numberClasses == 0:
		return in.Qualify("encoding/json") + ".Number"
	case !slices.ContainsFunc(values, func(v []byte) bool { return v[0] != '"' }):
		return "string"
	}
	return "any"
}

func jsonClass(value []byte) scalarClass {
	switch text := string(value); {
	case text == "true" || text == "false":
		return boolClass
	case isJSONNumber(value):
		return numberClass(text, strings.ContainsAny(text, ".eE"))
	case text == `"NaN"` || text == `"+Inf"` || text == `"-Inf"`:
		return fractionClass
	case new(time.Time).UnmarshalJSON(value) == nil:
		return timeClass
	}
	return textClass
}

// numberClass returns the class of a number. A whole one has no separators.
func numberClass(text string, fraction bool) scalarClass {
	switch _, err := strconv.ParseInt(text, 10, 64); {
	case fraction:
		return fractionClass
	case len(strings.TrimPrefix(text, "-")) <= exactDigits:
		return wholeClass
	case err == nil:
		return longClass
	}
	return hugeClass
}

// cellType returns the type of a column. A string keeps the cells that no other type does.
func (in *Inference) cellType(values [][]byte, column string) string {
	times, err := NewColumns([]string{valueColumn}, &Type{Kind: Time}, nil)
	if err != nil {
		return "string"
	}
	var classes scalarClass
	var word string // the only text that is no value of another class
	for _, value := range values {
		class := cellClass(value, times)
		if class == textClass && word != "" && word != keyText(value) {
			return "string"
		}
		if class == textClass {
			word = keyText(value)
		}
		classes |= class
	}
	if exact := in.exactType(classes); exact != "" {
		return exact
	}
	if others := classes &^ textClass; word != "" && others != 0 && others&^numberClasses == 0 && !strings.ContainsFunc(word, unicode.IsDigit) {
		in.Notes = append(in.Notes, fmt.Sprintf("column %s is text only because of %s; --missing %[2]s reads that as an empty cell", quote(column), quote(word)))
	}
	return "string"
}

// cellClass returns the class of a cell. times converts cells for a time.Time.
func cellClass(value []byte, times *Columns) scalarClass {
	if value[0] != '"' {
		return jsonClass(value)
	}
	text := strings.TrimSpace(keyText(value))
	if n, ok := parseNumber(text); ok {
		if isCode(text, &n) {
			return textClass
		}
		return numberClass(thousands.Replace(n.whole), n.decimal != 0 || n.hasPower)
	}
	if notFinite(text) != "" {
		return fractionClass
	}
	if strings.EqualFold(text, "true") || strings.EqualFold(text, "false") {
		return boolClass
	}
	if _, err := times.Convert(0, Cell{Text: text}); err == nil {
		return timeClass
	}
	return textClass
}

// isCode reports whether a text only looks like the number n: a postal code with a zero at its beginning, a
// telephone number, an IP address, or an ID such as 12e345.
func isCode(text string, n *number) bool {
	const shortestTelephone, dotsOfAddress = 7, 3
	_, err := strconv.ParseFloat(n.text(), 64)
	return len(n.whole) > 1 && n.whole[0] == '0' ||
		text[0] == '+' && n.decimal == 0 && len(n.whole) >= shortestTelephone ||
		n.decimal == 0 && strings.Count(text, ".") == dotsOfAddress ||
		n.hasPower && digits(n.whole) && err != nil
}
