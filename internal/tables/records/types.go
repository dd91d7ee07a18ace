package records

import (
	"go/types"
	"sync"
)

// Kind determines how the text of a cell becomes JSON.
type Kind int

// The kinds. Any is the zero value: a cell is text.
const (
	Any Kind = iota
	String
	Integer
	Float
	Bool
	Time  // time.Time
	Bytes // []byte
	List
	Map
	Struct
	Other // any JSON value
)

// isScalar reports whether a value of this kind fits in one cell of a table: String, Integer,
// Float, Bool, Time and Bytes.
func (k Kind) isScalar() bool { return k >= String && k <= Bytes }

// Type is the type of a record or cell that a Go function expects.
type Type struct {
	Kind     Kind
	Name     string // name in Go, for messages
	Bits     int    // size of an Integer; 0 means any size
	Unsigned bool
	Pointer  bool // nil stands for a missing value
	Quoted   bool // the JSON is inside a string, because the field has the tag option "string"
	Optional bool // the value may be missing: the field has the option omitempty or omitzero, or --zero names it
	Elem     *Type
	Fields   []Field  // fields of a Struct, or the parameters of a function that has several
	Private  []string // names of the unexported fields of a Struct, which JSON cannot set
	Tuple    bool     // Fields are parameters, and the JSON is an array
	Hidden   []string // names of the fields of a Struct that JSON cannot set, because others have the same name

	method       jsonMethod
	hasMarshaler bool // it has a method MarshalJSON or MarshalText
	isArray      bool // the List or the Bytes are an array, which JSON always writes as a list
	length       int  // of an array
	hasTags      bool // the type or a part of it has a Field with a Tag

	// deeper is nil, unless the type is a stub of the kind Other because it is nested too deep. It
	// then returns the full description.
	deeper func() *Type
	goType types.Type // the type that deeper describes
}

// anyType takes a cell as it is.
var anyType = &Type{Kind: Any}

// jsonMethod is the way in which a type reads JSON by itself.
type jsonMethod uint8

const (
	noMethod            jsonMethod = iota
	unmarshalJSONMethod            // it has a method UnmarshalJSON or UnmarshalJSONFrom
	rawMessageMethod               // it is json.RawMessage
	unmarshalTextMethod            // it has only a method UnmarshalText
)

// readsOwnJSON reports whether the type has UnmarshalJSON or is json.RawMessage. Such a type has
// the kind String, but may accept any JSON.
func (t *Type) readsOwnJSON() bool {
	return t.method == unmarshalJSONMethod || t.method == rawMessageMethod
}

// isText reports whether the type accepts any text.
func (t *Type) isText() bool { return t.Kind == Any || t.Kind == String || t.Kind == Bytes }

// mayBeNull reports whether the type takes null for a missing value.
func (t *Type) mayBeNull() bool {
	kindTakesNull := t.Kind == Any || t.Kind == Bytes || t.Kind == List || t.Kind == Map || t.Kind == Other
	return t.Pointer || t.Optional || (kindTakesNull && !t.isArray)
}

// isOmittedFromMaps reports whether a map of such elements has no entry for a missing value.
func (t *Type) isOmittedFromMaps() bool { return t.Kind != String && !t.mayBeNull() }

// complete returns the type with a description of its parts. A type that is nested more than
// maxTypeDepth levels deep is only a stub until then.
func (t *Type) complete() *Type {
	if t.deeper == nil {
		return t
	}
	out := *t.deeper()
	// The stub knows what the pointers and the field around the type have added.
	out.Name, out.Quoted, out.Optional = t.Name, t.Quoted, t.Optional
	out.Pointer = out.Pointer || t.Pointer
	return &out
}

// listDepth returns the number of nested lists at the top of the type.
func (t *Type) listDepth() int {
	if t.Tuple || t.Kind == Bytes {
		return 1
	}
	if t.Kind != List {
		return 0
	}
	return 1 + t.Elem.listDepth()
}

// Parameters returns the type of a function's input: Any without a name if it has no parameter, the
// type of its only parameter, or a Tuple of several.
func Parameters(sig *types.Signature) *Type {
	params := sig.Params()
	switch params.Len() {
	case 0:
		return &Type{Kind: Any}
	case 1:
		return TypeOf(params.At(0).Type())
	}
	t := &Type{Kind: Struct, Tuple: true, Name: "a function of several parameters"}
	for v := range params.Variables() {
		f := Field{Name: v.Name(), Type: TypeOf(v.Type())}
		t.Fields = append(t.Fields, f)
		t.hasTags = t.hasTags || f.Type.hasTags
	}
	return t
}

