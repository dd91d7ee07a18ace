package valuejson

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"time"

	"farm/internal/value/codec"
)

// This file finds the types of the columns of a table, during Rows.Survey. The columns form a tree,
// like the fields and elements of a type. Writer.declare merges the Go type of each value into that
// tree, and addNumber and addTime record what only the values show. Here a cell is one cell of the
// table, and a misfit is a number type that cannot hold some number of a column.

// ColumnKind is the type of a Column.
type ColumnKind uint8

// The kinds of columns.
const (
	UnknownColumn ColumnKind = iota // only nil interfaces were seen
	BoolColumn
	NumberColumn
	DurationColumn
	TimeColumn
	TextColumn
	BytesColumn
	ListColumn
	MapColumn
	StructColumn
	JSONColumn // any JSON
)

// Limits of a Column.
const (
	maxColumnDepth = 16      // deeper parts are JSON
	maxColumnParts = 1 << 16 // fields and elements at all depths
)

// Column is the common type of the values that share a place in a table. The places are the
// columns, and the fields and elements inside them.
type Column struct {
	Kind   ColumnKind
	Elem   *Column   // of a list or map
	Fields []*Column // of a struct, in the order of their first appearance
	Name   string    // of a field

	HasNanoseconds bool // a time is no whole number of microseconds
	HasRemoteTime  bool // a time lies outside the years 1677 to 2262, which 64 bits of nanoseconds cover

	rows     *Rows
	role     columnRole
	depth    int
	byName   map[string]*Column // the columns in Fields
	first    typeSource         // the type and the value that have set Kind, for error messages
	declared declaration        // the type that was added last, which the next value often repeats

	numberKind codec.Kind  // of the first number, or of the keys of a map
	isMixed    bool        // there are numbers of other kinds too
	hasFloat   bool        // one of these kinds is a float
	misfits    numberTypes // the types that cannot hold one of the numbers
}

// columnRole says what a Column is in its table. Values of different kinds are an error in every
// role but innerPart.
type columnRole uint8

const (
	innerPart columnRole = iota // inside a cell, where values of different kinds become JSON
	wholeCell
	wholeRow     // each field or key is a cell
	rowOrRowList // a list of rows, or else one row
)

// typeSource is a type in one of the values of a table.
type typeSource struct{ typ, origin string }

// declaration identifies a type. value counts the values that Rows.Survey has seen, and typ is the
// type's number in the unit of that value.
type declaration struct{ value, typ int }

// numberTypes is a set of the types that a column of mixed numbers can get.
type numberTypes uint8

const (
	asInt64 numberTypes = 1 << iota
	asUint64
	asFloat64
	allNumberTypes = asInt64 | asUint64 | asFloat64
)

// newChild returns a new column inside c.
func (c *Column) newChild(role columnRole) *Column {
	c.rows.parts++
	if c.rows.parts > maxColumnParts {
		panic(&codec.LimitError{What: "maxColumnParts", Limit: maxColumnParts, Got: c.rows.parts})
	}
	part := &Column{rows: c.rows, role: role, depth: c.depth + 1}
	if part.depth > maxColumnDepth {
		part.Kind = JSONColumn
	}
	return part
}

// element returns the column for the elements of a list or map.
func (c *Column) element() *Column {
	if c.Elem == nil {
		role := innerPart
		if c.role == rowOrRowList {
			role = wholeRow
		}
		c.Elem = c.newChild(role)
	}
	return c.Elem
}

// field returns the column for a field of a struct.
func (c *Column) field(name string) *Column {
	if f := c.byName[name]; f != nil {
		return f
	}
	role := innerPart
	if c.isRow() {
		role = wholeCell
	}
	f := c.newChild(role)
	if c.byName == nil {
		c.byName = map[string]*Column{}
	}
	f.Name = name
	c.byName[name] = f
	c.Fields = append(c.Fields, f)
	return f
}

func (c *Column) isRow() bool { return c.role == wholeRow || c.role == rowOrRowList }

// columnAt returns the column to which steps lead, or the JSONColumn that contains this place.
func (c *Column) columnAt(steps []exportStep) *Column {
	for i := range steps {
		switch s := &steps[i]; {
		case s.kind == codec.Invalid: // the target of a pointer stays in the same column
		case c.Kind == StructColumn:
			c = c.field(s.name)
		case c.Kind == ListColumn, c.Kind == MapColumn:
			c = c.element()
		default:
			return c
		}
	}
	return c
}

