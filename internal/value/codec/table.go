package codec

import (
	"encoding/binary"
	"fmt"
	"path"
	"strconv"
	"strings"
)

// This file has the types of a unit in their encoded form, whose format doc.go describes. A
// TypeTable numbers plans and writes their descriptions. A Reader reads these as TypeDescs and
// checks them, and a typeWriter prints them as Go source.

// formatVersion is the first byte of every encoded unit.
const formatVersion = 1

// Limits of type descriptions in encoded bytes.
const (
	// MaxTypes limits the number of types of one unit.
	MaxTypes = 3 * maxPlanTypes
	// MaxTypeDepth limits how deeply types contain each other in place, in levels.
	MaxTypeDepth = 1000
	// maxTypeID limits the text of a type that is read from bytes, in bytes.
	maxTypeID = 16 << 10
	// maxShownID limits the text of a type in error messages, in bytes.
	maxShownID = 80
)

const namedFlag = 0x80 // set in the kind byte of a named type, after which package path and name follow

// TypeTable is a list of numbered types with its encoding. Types are numbered in the order of
// their first mention, depth first.
type TypeTable struct {
	Base  *TypeTable     // table with the types before these, or nil
	First int            // number of the first type of this table
	index map[string]int // the numbers by tableKey
	Plans []*Plan        // Plans[i] has the number First+i
	Data  []byte         // the descriptions of Plans
	// Header is the static header of a unit whose single root has the first type. Only
	// Plan.SingleTable sets it.
	Header []byte
}

// NewTable returns an empty table that continues the numbering of the given table, which can be
// nil.
func NewTable(base *TypeTable) *TypeTable {
	t := &TypeTable{Base: base, index: map[string]int{}}
	if base != nil {
		t.First = base.First + len(base.Plans)
	}
	return t
}

// tableKey returns the key of a type in TypeTable.index. A refused type is described differently
// from a type with the same id that is not refused.
func (pl *Plan) tableKey() string {
	if pl.Kind == Refused {
		return "!" + pl.ID
	}
	return pl.ID
}

// Lookup returns the number of a type.
func (t *TypeTable) Lookup(pl *Plan) (int, bool) {
	k := pl.tableKey()
	for ; t != nil; t = t.Base {
		if i, ok := t.index[k]; ok {
			return i, true
		}
	}
	return 0, false
}

// Add adds a type and the types that it mentions. It returns the number of the type.
func (t *TypeTable) Add(pl *Plan) int {
	if i, ok := t.Lookup(pl); ok {
		return i
	}
	from := len(t.Plans)
	t.number(pl)
	for _, p := range t.Plans[from:] {
		t.Data = t.appendType(t.Data, p)
	}
	return t.First + from
}

// number numbers a type and the types that it mentions, without encoding them.
func (t *TypeTable) number(pl *Plan) {
	if _, ok := t.Lookup(pl); ok {
		return
	}
	t.index[pl.tableKey()] = t.First + len(t.Plans)
	t.Plans = append(t.Plans, pl)
	for _, f := range pl.Fields {
		t.number(f.Plan)
	}
	if pl.Key != nil {
		t.number(pl.Key)
	}
	if pl.Elem != nil {
		t.number(pl.Elem)
	}
}

// appendType appends the description of a type whose components have their numbers.
func (t *TypeTable) appendType(b []byte, pl *Plan) []byte {
	appendNumber := func(b []byte, p *Plan) []byte {
		i, _ := t.Lookup(p)
		return binary.AppendUvarint(b, uint64(i))
	}
	if pl.Name == "" {
		b = append(b, byte(pl.Kind))
	} else {
		b = append(b, byte(pl.Kind)|namedFlag)
		b = AppendString(b, pl.Pkg)
		b = AppendString(b, pl.Name)
	}
	switch pl.Kind {
	case Array:
		b = binary.AppendUvarint(b, uint64(pl.Len))
		b = appendNumber(b, pl.Elem)
	case Slice, Pointer:
		b = appendNumber(b, pl.Elem)
	case Map:
		b = appendNumber(b, pl.Key)
		b = appendNumber(b, pl.Elem)
	case Struct:
		b = binary.AppendUvarint(b, uint64(len(pl.Fields)))
		for _, f := range pl.Fields {
			b = AppendString(b, f.Name)
			b = AppendString(b, f.Tag)
			b = AppendBool(b, f.Embedded)
			b = appendNumber(b, f.Plan)
		}
	case Interface, Function, Chan, Refused:
		b = AppendString(b, pl.ID)
	}
	return b
}

