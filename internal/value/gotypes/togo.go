package gotypes

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"go/token"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// ToGo sets the Go variable that v points to from the unit's root with the given index. It matches
// names, calls methods and keeps the parts that the unit does not have as json.Unmarshal does. It
// also sets all that JSON lacks: unexported fields, NaN, any bytes in strings, and maps with any
// keys. Pointers with the same target have the same target again, even in a cycle. Exported slices
// are copies, unless the copies would exceed maxCopiedBytes. ToGo never writes to memory that an
// unexported field of the variable refers to, except to an embedded struct with exported fields.
func ToGo(data []byte, index int, v any, opt valuejson.MarshalOptions) error {
	to := reflect.ValueOf(v)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		return &json.InvalidUnmarshalError{Type: reflect.TypeOf(v)}
	}
	err := new(goSetter).root(data, index, to.Elem(), opt)
	if errors.Is(err, errTooManyCopies) {
		err = (&goSetter{sharesSlices: true}).root(data, index, to.Elem(), opt)
	}
	// Only a cell can call the JSON method of a cell's type. If that JSON would lose data anyway,
	// and the variable has the same structure, copy the fields.
	_, needsMethod := errors.AsType[*codec.MethodError](err)
	if root := (codec.Root{Value: to.Elem()}); needsMethod && HasStructure(data, root) && CheckJSON(data, index) != nil {
		return Exact.Decode(codec.Codec{}, data, index, root)
	}
	return err
}

// errTooManyCopies ends the work of a goSetter whose copies exceed maxCopiedBytes.
var errTooManyCopies = errors.New("too many copies of shared slices")

// Elements lets a caller decode a slice into memory of its choice. It returns the length of a root,
// and a function that fills a slice of that length and the given type. The function is nil if the
// root is empty, or needs ToGo or Decode because its elements have references, methods or another
// structure.
func (m Mode) Elements(unit []byte, index int, slice reflect.Type, opt valuejson.MarshalOptions) (n int, fill func(reflect.Value) error) {
	_ = codec.Caught(func() { // ToGo and Decode report a corrupt unit
		p, elem := openRoot(unit, index, opt), new(goSetter).typeOf(slice.Elem())
		if p.kind() != codec.Slice || p.isNil() {
			return
		}
		first, length := p.span()
		isPlain := elem.whole && !p.hasSpecial() && !first.hasSpecial()
		if m == Exact {
			isPlain = checkReadForm(p, slice) == nil
		}
		if length > 0 && isPlain && first.copiesTo(elem.Plan) {
			n = length
			fill = func(to reflect.Value) error {
				start := to.Slice(0, length).Index(0)
				return codec.Caught(func() { decodeRun(first, length, elem.Plan, start) })
			}
		}
	})
	return n, fill
}

// goSetter fills Go values from the parts of a unit.
type goSetter struct {
	shared map[identity]reflect.Value // pointers, maps and slices that were made
	types  map[reflect.Type]goType
	filled map[visit]bool    // the existing pointers and maps whose targets have received a part
	open   map[identity]bool // slices that are being filled, and so can contain themselves
	depth  int

	private      bool // an unexported field leads to the value that is being set
	copied       int  // bytes of the slices that are further copies of a part
	sharesSlices bool // make no such copies
}

// goType has the properties of a type that goSetter fills.
type goType struct {
	*codec.Plan
	unmarshals bool // json.Unmarshal calls a method of the type
	whole      bool // neither methods nor tags decide about its content
}

func (g *goSetter) typeOf(rt reflect.Type) goType {
	return cached(&g.types, rt, func() goType {
		t := goType{Plan: codec.PlanOfReflect(rt), unmarshals: valuejson.ImplementsUnmarshaler(rt)}
		t.whole = !t.unmarshals && (t.Kind != codec.Array || g.typeOf(rt.Elem()).whole)
		for _, f := range t.Fields {
			t.whole = t.whole && g.typeOf(f.Plan.Type).whole && !omitsSometimes(f.Tag)
		}
		return t
	})
}

// omitsSometimes reports whether a field's tag has options, or excludes the field.
func omitsSometimes(tag string) bool {
	text := reflect.StructTag(tag).Get("json")
	return text == "-" || strings.Contains(text, ",")
}

