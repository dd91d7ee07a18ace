package records

import (
	"encoding/json"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/jsonfit"
)

// Schema describes the JSON that the values of a Go type produce. A file that stores types, such as
// Parquet, takes the types of its columns from it. A Type describes the other direction, and can
// differ: it follows the Unmarshal methods, and a Schema the Marshal methods.
//
// The kinds Any and Other stand for any JSON. Each value can be null.
//
// A job stores its schemas as JSON, so the keys and the numbers of Kind must keep their meaning.
type Schema struct {
	Kind     Kind          `json:"kind,omitempty"`
	Bits     int           `json:"bits,omitempty"` // size of an Integer or Float
	Unsigned bool          `json:"unsigned,omitempty"`
	Duration bool          `json:"duration,omitempty"` // an Integer counts nanoseconds
	Precise  bool          `json:"precise,omitempty"`  // a file with types stores a Time in nanoseconds, and not in microseconds
	Printed  bool          `json:"printed,omitempty"`  // a String is the output of a command, which a file with types can store as a number
	Unmarked bool          `json:"unmarked,omitempty"` // the Bytes may be text: old writers of Parquet do not mark text as such
	Key      *Schema       `json:"key,omitempty"`      // the keys of a Map: a String or an Integer
	Elem     *Schema       `json:"elem,omitempty"`     // of a List or Map
	Fields   []SchemaField `json:"fields,omitempty"`
	Tuple    bool          `json:"tuple,omitempty"` // the Fields of a Struct have no names, and the JSON is an array

	IsPointer bool      `json:"pointer,omitempty"`  // an empty text differs from no value
	Omission  *Omission `json:"omission,omitempty"` // set if omitempty or omitzero drops a zero of the field that a table must show
	Omits     bool      `json:"omits,omitempty"`    // some part has an Omission
}

// is reports whether a schema, which can be nil, has a kind.
func (s *Schema) is(k Kind) bool { return s != nil && s.Kind == k }

// member returns the schema for a key of an object or for the elements of a list. It returns nil if
// that is unknown.
func (s *Schema) member(key string) *Schema {
	if s == nil {
		return nil
	}
	if i := fieldIndex(s.Fields, key); i >= 0 {
		return s.Fields[i].Schema
	}
	return s.Elem
}

// SchemaField is a field of a struct, or a column.
type SchemaField struct {
	Name   string  `json:"name"` // name in JSON
	Schema *Schema `json:"schema"`
}

// Limits of a Schema. The parts of a type beyond them have the kind Other.
const (
	maxSchemaLevels = 16
	maxSchemaFields = MaxColumns
)

// SchemaOf returns the schema of a Go type.
func SchemaOf(t types.Type) *Schema { return new(schemaMaker).schema(t) }

// VariableSchemaOf is SchemaOf for the JSON of a variable, which also has the unexported fields of
// the user's types.
func VariableSchemaOf(t types.Type) *Schema { return (&schemaMaker{unexported: true}).schema(t) }

// ResultSchema returns the schema of a function's results, or nil if it returns no value.
func ResultSchema(sig *types.Signature) *Schema {
	results := jsonfit.Values(sig)
	s := variablesSchema(results)
	if len(results) > 1 {
		s.Tuple = true
	}
	return s
}

// InputSchema returns the schema of a function's inputs after NameArguments, or nil if it has no
// parameter.
func InputSchema(sig *types.Signature) *Schema {
	return variablesSchema(slices.Collect(sig.Params().Variables()))
}

// variablesSchema returns the schema of the only variable, or that of a struct of all.
func variablesSchema(variables []*types.Var) *Schema {
	switch len(variables) {
	case 0:
		return nil
	case 1:
		return SchemaOf(variables[0].Type())
	}
	s, maker := &Schema{Kind: Struct}, new(schemaMaker)
	for i, v := range variables {
		s.Fields = append(s.Fields, SchemaField{argumentName(v.Name(), i), maker.schema(v.Type())})
		s.Omits = s.Omits || s.Fields[i].Schema.Omits
	}
	return s
}

func isErrorType(t types.Type) bool { return types.Identical(t, types.Universe.Lookup("error").Type()) }

// schemaMaker makes the schema of one type.
type schemaMaker struct {
	enclosing []types.Type // the types around the current one
	fields    int          // number of fields so far

	unexported bool // include the unexported fields of the user's types
}

