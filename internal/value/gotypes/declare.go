package gotypes

import (
	"bytes"
	"fmt"
	"go/token"
	"go/types"
	"hash/crc32"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file declares the types of a client's value in a namespace. For each type, a declarer
// derives the plan that the namespace uses, and the Go source that declares the type there.

// TypeScope is a namespace that receives the types of another program.
type TypeScope interface {
	// Imported returns the source for a named type if cells can import it, and otherwise "".
	Imported(pkg, name string) string
	// LibraryType returns a type that cells can import, or nil.
	LibraryType(pkg, name string) types.Type
	// Name returns the name that a type gets in the namespace.
	Name(name string) string
	// Declare declares such a name, or checks that its declaration agrees.
	Declare(name, underlying string) error
	// MarkGoForm gives a declared type the mark InGoForm.
	MarkGoForm(name string) error
}

// Declare declares the types of a unit's first root in a scope. It returns the value with these
// types, and the source of its type. The error is one of Convert or of the scope.
func (m Mode) Declare(unit []byte, scope TypeScope) (data []byte, typ string, err error) {
	defer codec.RecoverError(&err)
	p := openFirstRoot(unit)
	root, err := declare(p.plan(), scope)
	if err != nil {
		return nil, "", err
	}
	return m.convert(p, root.plan), root.source, nil
}

// DeclareTypes is Declare for the beginning of a unit. It returns the static header of the
// converted value.
func DeclareTypes(unit []byte, scope TypeScope) (header []byte, typ string, err error) {
	defer codec.RecoverError(&err)
	sent, err := valuejson.PlanOfSample(valuejson.ReadOptions{}, unit, 0)
	if err != nil {
		return nil, "", err
	}
	root, err := declare(sent, scope)
	if err != nil {
		return nil, "", err
	}
	return root.plan.SingleTable().Header, root.source, nil
}

// declare translates a type of another program, and declares each named type in it, with its marks.
func declare(sent *codec.Plan, scope TypeScope) (root declaredType, err error) {
	d := declarer{scope: scope, named: map[*codec.Plan]declaredType{}, owners: map[string]*codec.Plan{}}
	root = d.translate(sent, "")
	for _, t := range d.declared {
		if err := scope.Declare(t.plan.Name, t.source); err != nil {
			return root, err
		}
		for _, marked := range marksOf(d.owners[t.plan.Name], t.plan.Name) {
			if err := scope.MarkGoForm(marked); err != nil {
				return root, err
			}
		}
	}
	return root, nil
}

// declarer translates the types of another program into types of a namespace.
type declarer struct {
	scope    TypeScope
	named    map[*codec.Plan]declaredType // the translations of the other program's named types
	owners   map[string]*codec.Plan       // the other program's types, by their names in the namespace
	declared []declaredType               // with the source of their underlying types
}

// declaredType is a type as the namespace has it, with its Go source.
type declaredType struct {
	plan   *codec.Plan
	source string
}

// translate returns the namespace's type for a type of the other program. path is the place of that
// type in the value, for error messages.
func (d *declarer) translate(from *codec.Plan, path string) declaredType {
	if t, known := d.named[from]; known {
		return t
	}
	// A type that cells already know stays as it is: any, error, a time zone, or a type of a
	// library.
	if from.Kind == codec.Interface && (hasTypesOf(from, codec.AnyType) || hasTypesOf(from, codec.ErrorType)) {
		return declaredType{plan: from, source: from.ID}
	}
	if codec.IsZone(from) && hasTypesOf(from, reflect.TypeFor[*time.Location]()) {
		return declaredType{plan: from, source: "*" + d.scope.Imported("time", "Location")}
	}
	if from.Kind != codec.Refused && codec.IsLibrary(from.Pkg) {
		if source := d.scope.Imported(from.Pkg, from.Name); source != "" {
			if !d.isLibraryType(from, map[*codec.Plan]bool{}) {
				panic(&codec.MismatchError{Path: path, Reason: fmt.Sprintf("the farm's version of Go has no such type as the client's %s", codec.ShortID(from))})
			}
			return declaredType{plan: from, source: source}
		}
	}
	if isUndeclarableKind(from.Kind) {
		panic(&codec.MismatchError{Path: path, Reason: fmt.Sprintf("a namespace cannot declare the type %s: %s", codec.ShortID(from), remedyWrap)})
	}
	to := &codec.Plan{Kind: from.Kind, Len: from.Len, MinSize: from.MinSize}
	if from.Name == "" {
		source := d.translateUnderlying(from, to, path)
		to.ID = codec.UnnamedID(to)
		return declaredType{plan: to, source: source}
	}
	to.Pkg, to.Name = codec.DeclaredPath, d.freeName(from)
	to.ID = codec.DeclaredPath + "." + to.Name
	if other := d.owners[to.Name]; other != nil {
		const reason = "the types %s and %s would have the same name in the namespace: rename one of them"
		panic(&codec.MismatchError{Path: path, Reason: fmt.Sprintf(reason, other.ID, from.ID)})
	}
	d.owners[to.Name] = from
	d.named[from] = declaredType{plan: to, source: to.Name} // before its components, which can mention it
	source := d.translateUnderlying(from, to, path)
	d.declared = append(d.declared, declaredType{plan: to, source: source})
	return d.named[from]
}

// isUndeclarableKind reports whether a namespace cannot declare a new type of a kind: an interface,
// a function, a channel, an unsafe.Pointer, or an opaque or refused type.
func isUndeclarableKind(k codec.Kind) bool { return k >= codec.Interface || k == codec.UnsafePointer }

// isLibraryType reports whether the description of a type agrees with the type of a library. A
// variable that is declared with that type could not load otherwise. seen has the named types that
// were already compared.
func (d *declarer) isLibraryType(pl *codec.Plan, seen map[*codec.Plan]bool) bool {
	if rt := codec.CompiledStdType(pl.ID); rt != nil {
		return hasTypesOf(pl, rt)
	}
	t := d.scope.LibraryType(pl.Pkg, pl.Name)
	return t != nil && d.describes(pl, t, seen)
}

// hasTypesOf reports whether a plan from a unit has exactly the descriptions of a Go type.
func hasTypesOf(pl *codec.Plan, rt reflect.Type) bool {
	return bytes.Equal(pl.SingleTable().Header, codec.PlanOfReflect(rt).SingleTable().Header)
}

// describes reports whether a plan from a unit describes the type t. A struct t can have fields
// that the plan lacks.
func (d *declarer) describes(pl *codec.Plan, t types.Type, seen map[*codec.Plan]bool) bool {
	named, isNamed := types.Unalias(t).(*types.Named)
	switch {
	case isNamed != (pl.Name != ""):
		return false
	case isNamed && !strings.HasPrefix(pl.Name+"[", named.Obj().Name()+"["): // ignores type arguments
		return false
	case isNamed && named.Obj().Pkg() != nil && named.Obj().Pkg().Path() != pl.Pkg:
		return false
	case seen[pl], pl.Kind == codec.Refused:
		return true
	case codec.CompiledStdType(pl.ID) != nil:
		return d.isLibraryType(pl, seen)
	}
	seen[pl] = pl.Name != "" // only a named type can mention itself
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return pl.Kind <= codec.UnsafePointer && codec.KindNames[pl.Kind] == types.Typ[u.Kind()].String()
	case *types.Pointer:
		return pl.Kind == codec.Pointer && d.describes(pl.Elem, u.Elem(), seen)
	case *types.Slice:
		return pl.Kind == codec.Slice && d.describes(pl.Elem, u.Elem(), seen)
	case *types.Array:
		return pl.Kind == codec.Array && int64(pl.Len) == u.Len() && d.describes(pl.Elem, u.Elem(), seen)
	case *types.Map:
		return pl.Kind == codec.Map && d.describes(pl.Key, u.Key(), seen) && d.describes(pl.Elem, u.Elem(), seen)
	case *types.Struct:
		rest := pl.Fields // the fields of the plan that have no match yet, in order
		for f := range u.Fields() {
			isNext := len(rest) > 0 && rest[0].Name == f.Name() && rest[0].Embedded == f.Embedded()
			if isNext && d.describes(rest[0].Plan, f.Type(), seen) {
				rest = rest[1:]
			}
		}
		return pl.Kind == codec.Struct && len(rest) == 0
	}
	return pl.Kind == codec.Interface || pl.Kind == codec.Function || pl.Kind == codec.Chan
}

