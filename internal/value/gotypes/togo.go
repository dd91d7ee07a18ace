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

// This file fills a Go variable from a unit by the rules of json.Unmarshal. A goSetter walks the
// unit and the variable together: goSetter.set chooses the rule for each value, and the functions
// after it handle one kind each. A value that needs a JSON method goes through real JSON in
// setViaJSON.

// ToGo sets the Go variable that v points to from the unit's root with the given index. Like
// json.Unmarshal, it matches names, calls methods, and keeps the parts that the unit does not have.
// It also sets all that JSON lacks: unexported fields, NaN, any bytes in strings, and maps with any
// keys. Pointers with the same target have the same target again, even in a cycle. Exported slices
// are copies, unless the copies would exceed maxCopiedBytes. ToGo never writes to memory that an
// unexported field of the variable refers to, except to an embedded struct with exported fields.
func ToGo(data []byte, index int, v any, opt valuejson.MarshalOptions) error {
	to := reflect.ValueOf(v)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		return &json.InvalidUnmarshalError{Type: reflect.TypeOf(v)}
	}
	err := new(goSetter).setRoot(data, index, to.Elem(), opt)
	if errors.Is(err, errTooManyCopies) {
		err = (&goSetter{sharesSlices: true}).setRoot(data, index, to.Elem(), opt)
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
		p := openRoot(unit, index, opt)
		elem := new(goSetter).typeOf(slice.Elem())
		if p.kind() != codec.Slice || p.isNil() {
			return
		}
		first, length := p.span()
		isPlain := elem.isPlain && !p.hasSpecialJSON() && !first.hasSpecialJSON()
		if m == Exact { // it ignores methods and tags
			isPlain = checkReadForm(p, slice) == nil
		}
		if length > 0 && isPlain && first.copiesBytewiseTo(elem.Plan) {
			n = length
			fill = func(to reflect.Value) error {
				start := to.Slice(0, length).Index(0)
				return codec.Caught(func() { decodeConsecutive(first, length, elem.Plan, start) })
			}
		}
	})
	return n, fill
}

// goSetter fills Go values from the parts of a unit.
type goSetter struct {
	created map[identity]reflect.Value // pointers, maps and slices that were made
	types   map[reflect.Type]goType
	filled  map[visitedRef]bool // the existing pointers and maps whose targets have received a part
	open    map[identity]bool   // slices that are being filled, and so can contain themselves
	depth   int

	private      bool // an unexported field leads to the value that is being set
	copied       int  // bytes of the slices that are further copies of a part
	sharesSlices bool // make no such copies
}

// goType has the properties of a type that goSetter fills.
type goType struct {
	*codec.Plan
	unmarshals bool // json.Unmarshal calls a method of the type
	isPlain    bool // neither methods nor tags decide about its content
}

func (g *goSetter) typeOf(rt reflect.Type) goType {
	return cached(&g.types, rt, func() goType {
		t := goType{Plan: codec.PlanOfReflect(rt), unmarshals: valuejson.ImplementsUnmarshaler(rt)}
		t.isPlain = !t.unmarshals && (t.Kind != codec.Array || g.typeOf(rt.Elem()).isPlain)
		for _, f := range t.Fields {
			t.isPlain = t.isPlain && g.typeOf(f.Plan.Type).isPlain && !omitsSometimes(f.Tag)
		}
		return t
	})
}

// omitsSometimes reports whether a field's tag has options, or excludes the field.
func omitsSometimes(tag string) bool {
	text := reflect.StructTag(tag).Get("json")
	return text == "-" || strings.Contains(text, ",")
}

func (g *goSetter) setRoot(data []byte, index int, to reflect.Value, opt valuejson.MarshalOptions) (err error) {
	defer codec.RecoverError(&err)
	p := openRoot(data, index, opt)
	// A variable of another type than error gets the JSON of an error, which is usually its text.
	if p.desc().Name == "error" && to.Type() != codec.ErrorType {
		return json.Unmarshal(p.reader().ErrorJSON(p.typ), to.Addr().Interface())
	}
	g.created = map[identity]reflect.Value{}
	g.filled = map[visitedRef]bool{}
	g.open = map[identity]bool{}
	return g.set(p, to)
}

// setChild sets a value from a part inside the current one, and adds s to the path in an error.
func (g *goSetter) setChild(s pathStep, p part, to reflect.Value) error {
	if err := g.set(p, to); err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	return nil
}

// setField is setChild for a field, which can be unexported.
func (g *goSetter) setField(s pathStep, p part, f codec.Field, to reflect.Value) error {
	if isNeverStored(reflect.StructTag(f.Tag)) {
		return nil
	}
	defer func(before bool) { g.private = before }(g.private)
	g.private = g.private || hidesFromJSON(f)
	return g.setChild(s, p, to)
}