func (m *schemaMaker) schema(t types.Type) *Schema {
	t = types.Unalias(t)
	isRecursive := slices.ContainsFunc(m.enclosing, func(outer types.Type) bool { return types.Identical(outer, t) })
	if isRecursive || len(m.enclosing) == maxSchemaLevels {
		return &Schema{Kind: Other}
	}
	m.enclosing = append(m.enclosing, t)
	defer func() { m.enclosing = m.enclosing[:len(m.enclosing)-1] }()
	if s := schemaByMethod(t); s != nil {
		return s
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return basicSchema(u)
	case *types.Pointer:
		s := m.schema(u.Elem())
		s.IsPointer = true
		return s
	case *types.Interface:
		return &Schema{Kind: Any}
	case *types.Array:
		return m.collection(List, nil, u.Elem())
	case *types.Slice:
		if types.Identical(u.Elem().Underlying(), types.Typ[types.Byte]) && schemaByMethod(u.Elem()) == nil {
			return &Schema{Kind: Bytes}
		}
		return m.collection(List, nil, u.Elem())
	case *types.Map:
		if key := keySchema(u.Key()); key != nil {
			return m.collection(Map, key, u.Elem())
		}
	case *types.Struct:
		return m.structSchema(u)
	}
	return &Schema{Kind: Other}
}

// collection returns the schema of a List or Map.
func (m *schemaMaker) collection(k Kind, key *Schema, elem types.Type) *Schema {
	s := &Schema{Kind: k, Key: key, Elem: m.schema(elem)}
	s.Omits = s.Elem.Omits
	return s
}

// WritesItself reports whether the JSON of a type does not follow from its structure.
func WritesItself(t types.Type) bool { return schemaByMethod(t) != nil }

// schemaByMethod returns the schema of a type whose JSON does not follow from its structure, or
// else nil.
func schemaByMethod(t types.Type) *Schema {
	target := types.Unalias(t)
	if p, ok := target.(*types.Pointer); ok {
		target = types.Unalias(p.Elem())
	}
	switch name := types.TypeString(target, nil); {
	case name == "time.Duration":
		return &Schema{Kind: Integer, Bits: 64, Duration: true}
	case isTimeMethod(methodOf(t, "MarshalJSON")): // also of a struct that embeds a time
		return &Schema{Kind: Time}
	case name == "encoding/json.Number", hasJSONWriter(t):
		return &Schema{Kind: Other}
	case isErrorType(t), hasValueMethod(t, "MarshalText"):
		return &Schema{Kind: String}
	case methodOf(t, "MarshalText") != nil: // encoding/json calls it only for some values
		return &Schema{Kind: Other}
	}
	return nil
}

// methodOf returns a method of a type or of a pointer to it, or nil.
func methodOf(t types.Type, name string) *types.Func {
	obj, _, _ := types.LookupFieldOrMethod(t, true /* addressable */, nil, name)
	method, _ := obj.(*types.Func)
	return method
}

// hasValueMethod reports whether a type has a method even for a value that is not addressable.
func hasValueMethod(t types.Type, name string) bool {
	obj, _, _ := types.LookupFieldOrMethod(t, false /* addressable */, nil, name)
	_, ok := obj.(*types.Func)
	return ok
}

// hasJSONWriter reports whether a type or its pointer has its own method to write JSON. It is the
// counterpart of plainjson.WritesJSON for go/types. As there, the MarshalJSONTo of json.Number does
// not count.
func hasJSONWriter(t types.Type) bool {
	streams := methodOf(t, "MarshalJSONTo")
	return methodOf(t, "MarshalJSON") != nil || (streams != nil && streams.Pkg().Path() != "encoding/json")
}

// isTimeMethod reports whether a method, which can be nil, comes from package time.
func isTimeMethod(method *types.Func) bool {
	return method != nil && method.Pkg().Path() == "time"
}

func basicSchema(b *types.Basic) *Schema {
	switch info := b.Info(); {
	case info&(types.IsString|types.IsComplex) != 0:
		return &Schema{Kind: String}
	case info&types.IsBoolean != 0:
		return &Schema{Kind: Bool}
	case info&types.IsInteger != 0:
		return &Schema{Kind: Integer, Bits: bitsOf(b), Unsigned: info&types.IsUnsigned != 0}
	case info&types.IsFloat != 0:
		return &Schema{Kind: Float, Bits: bitsOf(b)}
	}
	return &Schema{Kind: Other}
}