func (g *goSetter) root(data []byte, index int, to reflect.Value, opt valuejson.MarshalOptions) (err error) {
	defer codec.RecoverError(&err)
	p := openRoot(data, index, opt)
	// A variable of another type than error gets the JSON of an error, which is usually its text.
	if p.desc().Name == "error" && to.Type() != codec.ErrorType {
		return json.Unmarshal(p.read().ErrorJSON(p.typ), to.Addr().Interface())
	}
	g.shared, g.filled = map[identity]reflect.Value{}, map[visit]bool{}
	g.open = map[identity]bool{}
	return g.set(p, to)
}

// step sets a value from a part inside the current one, and adds s to the path in an error.
func (g *goSetter) step(s pathStep, p part, to reflect.Value) error {
	if err := g.set(p, to); err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	return nil
}

// fieldStep is step for a field, which can be unexported.
func (g *goSetter) fieldStep(s pathStep, p part, f codec.Field, to reflect.Value) error {
	if isNeverStored(reflect.StructTag(f.Tag)) {
		return nil
	}
	defer func(before bool) { g.private = before }(g.private)
	g.private = g.private || hidesFromJSON(f)
	return g.step(s, p, to)
}

// hidesFromJSON reports whether json.Unmarshal sets nothing in a field of this process. It does set
// the exported fields of an embedded struct whose name is unexported, also behind a pointer.
func hidesFromJSON(f codec.Field) bool {
	promotes := f.Embedded && (f.Plan.Kind == codec.Struct || hasExportedField(f.Plan))
	return !token.IsExported(f.Name) && !promotes
}

// detach ends the sharing of memory between a private value and the rest of its process. A pointer
// to a struct gets a copy, which keeps the fields that the unit lacks.
func (g *goSetter) detach(t goType, to reflect.Value) {
	switch {
	case t.Kind == codec.Pointer && !to.IsNil() && t.Elem.Kind == codec.Struct && !codec.IsLibrary(t.Elem.Pkg):
		own := reflect.New(t.Elem.Type)
		copyWithoutLocks(t.Elem, own.Elem(), to.Elem())
		to.Set(own)
	case valuejson.AcceptsNull(t.Kind), t.Kind == codec.Opaque, t.unmarshals:
		to.SetZero()
	}
}

func copyWithoutLocks(t *codec.Plan, to, from reflect.Value) {
	switch {
	case t.Pkg == "sync":
	case t.Kind == codec.Struct:
		for _, f := range t.Fields {
			copyWithoutLocks(f.Plan, fieldIn(f, to), fieldIn(f, from))
		}
	default:
		to.Set(from)
	}
}

// setDependency sets an unexported field whose type is an interface with methods. Such a field
// usually holds a dependency of its process, such as a logger, and keeps it. Only an error of the
// standard library is restored from the unit.
func setDependency(p part, to reflect.Value) error {
	if to.Type() != codec.ErrorType {
		return nil
	}
	back := reflect.New(codec.ErrorType).Elem()
	err := Exact.decodeCaught(p, back)
	if _, isUnknown := errors.AsType[*codec.MismatchError](err); isUnknown {
		return nil
	}
	to.Set(back)
	return err
}

func (m Mode) decodeCaught(p part, to reflect.Value) (err error) {
	defer codec.RecoverError(&err)
	return m.decode(codec.Codec{}, p, codec.Root{Value: to}, nil)
}

// set sets the addressable value to from a part.
func (g *goSetter) set(p part, to reflect.Value) error {
	g.depth++
	defer func() { g.depth-- }()
	if g.depth > codec.MaxJSONDepth {
		panic(&codec.CycleError{})
	}
	t, x := g.typeOf(to.Type()), p.content()
	if g.private && t.Kind == codec.Interface && to.NumMethod() > 0 {
		return setDependency(p, to)
	}
	if g.private {
		g.detach(t, to)
	}
	// special means that a method writes the JSON of the part.
	special := x.IsSpecial(x.typ)
	switch {
	case x.kind() == codec.Opaque && x.copiesTo(t.Plan), x.kind() <= codec.String && t.whole && !special && x.copiesTo(t.Plan):
		decodeRun(x, 1, t.Plan, to)
		return nil
	case x.isNil(), valuejson.IsMarshaled(x.desc()) && t.Kind != codec.Interface:
		return setByText(x, to)
	case t.Kind == codec.Interface:
		return g.setInterface(p, to)
	case t.Kind == codec.Pointer && x.plan().ID == t.ID && (x.resolved().isStdState() || !x.hasPointee()):
		return Exact.decode(codec.Codec{}, x, codec.Root{Value: to}, nil)
	case t.Kind == codec.Pointer:
		return g.setPointer(x, t.Plan, to)
	case x.hasPointee():
		return g.set(x.pointee(), to)
	// A struct whose JSON comes from an embedded standard type, such as a time, is set field by
	// field.
	case special && x.inheritsStdMethod() && t.Kind == codec.Struct && x.match(t.Plan).direct:
	case special, t.unmarshals && !storesGoForm(x, t.Plan):
		return setByText(x, to)
	}
	return g.setContent(x, t.Plan, to)
}