// freeName returns the name of a type in the namespace. The first type with a name keeps it. A type
// of another package becomes payment_Status, and a further instance of a generic type gets a
// checksum.
func (d *declarer) freeName(from *codec.Plan) string {
	plain := identifierOf(from.Name)
	name := d.scope.Name(plain)
	other := d.owners[name]
	if other == nil {
		return name
	}
	if qualified := identifierOf(from.Pkg) + "_" + plain; other.Pkg != from.Pkg && token.IsIdentifier(qualified) {
		name = d.scope.Name(qualified)
	}
	if d.owners[name] == nil {
		return name
	}
	return d.scope.Name(withChecksum(plain, from.ID))
}

// withChecksum returns a name that differs for types with different ids.
func withChecksum(name, id string) string {
	return fmt.Sprintf("%s_%08x", name, crc32.ChecksumIEEE([]byte(id)))
}

// translateUnderlying translates the components of a type, and returns the source of its underlying
// type.
func (d *declarer) translateUnderlying(from, to *codec.Plan, path string) string {
	var prefix string
	switch from.Kind {
	case codec.Struct:
		return d.translateStruct(from, to, path)
	case codec.Pointer:
		prefix = "*"
	case codec.Slice:
		prefix = "[]"
	case codec.Array:
		prefix = "[" + strconv.Itoa(from.Len) + "]"
	case codec.Map:
		key := d.translate(from.Key, path)
		to.Key = key.plan
		prefix = "map[" + key.source + "]"
	case codec.Uint8:
		return "byte"
	default:
		return codec.KindNames[from.Kind]
	}
	elem := d.translate(from.Elem, path)
	to.Elem = elem.plan
	return prefix + elem.source
}

