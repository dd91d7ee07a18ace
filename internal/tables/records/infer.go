package records

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/types"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"farm/internal/base/text/jsonfields"
)

const (
	// maxInferredFields is the greatest number of fields of an inferred struct. More keys give a
	// map.
	maxInferredFields = 500
	// maxInferredDepth is the number of nested lists and objects that have an inferred type. Deeper
	// values are any.
	maxInferredDepth = 8
	// exactDigits is the number of digits of a whole number that a float64 always keeps.
	exactDigits = 15
)

// wideRemark takes the number of columns of a table, maxInferredFields, and the type of its rows.
const wideRemark = "the table has %d columns, and an inferred struct has at most %d fields, so each row is a %s, " +
	"which has one type for all columns and does not keep their order; declare a struct with the columns that you need"

// Inference finds a Go type for data that was read without one, as %load does. Reading the data
// again with this type loses nothing. The type is returned as Go source.
type Inference struct {
	// Table is nil for JSON. For records that come from rows or lines, it is the Survey of their
	// reading.
	Table *Survey
	// Missing is as in ReaderOptions. The reading of a table has applied it already.
	Missing []string
	// Dates is as in ReaderOptions. With an order, texts of JSON such as 2/4/2012 are times too.
	Dates DateOrder
	// Earlier is nil, or the type that an earlier Inference has found for the same variable. Its
	// columns keep their fields, and their types if the values fit.
	Earlier types.Type
	// Qualify returns the name under which the source can use a package, such as "time".
	Qualify func(path string) string
	// Notes has remarks for the user, after a call of Infer.
	Notes []string

	emptied []string // the quoted names of the columns in which a stored null becomes an empty text
	// the quoted names of the columns that are text only because they are text in Earlier
	texts []string
	kept  []string // describes the fields whose names follow from Earlier, and not from the order of the columns
}

// Infer returns the source of a type for valid JSON. If that is a list of structs, it returns the
// struct and reports true, so that the caller can give it a name.
func (in *Inference) Infer(value json.RawMessage) (source string, isRow bool) {
	source, isRow = in.rootType(trimBlank(value))
	if len(in.emptied) > 0 {
		in.Notes = append(in.Notes, inColumns(in.emptied)+"null becomes an empty text; declare a *string to keep it")
	}
	if len(in.texts) > 0 {
		in.Notes = append(in.Notes, inColumns(in.texts)+"the values stay text, as in the last load; declare the variable to get another type")
	}
	if len(in.kept) > 0 {
		in.Notes = append(in.Notes, "as in the last load, "+listFirst(in.kept)+"; a new namespace would number the fields in the order of the columns, so declare the type yourself")
	}
	return source, isRow
}

// rootType is Infer without its last remarks.
func (in *Inference) rootType(value []byte) (source string, isRow bool) {
	if value[0] != '[' {
		return in.typeOf([][]byte{value}, place{earlier: in.Earlier}), false
	}
	at := place{depth: 1, earlier: elementOf(in.Earlier)}
	if in.Table != nil {
		in.Notes = in.Table.decide()
		at.row, at.cell, at.stated = true, true, in.Table.stated(valueColumn)
	}
	element := in.typeOf(elementsOf([][]byte{value}), at)
	if strings.HasPrefix(element, "struct") {
		return element, true
	}
	return "[]" + element, false
}

// place describes where in the data some values are.
type place struct {
	key     string     // the column or key
	stated  *Schema    // the type that the file gives to the values; nil: none
	earlier types.Type // the part of Inference.Earlier for the values; nil: none
	depth   int
	absent  bool // some objects lack the key
	row     bool // the values are the rows of a table
	cell    bool // the values are the cells of a column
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
	earlier, wasPointer := withoutPointer(at.earlier)
	source := in.statedType(present, at)
	switch {
	case source != "": // the file states the type
	case len(present) == 0 && earlier != nil:
		source = types.TypeString(earlier, func(p *types.Package) string { return in.Qualify(p.Path()) })
	case len(present) == 0 && at.cell && len(values) > 0:
		return "string"
	case len(present) == 0 || at.depth > maxInferredDepth:
		return "any"
	case allBegin('['):
		return "[]" + in.typeOf(elementsOf(present), place{key: at.key, stated: at.stated.member(""), earlier: elementOf(earlier), depth: at.depth + 1})
	case allBegin('{'):
		source = in.objectType(present, at)
	case slices.ContainsFunc(present, func(v []byte) bool { return v[0] == '[' || v[0] == '{' }):
		return "any"
	case at.cell:
		source = in.columnType(at.key, earlier)
	default:
		present = in.withoutMissing(present)
		source = in.scalarType(present, earlier)
	}
	isTextColumn := at.cell && source == "string"
	holdsMissing := source == "any" || strings.HasPrefix(source, "[]") || strings.HasPrefix(source, "map[") || isTextColumn
	hasGaps := at.cell && in.Table.hasGaps(at.key)
	lacksValues := wasPointer || at.absent || hasGaps || len(present) < len(values)
	if lacksValues && !holdsMissing {
		return "*" + source
	}
	return source
}

