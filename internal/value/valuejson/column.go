package valuejson

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"time"

	"farm/internal/value/codec"
)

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

	number   codec.Kind  // of the first number, or of the keys of a map
	isMixed  bool        // there are numbers of other kinds too
	hasFloat bool        // one of these kinds is a float
	misfits  numberTypes // the types that cannot hold one of the numbers
}

// columnRole says what a Column is in its table. Values of different kinds are an error in every
// role but innerPart.
type columnRole uint8

const (
	innerPart columnRole = iota // inside a cell, where values of different kinds become JSON
	wholeCell
	wholeRow  // each field or key is a cell
	listOfRow // a list of rows, or else one row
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

// part returns a new column inside c.
func (c *Column) part(role columnRole) *Column {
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
	switch {
	case c.Elem != nil: // it exists already
	case c.role == listOfRow:
		c.Elem = c.part(wholeRow)
	default:
		c.Elem = c.part(innerPart)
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
	f := c.part(role)
	if c.byName == nil {
		c.byName = map[string]*Column{}
	}
	f.Name, c.byName[name], c.Fields = name, f, append(c.Fields, f)
	return f
}

func (c *Column) isRow() bool { return c.role == wholeRow || c.role == listOfRow }

// follow returns the column to which steps lead, or the JSONColumn that contains this place.
func (c *Column) follow(steps []exportStep) *Column {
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
	switch k := c.number; {
	case c.isMixed && c.hasFloat && c.misfits&asFloat64 == 0:
		return 64, true, false
	case c.isMixed:
		return 64, false, c.misfits&asInt64 != 0 // an int64, or else a uint64
	case !isRealKind(k):
		return 0, false, false
	default:
		return codec.BasicTypes[k].Bits(), k >= codec.Float32, k >= codec.Uint && k <= codec.Uintptr
	}
}

func isRealKind(k codec.Kind) bool { return k >= codec.Int && k <= codec.Float64 }

// refuse handles values that no one type holds. Inside a cell, the column becomes JSON. Elsewhere
// refuse panics with a *codec.MismatchError.
func (c *Column) refuse(reason string) {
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
		c.refuse(fmt.Sprintf("no type holds all numbers exactly: they are %s in %s, and of another type elsewhere", c.first.typ, c.first.origin))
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

// declare adds type t to a column, so that nil and empty values have their types too. An interface
// adds nothing, because each value in it declares its own type. The list open has the types that
// enclose t; a type that contains itself becomes JSON.
func (w *Writer) declare(c *Column, t int, open []int) {
	d, this := &w.Descs[t], declaration{c.rows.surveyed, t}
	if c.Kind == JSONColumn || d.Kind == codec.Interface {
		return
	}
	if slices.Contains(open, t) || len(open) > codec.MaxTypeDepth {
		c.Kind = JSONColumn
		return
	}
	if c.declared == this {
		return
	}
	c.declared, open = this, append(open, t)
	if d.Kind == codec.Pointer {
		w.declare(c, d.Elem, open)
		return
	}
	w.setKind(c, w.columnKind(c, t), t)
	switch {
	case c.Kind == NumberColumn:
		c.declareNumber(d.Kind)
	case c.Kind == JSONColumn:
	case d.Pkg == matrixPackage && hasDisplay(d):
		w.declareMatrix(c, t)
	case c.Kind == ListColumn:
		w.declare(c.element(), d.Elem, open)
	case c.Kind == MapColumn:
		c.declareKey(w.Descs[d.Key].Kind)
		w.declare(c.element(), d.Elem, open)
	case c.Kind == StructColumn && d.Kind == codec.Struct:
		for _, f := range w.typeInfo(t).fields {
			w.declare(c.field(w.columnName(t, f.Name)), f.Type, open)
		}
	}
}

// setKind records that a column has values of type t, which need a column of the given kind.
func (w *Writer) setKind(c *Column, kind ColumnKind, t int) {
	switch {
	case c.Kind == kind, c.Kind == JSONColumn: // the column already holds such values
	case c.Kind == UnknownColumn, kind == JSONColumn:
		c.Kind, c.first = kind, typeSource{codec.TypeText(w.Descs, t), c.rows.origin}
	default:
		c.refuse(fmt.Sprintf("the type %s shares no column with the type %s in %s", codec.TypeText(w.Descs, t), c.first.typ, c.first.origin))
	}
}

func (c *Column) declareNumber(k codec.Kind) {
	if c.number == codec.Invalid {
		c.number = k
	}
	c.isMixed = c.isMixed || c.number != k
	c.hasFloat = c.hasFloat || k >= codec.Float32
}

// declareKey adds the kind of a map's keys. Keys that are no integers, and keys of different kinds,
// become texts, as in JSON.
func (c *Column) declareKey(k codec.Kind) {
	if k >= codec.Float32 || (c.number != codec.Invalid && c.number != k) {
		k = codec.String
	}
	c.number = k
}

// declareMatrix declares the numbers in a matrix or vector of gonum.
func (w *Writer) declareMatrix(c *Column, t int) {
	c = c.element()
	if matrixForms[w.Descs[t].Name] != formVector {
		w.setKind(c, ListColumn, t)
		c = c.element()
	}
	w.setKind(c, NumberColumn, t)
	c.declareNumber(codec.Float64)
	// Rows.Survey does not visit the elements, so assume that they are no integers.
	c.addNumber(asInt64 | asUint64)
}

// columnKind returns the kind that the values of type t need in a column. t is neither a pointer
// nor an interface.
func (w *Writer) columnKind(c *Column, t int) ColumnKind {
	switch d := &w.Descs[t]; {
	case d.Pkg == "time" && d.Name == "Duration":
		return DurationColumn
	case isRealKind(d.Kind):
		return NumberColumn
	case d.Kind == codec.Bool:
		return BoolColumn
	case w.writesTime(t):
		return TimeColumn
	case w.typeInfo(t).special: // it has JSON methods, or is JSON itself
		return JSONColumn
	case d.Pkg == matrixPackage && hasDisplay(d):
		if matrixForms[d.Name] == 0 || d.Name == "CDense" { // only the value tells its dimensions, or it has no real numbers
			return JSONColumn
		}
		return ListColumn
	case d.Kind <= codec.String, hasDisplay(d):
		return TextColumn
	case d.Kind == codec.Slice && w.Descs[d.Elem].Kind == codec.Uint8 && c.role != listOfRow:
		return BytesColumn
	case d.Kind == codec.Slice, d.Kind == codec.Array:
		return ListColumn
	case d.Kind == codec.Struct:
		return StructColumn
	case d.Kind == codec.Map:
		if _, hasText := w.KeyReader(d.Key); !hasText {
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
func (w *Writer) writesTime(t int) bool {
	if !w.typeInfo(t).special {
		return false
	}
	path, _, ok := w.FindMethod(t, true, "MarshalJSON")
	if len(path) > 0 {
		t = w.pointee(w.fieldAt(t, path).Type)
	}
	return ok && isTime(&w.Descs[t])
}

func isTime(d *codec.TypeDesc) bool { return d.Pkg == "time" && d.Name == "Time" }