// inheritsStdMethod reports whether a struct has the JSON of an embedded type of the standard
// library, such as a time.
func (p part) inheritsStdMethod() bool {
	path, own, ok := p.FindMethod(p.typ, true, "MarshalJSON")
	return ok && !own && len(path) > 0
}

// decodeRun decodes n consecutive values, for which copiesTo is true, into the memory that begins
// with first.
func decodeRun(p part, n int, pl *codec.Plan, first reflect.Value) {
	p.read().DecodeFlat(pl, first.Addr().UnsafePointer(), n, sentLimits)
}

// setByText lets encoding/json set a value. It calls methods, reads the texts of times and bytes,
// and describes a mismatch.
func setByText(p part, to reflect.Value) error {
	j, target := p.jsonFor(to.Type()), to.Addr().Interface()
	if f, ok := target.(*big.Float); ok && f.Prec() == 0 {
		f.SetPrec(precisionFor(j))
	}
	return plainjson.Unmarshal(j, target)
}

// precisionFor returns a precision with which a big.Float keeps all digits of a JSON text, or 0 if
// its default does.
func precisionFor(j []byte) uint {
	// The default precision of 64 bits never prints more than 21 digits.
	const defaultDigits, bitsPerDigit = 21, 4
	mantissa, _, _ := strings.Cut(string(j), "e")
	digits := len(strings.Trim(strings.Replace(mantissa, ".", "", 1), `"-0`))
	if digits <= defaultDigits {
		return 0
	}
	return uint(digits * bitsPerDigit)
}

// setContent sets a value from a part. Neither of the two is a pointer or an interface.
func (g *goSetter) setContent(p part, t *codec.Plan, to reflect.Value) error {
	switch {
	case p.kind() <= codec.String && p.copiesTo(t):
		decodeRun(p, 1, t, to)
		return nil
	case isReal(p.kind()) && setNumber(p, t.Kind, to):
		return nil
	case to.CanComplex():
		return Exact.decode(codec.Codec{}, p, codec.Root{Value: to}, nil)
	case p.isList() && (t.Kind == codec.Slice || t.Kind == codec.Array):
		return g.setList(p, t, to)
	case p.hasNames() && t.Kind == codec.Struct:
		return g.setStruct(p, t, to)
	case (p.kind() == codec.Map || p.kind() == codec.Struct) && t.Kind == codec.Map:
		return g.setMap(p, t, to)
	}
	return setByText(p, to)
}

// setNumber sets a value from a real number, and reports whether it fits.
func setNumber(p part, k codec.Kind, to reflect.Value) bool {
	if isFloatKind(k) {
		f, _ := p.asFloat()
		fits := !to.OverflowFloat(f)
		if fits {
			to.SetFloat(f)
		}
		return fits
	}
	bits, fits := p.asInteger(k)
	switch {
	case !fits || !isIntegerKind(k):
		return false
	case to.CanInt():
		to.SetInt(int64(bits))
	default:
		to.SetUint(bits)
	}
	return true
}

// reuse sets a reference to the Go value that the same part has become before. It reports false if
// there is none.
func (g *goSetter) reuse(id identity, to reflect.Value) bool {
	was, known := g.shared[id]
	if known {
		to.Set(was)
	}
	return known
}