// AppendBool appends the encoding of a bool.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// SingleTable returns the type table of a unit with one root of this type.
func (pl *Plan) SingleTable() *TypeTable {
	pl.tableOnce.Do(func() {
		pl.table = NewTable(nil)
		pl.table.Add(pl)
		pl.table.Header = encodeHeader(pl.table, []*Plan{pl})
	})
	return pl.table
}

// TableOf returns the table of the roots' types and the header of the unit.
func TableOf(roots []*Plan) (t *TypeTable, header []byte) {
	if len(roots) == 1 {
		t = roots[0].SingleTable()
		return t, t.Header
	}
	t = NewTable(nil)
	for _, pl := range roots {
		t.Add(pl)
	}
	return t, encodeHeader(t, roots)
}

// encodeHeader returns the static header of a unit: the format version, the table, and the type
// numbers of the roots.
func encodeHeader(t *TypeTable, roots []*Plan) []byte {
	b := []byte{formatVersion}
	b = binary.AppendUvarint(b, uint64(len(roots)))
	b = binary.AppendUvarint(b, uint64(len(t.Plans)))
	b = append(b, t.Data...)
	for _, pl := range roots {
		i, _ := t.Lookup(pl)
		b = binary.AppendUvarint(b, uint64(i))
	}
	return b
}

// visitState is the progress of a recursive visit. It reveals types that contain themselves.
type visitState uint8

const (
	notVisited visitState = iota
	visiting
	visited
)

// TypeDesc is the description of a type in encoded bytes.
type TypeDesc struct {
	Kind    Kind
	Pkg     string
	Name    string
	Text    string // the id of an interface, function, channel or refused type
	Len     int
	Key     int // type number, like Elem
	Elem    int
	Fields  []FieldDesc
	MinSize int  // least size of an encoded value, in bytes
	Fixed   bool // every encoded value has MinSize bytes
	state   visitState

	IsHeld bool // an interface holds a value of this type. Only UnitReader sets it
}

// FieldDesc is the description of a struct's field in encoded bytes.
type FieldDesc struct {
	Name     string
	Tag      string
	Embedded bool
	Type     int // its number
}

// ReadTypes appends n type descriptions to descs.
func (r *Reader) ReadTypes(descs []TypeDesc, n int) []TypeDesc {
	if n > r.Remaining() || len(descs)+n > MaxTypes {
		r.Fail("too many types")
	}
	for range n {
		descs = append(descs, r.readType())
	}
	return descs
}

func (r *Reader) readType() TypeDesc {
	b := r.Byte()
	desc := TypeDesc{Kind: Kind(b &^ namedFlag)}
	if desc.Kind == Invalid || desc.Kind >= kindEnd {
		r.Fail("unknown kind of type")
	}
	if b&namedFlag != 0 {
		desc.Pkg, desc.Name = r.Text(), r.Text()
		if desc.Name == "" {
			r.Fail("a named type without name")
		}
	}
	switch desc.Kind {
	case Array:
		desc.Len = r.Int()
		desc.Elem = r.Int()
	case Slice, Pointer:
		desc.Elem = r.Int()
	case Map:
		desc.Key, desc.Elem = r.Int(), r.Int()
	case Struct:
		n := r.Count(4) // a field has at least four bytes
		for range n {
			desc.Fields = append(desc.Fields, FieldDesc{Name: r.Text(), Tag: r.Text(), Embedded: r.Bool(), Type: r.Int()})
		}
	case Interface, Function, Chan, Refused:
		desc.Text = r.Text()
		if desc.Text == "" {
			r.Fail("a type without text")
		}
	case Opaque:
		if desc.Name == "" {
			r.Fail("an opaque type without name")
		}
	}
	return desc
}

// checkTypes checks that all mentioned types exist and that no type contains itself in place. It
// computes the least size of encoded values, which is limit+1 for all types that need more than
// limit bytes.
func (r *Reader) checkTypes(descs []TypeDesc, limit int) {
	checkNumber := func(i int) {
		if i >= len(descs) {
			r.Fail("type number out of range")
		}
	}
	for i := range descs {
		desc := &descs[i]
		checkNumber(desc.Key)
		checkNumber(desc.Elem)
		for _, f := range desc.Fields {
			checkNumber(f.Type)
		}
	}
	for i := range descs {
		r.leastSize(descs, i, 0, limit)
	}
}