// hidesFromJSON reports whether json.Unmarshal sets nothing in a field of this process. It does set
// the exported fields of an embedded struct whose name is unexported, also behind a pointer.
func hidesFromJSON(f codec.Field) bool {
	promotes := f.Embedded && (f.Plan.Kind == codec.Struct || hasExportedField(f.Plan))
	return !token.IsExported(f.Name) && !promotes
}

// detach replaces a value behind an unexported field, so that setting it cannot change memory that
// the rest of the process shares. A pointer to a struct gets a copy, which keeps the fields that
// the unit lacks. Other values that can refer to memory become zero.
func (g *goSetter) detach(t goType, to reflect.Value) {
	switch {
	case t.Kind == codec.Pointer && !to.IsNil() && t.Elem.Kind == codec.Struct && !codec.IsLibrary(t.Elem.Pkg):
		clone := reflect.New(t.Elem.Type)
		copyWithoutLocks(t.Elem, clone.Elem(), to.Elem())
		to.Set(clone)
	case valuejson.AcceptsNull(t.Kind), t.Kind == codec.Opaque, t.unmarshals:
		to.SetZero()
	}
}

func copyWithoutLocks(pl *codec.Plan, to, from reflect.Value) {
	switch {
	case pl.Pkg == "sync":
		return
	case pl.Kind == codec.Struct:
		for _, f := range pl.Fields {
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
	decoded := reflect.New(codec.ErrorType).Elem()
	err := tryDecodeExactly(p, decoded)
	if _, isUnknown := errors.AsType[*codec.MismatchError](err); isUnknown {
		return nil
	}
	to.Set(decoded)
	return err
}

// decodeExactly sets a value with the converter and the codec instead of the rules of JSON. It
// panics with the errors of Convert.
func decodeExactly(p part, to reflect.Value) error {
	return Exact.decode(codec.Codec{}, p, codec.Root{Value: to}, nil)
}

// tryDecodeExactly is decodeExactly that returns all errors.
func tryDecodeExactly(p part, to reflect.Value) (err error) {
	defer codec.RecoverError(&err)
	return decodeExactly(p, to)
}

// set sets the addressable value to from a part.
func (g *goSetter) set(p part, to reflect.Value) error {
	g.depth++
	defer func() { g.depth-- }()
	if g.depth > codec.MaxJSONDepth {
		panic(&codec.CycleError{})
	}
	target := g.typeOf(to.Type())
	content := p.content()
	if g.private && target.Kind == codec.Interface && to.NumMethod() > 0 {
		return setDependency(p, to)
	}
	if g.private {
		g.detach(target, to)
	}
	special := content.IsSpecial(content.typ) // a method writes the JSON of the part
	isOpaque := content.kind() == codec.Opaque
	isPlainBasic := isBasicKind(content.kind()) && target.isPlain && !special
	switch {
	case (isOpaque || isPlainBasic) && content.copiesBytewiseTo(target.Plan):
		decodeConsecutive(content, 1, target.Plan, to)
		return nil
	case content.isNil(), valuejson.IsMarshaled(content.desc()) && target.Kind != codec.Interface:
		return setViaJSON(content, to)
	case target.Kind == codec.Interface:
		return g.setInterface(p, to)
	// Only the codec restores a pointer to private state or to a variable of the standard library,
	// such as io.EOF.
	case target.Kind == codec.Pointer && content.plan().ID == target.ID && (content.resolved().isStdState() || !content.hasPointee()):
		return decodeExactly(content, to)
	case target.Kind == codec.Pointer:
		return g.setPointer(content, target.Plan, to)
	case content.hasPointee():
		return g.set(content.pointee(), to)
	// A struct whose JSON comes from an embedded standard type, such as a time, is set field by
	// field.
	case special && content.inheritsStdMethod() && target.Kind == codec.Struct && content.matchFields(target.Plan).sameGoNames:
		return g.setContent(content, target.Plan, to)
	case special, target.unmarshals && !storesGoForm(content, target.Plan):
		return setViaJSON(content, to)
	}
	return g.setContent(content, target.Plan, to)
}

// inheritsStdMethod reports whether a struct has the JSON of an embedded type of the standard
// library, such as a time.
func (p part) inheritsStdMethod() bool {
	path, isUserMethod, ok := p.FindMethod(p.typ, true /* pointer */, "MarshalJSON")
	return ok && !isUserMethod && len(path) > 0
}

// decodeConsecutive decodes n consecutive values, for which copiesBytewiseTo is true, into the
// memory that begins with first.
func decodeConsecutive(p part, n int, pl *codec.Plan, first reflect.Value) {
	p.reader().DecodeFlat(pl, first.Addr().UnsafePointer(), n, sentLimits)
}

// setViaJSON lets encoding/json set a value. It calls methods, reads the texts of times and bytes,
// and describes a mismatch.
func setViaJSON(p part, to reflect.Value) error {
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
func (g *goSetter) setContent(p part, pl *codec.Plan, to reflect.Value) error {
	switch {
	case isBasicKind(p.kind()) && p.copiesBytewiseTo(pl):
		decodeConsecutive(p, 1, pl, to)
		return nil
	case isRealKind(p.kind()) && setNumber(p, pl.Kind, to):
		return nil
	case to.CanComplex():
		return decodeExactly(p, to)
	case p.isList() && (pl.Kind == codec.Slice || pl.Kind == codec.Array):
		return g.setList(p, pl, to)
	case p.hasNames() && pl.Kind == codec.Struct:
		return g.setStruct(p, pl, to)
	case (p.kind() == codec.Map || p.kind() == codec.Struct) && pl.Kind == codec.Map:
		return g.setMap(p, pl, to)
	}
	return setViaJSON(p, to)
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
	earlier, known := g.created[id]
	if known {
		to.Set(earlier)
	}
	return known
}

func (g *goSetter) setPointer(p part, pl *codec.Plan, to reflect.Value) error {
	id := p.identityAs(pl)
	if p.hasPointee() {
		p = p.pointee()
		id = identity{part: p, to: pl}
	}
	if g.reuse(id, to) {
		return nil
	}
	if to.IsNil() || g.markFilled(to) {
		to.Set(reflect.New(pl.Elem.Type))
	}
	g.created[id] = to.Elem().Addr()
	return g.set(p, to.Elem())
}

// markFilled records that the target of an existing pointer or map receives a part, and reports
// whether it has received another part already. That happens if two references of the variable were
// equal before the call.
func (g *goSetter) markFilled(reference reflect.Value) bool {
	ref := visitedRef{addr: reference.Pointer(), typ: reference.Type()}
	filled := g.filled[ref]
	g.filled[ref] = true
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
		return decodeExactly(p, to)
	}
	p = p.resolved()
	held := p.looseType()
	switch {
	case held == nil:
		to.SetZero()
		return nil
	case held == valuejson.NumberPlan && isIntegerKind(p.kind()): // too large for a float64, so it keeps its kind
		held = codec.PlanOfReflect(codec.BasicTypes[p.kind()])
	case held != valuejson.NumberPlan && (held.Type == nil || held.Kind == codec.Opaque || p.IsSpecial(p.typ)):
		// JSON decides if this process has no such Go type, or if a method writes the value.
		return setViaJSON(p, to)
	}
	v := reflect.New(held.Type).Elem()
	if err := g.set(p, v); err != nil {
		return err
	}
	to.Set(v)
	return nil
}

func (g *goSetter) setList(p part, pl *codec.Plan, to reflect.Value) error {
	first, n := p.span()
	if pl.Kind == codec.Slice {
		id := identity{part: first, len: n, to: pl}
		keepsSharing := g.private || g.sharesSlices || g.open[id]
		if keepsSharing && g.reuse(id, to) {
			return nil
		}
		if g.created[id].IsValid() { // this is a further copy of the part
			g.copied += n * int(pl.Elem.Size)
		}
		if g.copied > maxCopiedBytes {
			return errTooManyCopies
		}
		g.created[id] = reflect.MakeSlice(pl.Type, n, n)
		g.open[id] = true
		defer delete(g.open, id)
		to.Set(g.created[id])
	}
	// As in json.Unmarshal, a longer array ends with zeros, and a shorter one drops the rest.
	for i := n; i < to.Len(); i++ {
		to.Index(i).SetZero()
	}
	n = min(n, to.Len())
	if n > 0 && g.typeOf(pl.Elem.Type).isPlain && first.copiesBytewiseTo(pl.Elem) && !first.hasSpecialJSON() {
		decodeConsecutive(first, n, pl.Elem, to.Index(0))
		return nil
	}
	for i, elem := range first.consecutive(n) {
		if err := g.setChild(pathStep{index: i}, elem, to.Index(i)); err != nil {
			return err
		}
	}
	return nil
}

// hasSpecialJSON reports whether a method writes the JSON of a part without references, or of
// something in it.
func (p part) hasSpecialJSON() bool {
	if p.IsSpecial(p.typ) || (p.kind() == codec.Array && p.typeOnly(p.desc().Elem).hasSpecialJSON()) {
		return true
	}
	return slices.ContainsFunc(p.desc().Fields, func(f codec.FieldDesc) bool { return p.typeOnly(f.Type).hasSpecialJSON() })
}

func (g *goSetter) setStruct(p part, pl *codec.Plan, to reflect.Value) error {
	// The presence bits of this protobuf message have moved, and only the converter translates
	// them.
	if pl.IsMessage && p.plan().FieldIndex(codec.PresenceField) >= 0 && !codec.NamesKeepMeaning(p.plan(), pl) {
		return decodeExactly(p, to)
	}
	if isDefinedAsTime(pl) {
		to.SetZero() // namedParts leaves out the zone UTC, so the old zone must not stay
	}
	match := p.matchFields(pl)
	if match.sameGoNames && match.sameTags {
		return g.setFields(p, pl, to)
	}
	for _, given := range p.namedParts() {
		target := findMember(match.members, given)
		if target == nil {
			continue
		}
		field, dest := g.reachField(pl, to, target.Path)
		if err := g.setField(pathStep{name: given.name}, given.value.unquotedFor(target), field, dest); err != nil {
			return err
		}
	}
	return nil
}

// reachField follows a path from a struct through its embedded structs, and allocates those behind
// nil pointers. It returns the field at the end of the path, and its value.
func (g *goSetter) reachField(pl *codec.Plan, v reflect.Value, path []int) (codec.Field, reflect.Value) {
	field := codec.Field{Plan: pl}
	for _, i := range path {
		owner := field.Plan
		if owner.Kind == codec.Pointer {
			if g.private || hidesFromJSON(field) {
				g.detach(g.typeOf(owner.Type), v)
			}
			if v.IsNil() {
				v.Set(reflect.New(owner.Elem.Type))
			}
			owner, v = owner.Elem, v.Elem()
		}
		field = owner.Fields[i]
		v = fieldIn(field, v)
	}
	return field, v
}

// setFields is setStruct for a struct whose fields the Go type has too.
func (g *goSetter) setFields(p part, pl *codec.Plan, to reflect.Value) error {
	targets := p.matchFields(pl).targets
	for i, value := range p.structFields() {
		f := pl.Fields[targets[i]]
		isData := f.Plan.Pkg != "sync" && f.Plan.Kind != codec.Function && f.Plan.Kind != codec.Chan && f.Name != "_"
		if !isData || (omitsSometimes(f.Tag) && isOmitted(f.Tag, value)) {
			continue
		}
		if err := g.setField(pathStep{name: f.Name}, value, f, fieldIn(f, to)); err != nil {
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

func (g *goSetter) setMap(p part, pl *codec.Plan, to reflect.Value) error {
	if g.reuse(p.identityAs(pl), to) {
		return nil
	}
	if to.IsNil() || g.markFilled(to) {
		to.Set(reflect.MakeMap(pl.Type))
	}
	g.created[p.identityAs(pl)] = reflect.ValueOf(to.Interface())
	put := func(step pathStep, key reflect.Value, entry part) error {
		elem := reflect.New(pl.Elem.Type).Elem()
		if !key.Comparable() {
			return fmt.Errorf("%s: the key does not fit %v", step, pl.Key.Type)
		}
		err := g.setChild(step, entry, elem)
		to.SetMapIndex(key, elem)
		return err
	}
	key := reflect.New(pl.Key.Type).Elem()
	// The keys are set directly if they have no text or need no conversion. Otherwise they travel
	// as texts, as in JSON.
	setsKeysDirectly := p.kind() == codec.Map &&
		(!p.hasNames() || pl.Key.Kind == codec.Interface || p.typeOnly(p.desc().Key).copiesBytewiseTo(pl.Key))
	if setsKeysDirectly {
		for storedKey, entry := range p.entries() {
			key.SetZero()
			if err := errors.Join(g.setKey(storedKey, key), put(pathStep{key: storedKey}, key, entry)); err != nil {
				return err
			}
		}
		return nil
	}
	for _, entry := range p.namedParts() {
		if entry.hidden { // a map shows a struct as its JSON does
			continue
		}
		key.SetZero()
		if err := setKeyByText(entry.name, key); err != nil {
			return fmt.Errorf("the key %q: %w", valuejson.Shorten(entry.name), err)
		}
		if err := put(pathStep{name: entry.name}, key, entry.value); err != nil {
			return err
		}
	}
	return nil
}

// setKey sets the key of a map. A key in an interface keeps its type, so that different keys stay
// different.
func (g *goSetter) setKey(p part, key reflect.Value) error {
	if key.Kind() == reflect.Interface {
		return decodeExactly(p, key)
	}
	return g.set(p, key)
}

// setKeyByText sets the key of a map from the text that the key has in JSON.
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