func (g *goSetter) setPointer(p part, t *codec.Plan, to reflect.Value) error {
	id := p.identityAs(t)
	if p.hasPointee() {
		p = p.pointee()
		id = identity{part: p, to: t}
	}
	if g.reuse(id, to) {
		return nil
	}
	if to.IsNil() || g.isFilled(to) {
		to.Set(reflect.New(t.Elem.Type))
	}
	g.shared[id] = to.Elem().Addr()
	return g.set(p, to.Elem())
}

// isFilled reports whether the target of an existing pointer or map has received another part
// already. That happens if an earlier call has made two references equal.
func (g *goSetter) isFilled(reference reflect.Value) bool {
	at := visit{reference.Pointer(), reference.Type()}
	filled := g.filled[at]
	g.filled[at] = true
	return filled
}

// setInterface gives an empty interface the type that json.Unmarshal would choose, if that type
// holds the value.
func (g *goSetter) setInterface(p part, to reflect.Value) error {
	// As in json.Unmarshal, an interface that holds a pointer keeps it, and its target is set.
	if old := to.Elem(); old.Kind() == reflect.Pointer && !old.IsNil() && to.Type() != codec.ErrorType {
		return g.set(p, old.Elem())
	}
	if to.NumMethod() > 0 {
		return Exact.decode(codec.Codec{}, p, codec.Root{Value: to}, nil)
	}
	p = p.resolved()
	t := p.looseType()
	switch {
	case t == nil:
		to.SetZero()
		return nil
	case t == valuejson.NumberPlan && isIntegerKind(p.kind()):
		t = codec.PlanOfReflect(codec.BasicTypes[p.kind()])
	case t != valuejson.NumberPlan && (t.Type == nil || t.Kind == codec.Opaque || p.IsSpecial(p.typ)):
		return setByText(p, to)
	}
	v := reflect.New(t.Type).Elem()
	if err := g.set(p, v); err != nil {
		return err
	}
	to.Set(v)
	return nil
}

func (g *goSetter) setList(p part, t *codec.Plan, to reflect.Value) error {
	first, n := p.span()
	if t.Kind == codec.Slice {
		id := identity{first, n, t}
		keepsSharing := g.private || g.sharesSlices || g.open[id]
		if keepsSharing && g.reuse(id, to) {
			return nil
		}
		if g.shared[id].IsValid() { // this is a further copy of the part
			g.copied += n * int(t.Elem.Size)
		}
		if g.copied > maxCopiedBytes {
			return errTooManyCopies
		}
		g.shared[id], g.open[id] = reflect.MakeSlice(t.Type, n, n), true
		defer delete(g.open, id)
		to.Set(g.shared[id])
	}
	for i := n; i < to.Len(); i++ {
		to.Index(i).SetZero()
	}
	n = min(n, to.Len())
	if n > 0 && g.typeOf(t.Elem.Type).whole && first.copiesTo(t.Elem) && !first.hasSpecial() {
		decodeRun(first, n, t.Elem, to.Index(0))
		return nil
	}
	for i, x := range first.run(n) {
		if err := g.step(pathStep{index: i}, x, to.Index(i)); err != nil {
			return err
		}
	}
	return nil
}

// hasSpecial reports whether a method writes the JSON of a part without references, or of something
// in it.
func (p part) hasSpecial() bool {
	if p.IsSpecial(p.typ) || (p.kind() == codec.Array && p.part(p.desc().Elem, 0).hasSpecial()) {
		return true
	}
	return slices.ContainsFunc(p.desc().Fields, func(f codec.FieldDesc) bool { return p.part(f.Type, 0).hasSpecial() })
}

func (g *goSetter) setStruct(p part, t *codec.Plan, to reflect.Value) error {
	// The presence bits of this protobuf message have moved, and only the converter translates
	// them.
	if t.IsMessage && p.plan().FieldIndex(codec.PresenceField) >= 0 && !codec.NamesKeepMeaning(p.plan(), t) {
		return Exact.decode(codec.Codec{}, p, codec.Root{Value: to}, nil)
	}
	if isOwnTime(t) {
		to.SetZero() // a map lacks the zone UTC
	}
	match := p.match(t)
	if match.direct && match.sameTags {
		return g.setFields(p, t, to)
	}
	for _, x := range p.named() {
		m := findMember(match.members, x)
		if m == nil {
			continue
		}
		// Follow the path through the embedded structs, and allocate those behind nil pointers.
		f, place := codec.Field{Plan: t}, to
		for _, i := range m.Path {
			inner := f.Plan
			if inner.Kind == codec.Pointer {
				if g.private || hidesFromJSON(f) {
					g.detach(g.typeOf(inner.Type), place)
				}
				if place.IsNil() {
					place.Set(reflect.New(inner.Elem.Type))
				}
				inner, place = inner.Elem, place.Elem()
			}
			f, place = inner.Fields[i], fieldIn(inner.Fields[i], place)
		}
		if err := g.fieldStep(pathStep{name: x.name}, x.value.receivedBy(m), f, place); err != nil {
			return err
		}
	}
	return nil
}

