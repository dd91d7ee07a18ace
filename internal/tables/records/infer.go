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

	emptiedColumns  []string // the quoted names of the columns in which a stored null becomes an empty text
	keptTextColumns []string // the quoted names of the columns that are text only because they are text in Earlier
	keptNames       []string // describes the fields whose names follow from Earlier, and not from the order of the columns
}

// Infer returns the source of a type for valid JSON. If that is a list of structs, it returns the
// struct and reports true, so that the caller can give it a name.
func (in *Inference) Infer(value json.RawMessage) (source string, isRow bool) {
	source, isRow = in.rootType(trimBlank(value))
	if len(in.emptiedColumns) > 0 {
		in.Notes = append(in.Notes, inColumns(in.emptiedColumns)+"null becomes an empty text; declare a *string to keep it")
	}
	if len(in.keptTextColumns) > 0 {
		in.Notes = append(in.Notes, inColumns(in.keptTextColumns)+"the values stay text, as in the last load; declare the variable to get another type")
	}
	if len(in.keptNames) > 0 {
		in.Notes = append(in.Notes, "as in the last load, "+listFirst(in.keptNames)+"; a new namespace would number the fields in the order of the columns, so declare the type yourself")
	}
	return source, isRow
}

// rootType returns the results of Infer, and leaves the remarks about single columns to it.
func (in *Inference) rootType(value []byte) (source string, isRow bool) {
	if value[0] != '[' {
		return in.typeOf([][]byte{value}, valueSite{earlier: in.Earlier}), false
	}
	site := valueSite{depth: 1, earlier: elemType(in.Earlier)}
	if in.Table != nil {
		in.Notes = in.Table.decide()
		// The elements are rows if they are objects, and otherwise the cells of the only column.
		site.areRows, site.areCells = true, true
		site.stated = in.Table.stated(valueColumn)
	}
	element := in.typeOf(elementsOf([][]byte{value}), site)
	if strings.HasPrefix(element, "struct") {
		return element, true
	}
	return "[]" + element, false
}

// valueSite describes where in the data some values are.
type valueSite struct {
	key               string     // the column or key
	stated            *Schema    // the type that the file gives to the values; nil: none
	earlier           types.Type // the part of Inference.Earlier for the values; nil: none
	depth             int        // number of the lists and objects around the values
	isSometimesAbsent bool       // some objects lack the key
	areRows           bool       // the values are the rows of a table
	areCells          bool       // the values are the cells of a column
}

// elementsOf returns the values of the members of all the given lists and objects.
func elementsOf(values [][]byte) (elements [][]byte) {
	for _, value := range values {
		for _, element := range members(value) {
			elements = append(elements, element)
		}
	}
	return elements
}

// typeOf returns the type that holds all values.
func (in *Inference) typeOf(values [][]byte, site valueSite) string {
	present := slices.DeleteFunc(slices.Clone(values), func(v []byte) bool {
		isBlankCell := site.areCells && isJSONText(v) && strings.TrimSpace(unquote(v)) == ""
		return string(v) == "null" || isBlankCell
	})
	allBegin := func(c byte) bool { return !slices.ContainsFunc(present, func(v []byte) bool { return v[0] != c }) }
	earlier, wasPointer := withoutPointer(site.earlier)
	source := in.statedType(present, site)
	switch {
	case source != "": // the file states the type, so only the pointer is open
	case len(present) == 0 && earlier != nil:
		source = types.TypeString(earlier, func(p *types.Package) string { return in.Qualify(p.Path()) })
	case len(present) == 0 && site.areCells && len(values) > 0:
		return "string"
	case len(present) == 0 || site.depth > maxInferredDepth:
		return "any"
	case allBegin('['):
		return "[]" + in.typeOf(elementsOf(present), valueSite{key: site.key, stated: site.stated.member(""), earlier: elemType(earlier), depth: site.depth + 1})
	case allBegin('{'):
		source = in.objectType(present, site)
	case slices.ContainsFunc(present, isNested): // a mixture of shapes
		return "any"
	case site.areCells:
		source = in.columnType(site.key, earlier)
	default:
		present = in.withoutMissing(present)
		source = in.scalarType(present, earlier)
	}
	// Use a pointer if some values are missing, unless the type can show that by itself.
	isTextColumn := site.areCells && source == "string"
	holdsMissing := source == "any" || strings.HasPrefix(source, "[]") || strings.HasPrefix(source, "map[") || isTextColumn
	hasGaps := site.areCells && in.Table.hasGaps(site.key)
	lacksValues := wasPointer || site.isSometimesAbsent || hasGaps || len(present) < len(values)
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
	in.keptTextColumns = append(in.keptTextColumns, strconv.Quote(cmp.Or(column, valueColumn)))
	return "string"
}