// Number returns the type that holds each number of a NumberColumn exactly, or the type of the keys
// of a MapColumn. The size is 0 for keys that are no integers.
func (c *Column) Number() (size int, isFloat, isUnsigned bool) {
	if c.isMixed {
		isFloat = c.hasFloat && c.misfits&asFloat64 == 0
		isUnsigned = !isFloat && c.misfits&asInt64 != 0
		return 64, isFloat, isUnsigned
	}
	kind := c.numberKind
	if !isRealKind(kind) {
		return 0, false, false
	}
	isFloat = kind >= codec.Float32
	isUnsigned = kind >= codec.Uint && kind <= codec.Uintptr
	return codec.BasicTypes[kind].Bits(), isFloat, isUnsigned
}

// isRealKind reports whether k is an integer or a float.
func isRealKind(k codec.Kind) bool { return k >= codec.Int && k <= codec.Float64 }

// mismatch handles values that no one type holds. Inside a cell, the column becomes JSON. Elsewhere
// mismatch panics with a *codec.MismatchError.
func (c *Column) mismatch(reason string) {
	if c.role == innerPart {
		c.Kind = JSONColumn
		return
	}
	if c.Name != "" {
		reason = fmt.Sprintf("in the column %q, %s", Shorten(c.Name), reason)
	}
	panic(&codec.MismatchError{Reason: reason})
}

// addNumber records a number by the types that cannot hold it.
func (c *Column) addNumber(misfits numberTypes) {
	c.misfits |= misfits
	if c.Kind == NumberColumn && c.isMixed && c.misfits == allNumberTypes {
		c.mismatch(fmt.Sprintf("no type holds all numbers exactly: they are %s in %s, and of another type elsewhere", c.first.typ, c.first.origin))
	}
}

// integerMisfits returns the types that cannot hold an integer.
func integerMisfits(magnitude uint64, isNegative bool) (misfits numberTypes) {
	const mantissaBits = 53
	switch {
	case isNegative:
		misfits = asUint64
	case magnitude > math.MaxInt64:
		misfits = asInt64
	}
	if bits.Len64(magnitude)-bits.TrailingZeros64(magnitude) > mantissaBits {
		misfits |= asFloat64
	}
	return misfits
}

// floatMisfits returns the types that cannot hold a float.
func floatMisfits(f float64) numberTypes {
	isInteger := f == math.Trunc(f) && !isNegativeZero(f)
	if !isInteger || f < -1<<63 || f >= 1<<64 {
		return asInt64 | asUint64
	}
	return integerMisfits(uint64(math.Abs(f)), f < 0)
}

func isNegativeZero(f float64) bool { return f == 0 && math.Signbit(f) }

func (c *Column) addTime(t time.Time) {
	c.HasNanoseconds = c.HasNanoseconds || t.Nanosecond()%1000 != 0
	c.HasRemoteTime = c.HasRemoteTime || !time.Unix(0, t.UnixNano()).Equal(t)
}

// declare adds a type to a column, so that nil and empty values have their types too. An interface
// adds nothing, because each value in it declares its own type. enclosing has the types around typ;
// a type that contains itself becomes JSON.
func (w *Writer) declare(column *Column, typ int, enclosing []int) {
	desc := &w.Descs[typ]
	current := declaration{value: column.rows.surveyed, typ: typ}
	if column.Kind == JSONColumn || desc.Kind == codec.Interface {
		return
	}
	if slices.Contains(enclosing, typ) || len(enclosing) > codec.MaxTypeDepth {
		column.Kind = JSONColumn
		return
	}
	if column.declared == current {
		return
	}
	column.declared = current
	enclosing = append(enclosing, typ)
	if desc.Kind == codec.Pointer {
		w.declare(column, desc.Elem, enclosing)
		return
	}
	w.setKind(column, w.columnKind(column, typ), typ)
	switch {
	case column.Kind == NumberColumn:
		column.declareNumber(desc.Kind)
	case column.Kind == JSONColumn: // it has no columns inside
	case desc.Pkg == matrixPackage && hasDisplay(desc):
		w.declareMatrix(column, typ)
	case column.Kind == ListColumn:
		w.declare(column.element(), desc.Elem, enclosing)
	case column.Kind == MapColumn:
		column.declareKey(w.Descs[desc.Key].Kind)
		w.declare(column.element(), desc.Elem, enclosing)
	case column.Kind == StructColumn && desc.Kind == codec.Struct:
		for _, f := range w.typeInfo(typ).fields {
			w.declare(column.field(w.columnName(typ, f.Name)), f.Type, enclosing)
		}
	}
}