// columnType returns the type for the scalar cells of a column. A column that was text in the last
// load stays text: it may hold codes such as 0123, of which this file has only ones that look like
// numbers. The exception is a column to which a flag such as --missing now gives a meaning.
func (in *Inference) columnType(column string, earlier types.Type) string {
	source := cmp.Or(in.exactType(in.Table.classes(column), earlier), "string")
	if source == "string" || !isBasic(earlier, types.String) || in.Table.usesFlag(column) {
		return source
	}
	in.texts = append(in.texts, strconv.Quote(cmp.Or(column, valueColumn)))
	return "string"
}

// withoutMissing removes the scalars of JSON that mean "no value", if the others are numbers, bools
// or times. A string keeps such values.
func (in *Inference) withoutMissing(values [][]byte) [][]byte {
	if len(in.Missing) == 0 {
		return values
	}
	conv := &converter{missing: in.Missing}
	others := slices.DeleteFunc(slices.Clone(values), func(v []byte) bool { return conv.lacks(CellOf(v), &Type{Kind: Float}) })
	var classes scalarClass
	for _, value := range others {
		classes |= in.classOf(value)
	}
	isNumeric := classes != 0 && classes&^numberClasses == 0
	if isNumeric || classes == boolClass || classes == timeClass {
		return others
	}
	return values
}

// statedType returns the type that the schema of a Parquet file gives to scalars. It returns "" if
// there is no schema, or if the values must decide.
func (in *Inference) statedType(values [][]byte, at place) string {
	if at.stated == nil {
		return ""
	}
	all := func(fits func(value []byte) bool) bool {
		return !slices.ContainsFunc(values, func(v []byte) bool { return !fits(v) })
	}
	switch k := at.stated.Kind; {
	case k == Float && all(func(v []byte) bool { return isJSONNumber(v) || isNotFiniteJSON(v) }):
		return "float64"
	case k == Time && all(isJSONTime):
		return in.exactType(timeClass, nil)
	case k == Bytes && at.stated.Unmarked && all(isBase64Text):
		return "string"
	case k == Bytes && all(isJSONText):
		return "[]byte"
	case k == Integer && len(values) == 0:
		return "int"
	case k == Bool && len(values) == 0:
		return "bool"
	}
	return ""
}

func isJSONText(value []byte) bool { return value[0] == '"' }

func isJSONTime(value []byte) bool {
	_, err := timeText(CellOf(value).Text, 0)
	return err == nil
}

// isBase64Text reports whether a JSON value is the base64 of a text.
func isBase64Text(value []byte) bool {
	var data []byte
	return isJSONText(value) && json.Unmarshal(value, &data) == nil && utf8.Valid(data)
}

// isNotFiniteJSON reports whether a JSON value is farm's notation for a float that JSON lacks.
func isNotFiniteJSON(value []byte) bool {
	return string(value) == `"NaN"` || string(value) == `"+Inf"` || string(value) == `"-Inf"`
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
	// An object at the top with only numbers, such as counts by word, is a map too.
	alike := at.depth == 0 && !slices.ContainsFunc(all, func(v []byte) bool { return !isJSONNumber(v) })
	if len(keys) == 0 || len(keys) > maxInferredFields || slices.ContainsFunc(keys, isData) || alike {
		inner := place{key: at.key, earlier: elementOf(at.earlier), depth: at.depth + 1, cell: at.row}
		if at.stated.is(Map) {
			inner.stated = at.stated.Elem
		}
		source := "map[string]" + in.typeOf(all, inner)
		if at.row && len(keys) > maxInferredFields {
			in.Notes = append(in.Notes, fmt.Sprintf(wideRemark, len(keys), maxInferredFields, source))
		}
		return source
	}
	var source strings.Builder
	source.WriteString("struct {\n")
	earlier := fieldsByColumn(at.earlier)
	names := in.nameFields(keys, earlier)
	for i, key := range keys {
		values := byKey[key]
		inner := place{key: key, stated: at.stated.member(key), depth: at.depth + 1, absent: len(values) < len(objects), cell: at.row}
		if at.row {
			inner.stated = in.Table.stated(key)
		}
		if earlier[key] != nil {
			inner.earlier = earlier[key].Type()
		}
		field := in.typeOf(values, inner)
		if at.row && field == "string" && in.Table.storesNull(key) {
			in.emptied = append(in.emptied, strconv.Quote(key))
		}
		fmt.Fprintf(&source, "%s %s%s\n", names[i], field, inferredTag(i, names, keys))
	}
	return source.String() + "}"
}