// leastSize sets MinSize and Fixed in the description of type i, and returns MinSize.
func (r *Reader) leastSize(descs []TypeDesc, i, depth, limit int) int {
	desc := &descs[i]
	if desc.state == visited {
		return desc.MinSize
	}
	if desc.state == visiting || depth > MaxTypeDepth {
		r.Fail("a type that holds itself")
	}
	desc.state = visiting
	switch desc.Kind {
	case Array:
		elemSize := r.leastSize(descs, desc.Elem, depth+1, limit)
		if elemSize > 0 && desc.Len > limit/elemSize {
			desc.MinSize = limit + 1
			break
		}
		desc.MinSize, desc.Fixed = desc.Len*elemSize, descs[desc.Elem].Fixed
	case Struct:
		desc.Fixed = true
		for _, f := range desc.Fields {
			desc.MinSize = min(desc.MinSize+r.leastSize(descs, f.Type, depth+1, limit), limit+1)
			desc.Fixed = desc.Fixed && descs[f.Type].Fixed
		}
	case Float32:
		desc.MinSize, desc.Fixed = 4, true
	case Float64, Complex64:
		desc.MinSize, desc.Fixed = 8, true
	case Complex128:
		desc.MinSize, desc.Fixed = 16, true
	case Bool, Int8, Uint8:
		desc.MinSize, desc.Fixed = 1, true
	default:
		desc.MinSize = 1
	}
	desc.state = visited
	return desc.MinSize
}

// TypeString returns the type of root index as Go source, with package names in place of import
// paths. The error is a *CorruptError.
func TypeString(data []byte, index int) (s string, err error) {
	defer RecoverError(&err)
	r := Reader{Data: data}
	descs, roots := r.ReadHeader()
	if index < 0 || index >= len(roots) {
		return "", fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	return TypeText(descs, roots[index]), nil
}

// TypeText returns a type as Go source, with package names in place of import paths.
func TypeText(descs []TypeDesc, i int) string {
	w := typeWriter{descs: descs}
	w.write(i)
	return w.b.String()
}

// typeWriter writes types as Go source. It writes "..." in place of text after maxTypeID bytes.
type typeWriter struct {
	known []*Plan // the types whose numbers precede the numbers of descs
	descs []TypeDesc
	b     strings.Builder
}

// write writes the type with the number i.
func (w *typeWriter) write(i int) {
	if i < len(w.known) {
		w.b.WriteString(ShortID(w.known[i]))
		return
	}
	desc := &w.descs[i-len(w.known)]
	switch {
	case w.b.Len() > maxTypeID:
		w.b.WriteString("...")
	case desc.Name != "" && desc.Pkg != "":
		w.b.WriteString(path.Base(desc.Pkg) + "." + desc.Name)
	case desc.Name != "":
		w.b.WriteString(desc.Name)
	default:
		w.unnamed(desc)
	}
}

// unnamed writes a type without its name, as its underlying type.
func (w *typeWriter) unnamed(desc *TypeDesc) {
	switch desc.Kind {
	case Array:
		w.b.WriteString("[" + strconv.Itoa(desc.Len) + "]")
		w.write(desc.Elem)
	case Slice:
		w.b.WriteString("[]")
		w.write(desc.Elem)
	case Pointer:
		w.b.WriteString("*")
		w.write(desc.Elem)
	case Map:
		w.b.WriteString("map[")
		w.write(desc.Key)
		w.b.WriteString("]")
		w.write(desc.Elem)
	case Struct:
		w.structType(desc)
	case Interface, Function, Chan, Refused:
		w.b.WriteString(desc.Text)
	default:
		w.b.WriteString(KindNames[desc.Kind])
	}
}

func (w *typeWriter) structType(desc *TypeDesc) {
	w.b.WriteString("struct{")
	for i, f := range desc.Fields {
		if i > 0 {
			w.b.WriteString("; ")
		}
		if w.b.Len() > maxTypeID {
			w.b.WriteString("...")
			break
		}
		if !f.Embedded {
			w.b.WriteString(f.Name + " ")
		}
		w.write(f.Type)
		if f.Tag != "" {
			w.b.WriteString(" " + strconv.Quote(f.Tag))
		}
	}
	w.b.WriteString("}")
}

// ShortID returns the id of a type for messages: cut to maxShownID bytes, and without all that
// precedes the last slash.
func ShortID(pl *Plan) string {
	id := pl.ID
	if len(id) > maxShownID {
		id = id[:maxShownID] + "..."
	}
	return id[strings.LastIndex(id, "/")+1:]
}