// withoutMissing removes the scalars of JSON that mean "no value", if the others are numbers, bools
// or times. A string keeps such values.
func (in *Inference) withoutMissing(values [][]byte) [][]byte {
	if len(in.Missing) == 0 {
		return values
	}
	conv := &converter{missing: in.Missing}
	others := slices.DeleteFunc(slices.Clone(values), func(v []byte) bool { return conv.isMissingCell(CellOf(v), &Type{Kind: Float}) })
	var classes scalarClass
	for _, value := range others {
		classes |= in.classOf(value)
	}
	isNumeric := classes != 0 && classes.isSubsetOf(numberClasses)
	if isNumeric || classes == boolClass || classes == timeClass {
		return others
	}
	return values
}

// statedType returns the type that the schema of a Parquet file gives to scalars. It returns "" if
// there is no schema, or if the values must decide.
func (in *Inference) statedType(values [][]byte, site valueSite) string {
	if site.stated == nil {
		return ""
	}
	all := func(fits func(value []byte) bool) bool {
		return !slices.ContainsFunc(values, func(v []byte) bool { return !fits(v) })
	}
	switch k := site.stated.Kind; {
	case k == Float && all(func(v []byte) bool { return isJSONNumber(v) || isNotFiniteJSON(v) }):
		return "float64"
	case k == Time && all(isJSONTime):
		return in.exactType(timeClass, nil)
	case k == Bytes && site.stated.Unmarked && all(isBase64Text):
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
func (in *Inference) objectType(objects [][]byte, site valueSite) string {
	var keys []string
	byKey := map[string][][]byte{}
	for _, object := range objects {
		for key, value := range members(object) {
			name := unquote(key)
			if byKey[name] == nil {
				keys = append(keys, name)
			}
			byKey[name] = append(byKey[name], value)
		}
	}
	isData := func(key string) bool { return key == "" || (!site.areRows && isDigit(key[0])) }
	allValues := elementsOf(objects)
	// An object at the top with only numbers, such as counts by word, is a map too.
	hasOnlyNumbers := site.depth == 0 && !slices.ContainsFunc(allValues, func(v []byte) bool { return !isJSONNumber(v) })
	if len(keys) == 0 || len(keys) > maxInferredFields || slices.ContainsFunc(keys, isData) || hasOnlyNumbers {
		inner := valueSite{key: site.key, earlier: elemType(site.earlier), depth: site.depth + 1, areCells: site.areRows}
		if site.stated.is(Map) {
			inner.stated = site.stated.Elem
		}
		source := "map[string]" + in.typeOf(allValues, inner)
		if site.areRows && len(keys) > maxInferredFields {
			in.Notes = append(in.Notes, fmt.Sprintf(wideRemark, len(keys), maxInferredFields, source))
		}
		return source
	}
	var source strings.Builder
	source.WriteString("struct {\n")
	earlier := fieldsByColumn(site.earlier)
	names := in.nameFields(keys, earlier)
	for i, key := range keys {
		values := byKey[key]
		inner := valueSite{key: key, stated: site.stated.member(key), depth: site.depth + 1, isSometimesAbsent: len(values) < len(objects), areCells: site.areRows}
		if site.areRows {
			inner.stated = in.Table.stated(key)
		}
		if earlier[key] != nil {
			inner.earlier = earlier[key].Type()
		}
		fieldType := in.typeOf(values, inner)
		if site.areRows && fieldType == "string" && in.Table.storesNull(key) {
			in.emptiedColumns = append(in.emptiedColumns, strconv.Quote(key))
		}
		fmt.Fprintf(&source, "%s %s%s\n", names[i], fieldType, inferredTag(i, names, keys))
	}
	return source.String() + "}"
}

// nameFields returns the field name for each key. It records in in.keptNames each name that differs
// from the one that a first load would have chosen.
func (in *Inference) nameFields(keys []string, earlier map[string]*types.Var) []string {
	names := fieldNames(keys, earlier)
	for i, byOrder := range fieldNames(keys, nil) {
		if names[i] != byOrder {
			in.keptNames = append(in.keptNames, fmt.Sprintf("%s is the column %s", names[i], quote(keys[i])))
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
			names[i] = field.Name()
			taken[field.Name()] = true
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
	inJSON, _, hasComma := strings.Cut(key, ",")
	switch {
	case names[i] == key:
		return ""
	case key == "-": // the tag "-" would hide the field
		tag = `json:"-,"`
	case hasComma: // a name in a json tag ends at a comma
		tag = columnTag + ":" + strconv.Quote(key)
		// The part before the comma also becomes the name in JSON, if it is valid and unique.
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

func isJSONNumber(value []byte) bool { return value[0] == '-' || isDigit(value[0]) }

// scalarClass is the kind of value that a cell or a scalar of JSON has. Each class is a bit, so the
// type also holds the set of the classes in a column.
type scalarClass int

const (
	wholeClass    scalarClass = 1 << iota // a whole number that a float64 keeps
	longClass                             // a longer one that fits an int
	hugeClass                             // a number that neither an int nor a float64 keeps
	fractionClass                         // any other number
	boolClass
	timeClass
	textClass

	numberClasses = wholeClass | longClass | hugeClass | fractionClass
)

// isSubsetOf reports whether c has only classes of the other set.
func (c scalarClass) isSubsetOf(other scalarClass) bool { return c&^other == 0 }

// fitsNumber reports whether an int or a float64 keeps all values of these classes.
func (c scalarClass) fitsNumber() bool {
	return c.isSubsetOf(wholeClass|longClass) || c.isSubsetOf(wholeClass|fractionClass)
}

// exactType returns the type for a set of classes, or "" if no plain type keeps all their values.
// Whole numbers stay float64 if they had that type in the last load, because code that divides them
// would give other results for an int.
func (in *Inference) exactType(classes scalarClass, earlier types.Type) string {
	switch {
	case classes == 0: // no values
		return ""
	case classes == wholeClass && isBasic(earlier, types.Float64):
		return "float64"
	case classes.isSubsetOf(wholeClass | longClass):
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
		return "string" // without --dates, texts that look like times keep the type of the last load
	case exact != "":
		return exact
	case classes.isSubsetOf(numberClasses):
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
	text := strings.TrimSpace(unquote(value))
	if ordered, err := in.Dates.yearFirst(text); err == nil && ordered != text {
		return timeClass
	}
	return jsonClass(value)
}

// jsonClass is classOf without the flag --dates.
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

// numberClass returns the class of a number. Unless fraction is set, the text must be an integer
// without separators of thousands.
func numberClass(text string, fraction bool) scalarClass {
	_, err := strconv.ParseInt(text, 10, 64)
	switch {
	case fraction:
		return fractionClass
	case len(strings.TrimPrefix(text, "-")) <= exactDigits:
		return wholeClass
	case err == nil:
		return longClass
	}
	return hugeClass
}