func bitsOf(b *types.Basic) int { return 8 * int(types.SizesFor("gc", "amd64").Sizeof(b)) }

// keySchema returns the schema of the keys of a map, or nil if they have no text.
func keySchema(key types.Type) *Schema {
	b, basic := key.Underlying().(*types.Basic)
	switch hasText := hasValueMethod(key, "MarshalText"); {
	case basic && !hasText && b.Info()&types.IsInteger != 0:
		return basicSchema(b)
	case basic, hasText:
		return &Schema{Kind: String}
	}
	return nil
}

func (m *schemaMaker) structSchema(s *types.Struct) *Schema {
	written := writtenFields(s, m.unexported)
	if m.fields+len(written) > maxSchemaFields {
		return &Schema{Kind: Other}
	}
	m.fields += len(written)
	out := &Schema{Kind: Struct}
	for _, f := range written {
		field := SchemaField{f.name, m.schema(f.typ)}
		omitted := omissionOf(f, field.Schema, written)
		if f.quoted {
			field.Schema = &Schema{Kind: String}
		}
		field.Schema.Omission = omitted
		out.Omits = out.Omits || omitted != nil || field.Schema.Omits
		out.Fields = append(out.Fields, field)
	}
	return out
}

// writtenField is a field that encoding/json writes.
type writtenField struct {
	name     string
	typ      types.Type
	pointers string // the result of embeddedPointerChain for the field

	quoted, omitEmpty, omitZero bool
}

// writtenFields returns the fields of a struct and of the structs that it embeds. With unexported,
// it adds the user's unexported fields, unless another field has the same name apart from case.
func writtenFields(s *types.Struct, unexported bool) (written []*writtenField) {
	fields := jsonfields.OfChecked(s)
	for _, f := range fields {
		// isRival and isTaken look for another field with the name of f.
		isRival := func(other jsonfields.Field[types.Type]) bool {
			return other.Fate == jsonfields.Shown && strings.EqualFold(other.Key, f.Name)
		}
		isTaken := func() bool {
			return slices.ContainsFunc(fields, isRival) || slices.ContainsFunc(written, func(w *writtenField) bool { return strings.EqualFold(w.name, f.Name) })
		}
		isAdded := unexported && f.Fate == jsonfields.Unexported && isUsersData(jsonfields.Vars(s, f.Path)[len(f.Path)-1]) && !isTaken()
		if f.Fate == jsonfields.Shown || isAdded {
			written = append(written, &writtenField{
				name: f.Key, typ: f.Type, pointers: embeddedPointerChain(s, f.Path), omitEmpty: f.OmitEmpty, omitZero: f.OmitZero,
				quoted: f.Quoted && !hasJSONWriter(f.Type),
			})
		}
	}
	return written
}

// isUsersData reports whether the user has declared a field, and whether it is more than a lock, a
// function or a channel.
func isUsersData(field *types.Var) bool {
	switch field.Type().Underlying().(type) {
	case *types.Signature, *types.Chan:
		return false
	}
	isLock := strings.HasPrefix(strings.TrimPrefix(types.TypeString(field.Type(), nil), "*"), "sync.")
	return field.Name() != "_" && field.Pkg().Name() == "main" && !isLock
}

// fieldIndex returns the position of the field that encoding/json takes for a key, or -1.
func fieldIndex(fields []SchemaField, key string) int {
	if i := slices.IndexFunc(fields, func(f SchemaField) bool { return f.Name == key }); i >= 0 {
		return i
	}
	return slices.IndexFunc(fields, func(f SchemaField) bool { return strings.EqualFold(f.Name, key) })
}

// Split returns the value of each field in the valid JSON of a struct. ok is false if the JSON has
// anything else.
func (s *Schema) Split(object json.RawMessage) (values []json.RawMessage, ok bool) {
	values = make([]json.RawMessage, len(s.Fields))
	for key, value := range Parts(object) {
		i := fieldIndex(s.Fields, key)
		if i < 0 || values[i] != nil {
			return nil, false
		}
		values[i] = value
	}
	return values, object[0] == '{'
}
