package records

import (
	"go/types"
	"reflect"
	"slices"
	"strings"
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

// scalar reports whether a value of this kind fits in one cell of a table.
func (k Kind) scalar() bool { return k >= String && k <= Bytes }

// Type is the type of a record or cell that a Go function expects.
type Type struct {
	Kind     Kind
	Name     string // name in Go, for messages
	Bits     int    // size of an Integer; 0 means any size
	Unsigned bool
	Pointer  bool // nil stands for a missing value
	Quoted   bool // the JSON is inside a string, because the field has the tag option "string"
	Elem     *Type
	Fields   []Field  // fields of a Struct, or the parameters of a function that has several
	Private  []string // names of the unexported fields of a Struct, which JSON cannot set
	Tuple    bool     // Fields are parameters, and the JSON is an array
}

// Field is a field of a struct, or a parameter.
type Field struct {
	Name string // name in JSON
	Type *Type
}

// isText reports whether the type accepts any text.
func (t *Type) isText() bool { return t.Kind == Any || t.Kind == String || t.Kind == Bytes }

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

// Parameters returns the type of a function's input.
func Parameters(sig *types.Signature) *Type {
	params := sig.Params()
	if params.Len() == 1 {
		return TypeOf(params.At(0).Type())
	}
	t := &Type{Kind: Struct, Tuple: params.Len() > 1, Name: "a function of several parameters"}
	for v := range params.Variables() {
		t.Fields = append(t.Fields, Field{v.Name(), TypeOf(v.Type())})
	}
	if params.Len() == 0 {
		return &Type{Kind: Any}
	}
	return t
}

// maxTypeDepth limits the depth to which recursive types are described. Data is never
// nested that deep.
const maxTypeDepth = 4

// TypeOf returns the description of a Go type.
func TypeOf(t types.Type) *Type { return describe(t, 0) }

func describe(t types.Type, depth int) *Type {
	name := types.TypeString(t, func(p *types.Package) string {
		if p.Name() == "main" { // the user's package
			return ""
		}
		return p.Name()
	})
	out := &Type{Kind: Other, Name: name}
	if depth > maxTypeDepth {
		return out
	}
	if p, ok := t.Underlying().(*types.Pointer); ok {
		elem := *describe(p.Elem(), depth+1)
		elem.Name, elem.Pointer = name, true
		return &elem
	}
	switch {
	case name == "time.Time":
		out.Kind = Time
		return out
	case name == "big.Int":
		out.Kind = Integer
		return out
	case name == "json.Number":
		out.Kind = Float
		return out
	case hasMethod(t, "UnmarshalJSON"), hasMethod(t, "UnmarshalText"):
		out.Kind = String
		return out
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		out.basic(u)
	case *types.Interface:
		if u.NumMethods() == 0 {
			out.Kind = Any
		}
	case *types.Map:
		if key, ok := u.Key().Underlying().(*types.Basic); ok && key.Info()&types.IsString != 0 {
			out.Kind, out.Elem = Map, describe(u.Elem(), depth+1)
		}
	case *types.Slice:
		out.list(u.Elem(), depth)
	case *types.Array:
		out.list(u.Elem(), depth)
	case *types.Struct:
		out.Kind = Struct
		out.fields(u, depth)
	}
	return out
}

func (t *Type) basic(b *types.Basic) {
	switch info := b.Info(); {
	case info&types.IsString != 0:
		t.Kind = String
	case info&types.IsBoolean != 0:
		t.Kind = Bool
	case info&types.IsInteger != 0:
		t.Kind, t.Unsigned = Integer, info&types.IsUnsigned != 0
		t.Bits = int(types.SizesFor("gc", "amd64").Sizeof(b)) * 8
	case info&types.IsFloat != 0:
		t.Kind = Float
	}
}

func (t *Type) list(elem types.Type, depth int) {
	t.Kind, t.Elem = List, describe(elem, depth+1)
	if t.Elem.Kind == Integer && t.Elem.Unsigned && t.Elem.Bits == 8 {
		t.Kind = Bytes
	}
}

// fields adds the fields of a struct with their JSON names, including the fields of
// embedded structs.
func (t *Type) fields(s *types.Struct, depth int) {
	var promoted []Field
	for i := range s.NumFields() {
		f := s.Field(i)
		tag := reflect.StructTag(s.Tag(i)).Get("json")
		name, options, _ := strings.Cut(tag, ",")
		if tag == "-" {
			continue
		}
		inner := describe(f.Type(), depth+1)
		if f.Embedded() && name == "" && inner.Kind == Struct {
			promoted = append(promoted, inner.Fields...)
			continue
		}
		if !f.Exported() && (!f.Embedded() || inner.Kind != Struct) {
			t.Private = append(t.Private, f.Name())
			continue
		}
		if name == "" {
			name = f.Name()
		}
		inner.Quoted = slices.Contains(strings.Split(options, ","), "string") && isBasic(f.Type())
		t.Fields = append(t.Fields, Field{name, inner})
	}
	for _, f := range promoted {
		if hidden := slices.ContainsFunc(t.Fields, func(outer Field) bool { return outer.Name == f.Name }); !hidden {
			t.Fields = append(t.Fields, f)
		}
	}
}

// isBasic reports whether t is a basic type or a pointer to one.
func isBasic(t types.Type) bool {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	_, ok := t.Underlying().(*types.Basic)
	return ok
}

func hasMethod(t types.Type, name string) bool {
	if _, ok := t.Underlying().(*types.Interface); ok {
		return false
	}
	obj, _, _ := types.LookupFieldOrMethod(t, true, nil, name)
	_, ok := obj.(*types.Func)
	return ok
}

// field returns the field for a column: the one with the same name, or otherwise one that
// differs only in upper and lower case, as in encoding/json.
func (t *Type) field(column string) *Field {
	for i := range t.Fields {
		if t.Fields[i].Name == column {
			return &t.Fields[i]
		}
	}
	for i := range t.Fields {
		if strings.EqualFold(t.Fields[i].Name, column) {
			return &t.Fields[i]
		}
	}
	return nil
}