// nameFields returns the field name for each key. It records in in.kept each name that differs from
// the one that a first load would have chosen.
func (in *Inference) nameFields(keys []string, earlier map[string]*types.Var) []string {
	names := fieldNames(keys, earlier)
	for i, byOrder := range fieldNames(keys, nil) {
		if names[i] != byOrder {
			in.kept = append(in.kept, fmt.Sprintf("%s is the column %s", names[i], quote(keys[i])))
		}
	}
	return names
}

// fieldNames returns a different exported name for each key. A key that already is an exported name
// keeps it, and no other field gets that name. Other keys keep the names of their earlier fields.
func fieldNames(keys []string, earlier map[string]*types.Var) []string {
	taken := map[string]bool{}
	for _, key := range keys {
		taken[key] = true
	}
	names := make([]string, len(keys))
	for i, key := range keys {
		if field := earlier[key]; field != nil && !taken[field.Name()] {
			names[i], taken[field.Name()] = field.Name(), true
		}
	}
	for i, key := range keys {
		if names[i] != "" {
			continue
		}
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

// inferredTag returns the tag that connects field i with its key, after a space, or "" if it needs
// none.
func inferredTag(i int, names, keys []string) string {
	key := keys[i]
	tag := "json:" + strconv.Quote(key)
	switch inJSON, _, hasComma := strings.Cut(key, ","); {
	case names[i] == key:
		return ""
	case key == "-":
		tag = `json:"-,"`
	case hasComma: // a name in a json tag ends at a comma
		tag = columnTag + ":" + strconv.Quote(key)
		isShared := slices.ContainsFunc(keys, func(other string) bool { return other != key && strings.HasPrefix(other+",", inJSON+",") })
		if jsonfields.IsValidKey(inJSON) && inJSON != "-" && !isShared && !slices.Contains(names, inJSON) {
			tag = "json:" + strconv.Quote(inJSON) + " " + tag
		}
	}
	if strconv.CanBackquote(tag) {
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

// fitsNumber reports whether an int or a float64 keeps all values of these classes.
func (c scalarClass) fitsNumber() bool {
	return c&^(wholeClass|longClass) == 0 || c&^(wholeClass|fractionClass) == 0
}

// exactType returns the type for a set of classes, or "" if no plain type keeps all their values.
// Whole numbers stay float64 if they had that type in the last load, because code that divides them
// would give other results for an int.
func (in *Inference) exactType(classes scalarClass, earlier types.Type) string {
	switch {
	case classes == 0: // no values
	case classes == wholeClass && isBasic(earlier, types.Float64):
		return "float64"
	case classes&^(wholeClass|longClass) == 0:
		return "int"
	case classes.fitsNumber():
		return "float64"
	case classes == boolClass:
		return "bool"
	case classes == timeClass:
		return in.Qualify("time") + ".Time"
	}
	return ""
}

// scalarType returns the type of scalars of JSON, in which a number in a string remains a string.
func (in *Inference) scalarType(values [][]byte, earlier types.Type) string {
	var classes scalarClass
	for _, value := range values {
		classes |= in.classOf(value)
	}
	switch exact := in.exactType(classes, earlier); {
	case classes == timeClass && in.Dates == 0 && isBasic(earlier, types.String):
		return "string"
	case exact != "":
		return exact
	case classes&^numberClasses == 0:
		return in.Qualify("encoding/json") + ".Number"
	case !slices.ContainsFunc(values, func(v []byte) bool { return v[0] != '"' }):
		return "string"
	}
	return "any"
}

// classOf returns the class of a scalar of JSON.
func (in *Inference) classOf(value []byte) scalarClass {
	if in.Dates == 0 || !isJSONText(value) {
		return jsonClass(value)
	}
	text := strings.TrimSpace(keyText(value))
	if ordered, err := in.Dates.yearFirst(text); err == nil && ordered != text {
		return timeClass
	}
	return jsonClass(value)
}

func jsonClass(value []byte) scalarClass {
	switch text := string(value); {
	case text == "true" || text == "false":
		return boolClass
	case isJSONNumber(value):
		if _, err := strconv.ParseFloat(text, 64); err != nil {
			return hugeClass
		}
		return numberClass(text, strings.ContainsAny(text, ".eE"))
	case isNotFiniteJSON(value):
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