// setKind records that a column has values of type typ, which need a column of the given kind.
func (w *Writer) setKind(c *Column, kind ColumnKind, typ int) {
	switch {
	case c.Kind == kind, c.Kind == JSONColumn: // the column already holds such values
	case c.Kind == UnknownColumn, kind == JSONColumn:
		c.Kind = kind
		c.first = typeSource{typ: codec.TypeText(w.Descs, typ), origin: c.rows.origin}
	default:
		c.mismatch(fmt.Sprintf("the type %s shares no column with the type %s in %s", codec.TypeText(w.Descs, typ), c.first.typ, c.first.origin))
	}
}

func (c *Column) declareNumber(k codec.Kind) {
	if c.numberKind == codec.Invalid {
		c.numberKind = k
	}
	c.isMixed = c.isMixed || c.numberKind != k
	c.hasFloat = c.hasFloat || k >= codec.Float32
}

// declareKey adds the kind of a map's keys. Keys that are no integers, and keys of different kinds,
// become texts, as in JSON.
func (c *Column) declareKey(k codec.Kind) {
	if k >= codec.Float32 || (c.numberKind != codec.Invalid && c.numberKind != k) {
		k = codec.String
	}
	c.numberKind = k
}

// declareMatrix declares the numbers in a matrix or vector of gonum.
func (w *Writer) declareMatrix(c *Column, typ int) {
	c = c.element()
	if matrixForms[w.Descs[typ].Name] != formVector {
		w.setKind(c, ListColumn, typ)
		c = c.element()
	}
	w.setKind(c, NumberColumn, typ)
	c.declareNumber(codec.Float64)
	// Rows.Survey does not visit the elements, so assume that they are no integers.
	c.addNumber(asInt64 | asUint64)
}

// columnKind returns the kind that the values of type typ need in a column. typ is neither a
// pointer nor an interface.
func (w *Writer) columnKind(c *Column, typ int) ColumnKind {
	switch desc := &w.Descs[typ]; {
	case desc.Pkg == "time" && desc.Name == "Duration":
		return DurationColumn
	case isRealKind(desc.Kind):
		return NumberColumn
	case desc.Kind == codec.Bool:
		return BoolColumn
	case w.writesTime(typ):
		return TimeColumn
	case w.typeInfo(typ).special: // it has JSON methods, or is JSON itself
		return JSONColumn
	case desc.Pkg == matrixPackage && hasDisplay(desc):
		// Only the value of a transposed matrix tells its dimensions, and a CDense has complex
		// numbers.
		if isTransposed := matrixForms[desc.Name] == 0; isTransposed || desc.Name == "CDense" {
			return JSONColumn
		}
		return ListColumn
	case desc.Kind <= codec.String, hasDisplay(desc):
		return TextColumn
	case desc.Kind == codec.Slice && w.Descs[desc.Elem].Kind == codec.Uint8 && c.role != rowOrRowList:
		return BytesColumn
	case desc.Kind == codec.Slice, desc.Kind == codec.Array:
		return ListColumn
	case desc.Kind == codec.Struct:
		return StructColumn
	case desc.Kind == codec.Map:
		if _, hasText := w.KeyReader(desc.Key); !hasText {
			return JSONColumn
		}
		if c.isRow() {
			return StructColumn
		}
		return MapColumn
	}
	return JSONColumn
}

// writesTime reports whether a type is time.Time, or has its JSON from an embedded one.
func (w *Writer) writesTime(typ int) bool {
	if !w.typeInfo(typ).special {
		return false
	}
	path, _, ok := w.FindMethod(typ, isAddressable, "MarshalJSON")
	if len(path) > 0 {
		typ = w.pointee(w.fieldAt(typ, path).Type)
	}
	return ok && isTime(&w.Descs[typ])
}

func isTime(desc *codec.TypeDesc) bool { return desc.Pkg == "time" && desc.Name == "Time" }