func (d *declarer) translateStruct(from, to *codec.Plan, path string) string {
	var lines []string
	for _, f := range from.Fields {
		isRepeated := slices.ContainsFunc(to.Fields, func(g codec.Field) bool { return g.Name == f.Name })
		if !token.IsIdentifier(f.Name) || isRepeated {
			panic(&codec.MismatchError{Path: path, Reason: fmt.Sprintf("invalid name of a field: %q", valuejson.Shorten(f.Name))})
		}
		t := d.translate(f.Plan, path+"."+f.Name)
		line := t.source
		f.Plan = t.plan
		// A field stays embedded unless its type has got another name.
		typeName := line[strings.LastIndexAny(line, "*.")+1:]
		f.Embedded = f.Embedded && typeName == f.Name
		if f.Embedded && !canEmbed(f.Plan) {
			panic(&codec.MismatchError{Path: path, Reason: fmt.Sprintf("a struct cannot embed the type of the field %s", f.Name)})
		}
		if !f.Embedded {
			line = f.Name + " " + line
		}
		if f.Tag != "" {
			line += " " + strconv.Quote(f.Tag)
		}
		to.Fields = append(to.Fields, f)
		lines = append(lines, line)
	}
	return "struct{" + strings.Join(lines, "; ") + "}"
}

// canEmbed reports whether Go lets a struct embed a type.
func canEmbed(pl *codec.Plan) bool {
	if pl.Kind != codec.Pointer {
		return true
	}
	return pl.Name == "" && pl.Elem.Kind != codec.Pointer && pl.Elem.Kind != codec.Interface
}

// identifierOf returns an identifier for the name of a type: Pair_int_Item for
// Pair[int,example.com/shop.Item].
func identifierOf(name string) string {
	words := strings.FieldsFunc(name, func(c rune) bool {
		return !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune("_./-", c)
	})
	for i, word := range words {
		words[i] = word[strings.LastIndexAny(word, "./-")+1:]
	}
	return strings.Join(words, "_")
}