// maxTypeDepth limits the depth to which a type is described at once, because it can be recursive.
// Type.complete describes the next levels when a value reaches them.
const maxTypeDepth = 4

// TypeOf returns the description of a Go type.
func TypeOf(t types.Type) *Type { return describe(t, 0) }

// describe is TypeOf for a type that lies depth levels inside another.
func describe(t types.Type, depth int) *Type {
	name := types.TypeString(t, func(p *types.Package) string {
		if p.Name() == "main" { // the user's package
			return ""
		}
		return p.Name()
	})
	out := &Type{Kind: Other, Name: name}
	if _, basic := t.Underlying().(*types.Basic); depth > maxTypeDepth && !basic {
		out.goType = t
		out.deeper = sync.OnceValue(func() *Type { return TypeOf(t) })
		return out
	}
	if p, ok := t.Underlying().(*types.Pointer); ok {
		elem := *describe(p.Elem(), depth+1)
		elem.Name, elem.Pointer = name, true
		return &elem
	}
	out.hasMarshaler = (hasJSONWriter(t) && !types.IsInterface(t)) || hasMethod(t, "MarshalText")
	switch path := types.TypeString(types.Unalias(t), nil); {
	case path == "time.Time":
		out.Kind = Time
		return out
	case path == "math/big.Int":
		out.Kind = Integer
		return out
	case path == "encoding/json.Number":
		out.Kind = Float
		return out
	case path == "encoding/json.RawMessage", path == "encoding/json/jsontext.Value":
		out.Kind, out.method = String, rawMessageMethod
		return out
	case hasMethod(t, "UnmarshalJSON"), hasMethod(t, "UnmarshalJSONFrom"):
		out.Kind, out.method = String, unmarshalJSONMethod
		return out
	case hasMethod(t, "UnmarshalText"):
		out.Kind, out.method = String, unmarshalTextMethod
		return out
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		out.setBasic(u)
	case *types.Interface:
		if u.NumMethods() == 0 {
			out.Kind = Any
		}
	case *types.Map:
		if key, ok := u.Key().Underlying().(*types.Basic); ok && key.Info()&(types.IsString|types.IsInteger) != 0 {
			out.Kind, out.Elem = Map, describe(u.Elem(), depth+1)
			out.hasTags = out.Elem.hasTags
		}
	case *types.Slice:
		out.setList(u.Elem(), depth)
	case *types.Array:
		out.isArray, out.length = true, int(u.Len())
		out.setList(u.Elem(), depth)
	case *types.Struct:
		out.Kind = Struct
		out.addFields(u, depth)
	}
	return out
}

func (t *Type) setBasic(b *types.Basic) {
	switch info := b.Info(); {
	case info&(types.IsString|types.IsComplex) != 0:
		t.Kind = String
	case info&types.IsBoolean != 0:
		t.Kind = Bool
	case info&types.IsInteger != 0:
		t.Kind, t.Unsigned = Integer, info&types.IsUnsigned != 0
		t.Bits = bitsOf(b)
	case info&types.IsFloat != 0:
		t.Kind = Float
	}
}

func (t *Type) setList(elem types.Type, depth int) {
	t.Kind, t.Elem = List, describe(elem, depth+1)
	t.hasTags = t.Elem.hasTags
	if t.Elem.Kind == Integer && t.Elem.Unsigned && t.Elem.Bits == 8 {
		t.Kind = Bytes
	}
}

// hasMethod reports whether a type that is no interface, or a pointer to it, has a method.
func hasMethod(t types.Type, name string) bool {
	_, isInterface := t.Underlying().(*types.Interface)
	return !isInterface && methodOf(t, name) != nil
}

// lengthDiffers reports whether a list of n elements loses some, or gains zeros, because the type
// is an array of another length.
func (t *Type) lengthDiffers(n int) bool { return t.isArray && n != t.length }

// resizeRemark ends the note about a list for which lengthDiffers is true.
const resizeRemark = "drops further elements and has zeros for missing ones; a slice takes any number"