// setFields is setStruct for a struct whose fields the Go type has too.
func (g *goSetter) setFields(p part, t *codec.Plan, to reflect.Value) error {
	targets := p.match(t).targets
	for i, x := range p.structFields() {
		f := t.Fields[targets[i]]
		isData := f.Plan.Pkg != "sync" && f.Plan.Kind != codec.Function && f.Plan.Kind != codec.Chan && f.Name != "_"
		if !isData || (omitsSometimes(f.Tag) && isOmitted(f.Tag, x)) {
			continue
		}
		if err := g.fieldStep(pathStep{name: f.Name}, x, f, fieldIn(f, to)); err != nil {
			return err
		}
	}
	return nil
}

// isOmitted reports whether a tag keeps a zero value from replacing the content of a field.
func isOmitted(tag string, p part) bool {
	text := reflect.StructTag(tag).Get("json")
	return (text == "-" || strings.Contains(text, ",omit")) && p.isZero()
}

// fieldIn returns the field of an addressable struct. It can be set even if it is unexported.
func fieldIn(f codec.Field, v reflect.Value) reflect.Value {
	return reflect.NewAt(f.Plan.Type, unsafe.Add(v.Addr().UnsafePointer(), f.Offset)).Elem()
}

func (g *goSetter) setMap(p part, t *codec.Plan, to reflect.Value) error {
	if g.reuse(p.identityAs(t), to) {
		return nil
	}
	if to.IsNil() || g.isFilled(to) {
		to.Set(reflect.MakeMap(t.Type))
	}
	g.shared[p.identityAs(t)] = reflect.ValueOf(to.Interface())
	put := func(s pathStep, key reflect.Value, x part) error {
		v := reflect.New(t.Elem.Type).Elem()
		if !key.Comparable() {
			return fmt.Errorf("%s: the key does not fit %v", s, t.Key.Type)
		}
		err := g.step(s, x, v)
		to.SetMapIndex(key, v)
		return err
	}
	key := reflect.New(t.Key.Type).Elem()
	if p.kind() == codec.Map && (!p.hasNames() || t.Key.Kind == codec.Interface || p.part(p.desc().Key, 0).copiesTo(t.Key)) {
		for k, x := range p.entries() {
			key.SetZero()
			if err := errors.Join(g.setKey(k, key), put(pathStep{key: k}, key, x)); err != nil {
				return err
			}
		}
		return nil
	}
	for _, x := range p.named() {
		if x.hidden { // a map shows a struct as its JSON does
			continue
		}
		key.SetZero()
		if err := setKeyByText(x.name, key); err != nil {
			return fmt.Errorf("the key %q: %w", valuejson.Shorten(x.name), err)
		}
		if err := put(pathStep{name: x.name}, key, x.value); err != nil {
			return err
		}
	}
	return nil
}

// setKey sets the key of a map. A key in an interface keeps its type, so that different keys stay
// different.
func (g *goSetter) setKey(p part, key reflect.Value) error {
	if key.Kind() == reflect.Interface {
		return Exact.decode(codec.Codec{}, p, codec.Root{Value: key}, nil)
	}
	return g.set(p, key)
}

func setKeyByText(text string, key reflect.Value) error {
	to := key.Addr().Interface()
	if u, ok := to.(encoding.TextUnmarshaler); ok {
		return u.UnmarshalText([]byte(text))
	}
	if key.Kind() == reflect.String {
		key.SetString(text)
		return nil
	}
	j := []byte(text)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil { // also "007"
		j = strconv.AppendInt(nil, n, 10)
	} else if !json.Valid(j) {
		j = plainjson.AppendText(nil, text)
	}
	return valuejson.DecodeJSON(nil, key, j)
}
