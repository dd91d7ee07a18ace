package records

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
)

// A node of the farm describes the parameters of a function for clients that have no compiler. The
// encoding is a JSON list of encodedType, of which the first is the type itself. Clients and nodes
// of different versions exchange it, so its keys and the numbers of Kind and jsonMethod must keep
// their meaning.

// MaxEncodedType is the greatest size of an encoded Type, in bytes.
const MaxEncodedType = 512 << 10

// encodedType has the fields of a Type. A type that is nested too deep is only a placeholder, a
// stub. Its field Deeper refers to the element of the list that describes it in full.
type encodedType struct {
	Kind     Kind           `json:"kind,omitempty"`
	Name     string         `json:"name,omitempty"`
	Bits     int            `json:"bits,omitempty"`
	Unsigned bool           `json:"unsigned,omitempty"`
	Pointer  bool           `json:"pointer,omitempty"`
	Quoted   bool           `json:"quoted,omitempty"`
	Optional bool           `json:"optional,omitempty"`
	Elem     *encodedType   `json:"elem,omitempty"`
	Fields   []encodedField `json:"fields,omitempty"`
	Private  []string       `json:"private,omitempty"`
	Tuple    bool           `json:"tuple,omitempty"`
	Hidden   []string       `json:"hidden,omitempty"`
	Method   jsonMethod     `json:"method,omitempty"`
	Writes   bool           `json:"writes,omitempty"`
	Array    bool           `json:"array,omitempty"`
	Length   int            `json:"length,omitempty"`
	Renames  bool           `json:"renames,omitempty"`
	Deeper   int            `json:"deeper,omitempty"` // index of the complete description in the list
}

type encodedField struct {
	Name          string      `json:"name"`
	Type          encodedType `json:"type"`
	Tag           string      `json:"tag,omitempty"`
	Column        string      `json:"column,omitempty"`
	BehindPointer bool        `json:"behind_pointer,omitempty"`
}

// Encode returns the encoding of a type from Parameters or TypeOf, or nil if it would exceed
// MaxEncodedType.
func (t *Type) Encode() []byte {
	e := typeEncoder{list: []func() *Type{func() *Type { return t }}, index: map[types.Type]int{}}
	out := []byte{'['}
	// The list grows during the loop, because encode adds the types behind stubs.
	for i := 0; i < len(e.list); i++ {
		b, _ := json.Marshal(e.encode(e.list[i]())) // a tree of plain values always has JSON
		out = append(append(out, b...), ',')
		if len(out) > MaxEncodedType {
			return nil
		}
	}
	out[len(out)-1] = ']'
	return out
}

// typeEncoder gives each deeply nested type one place in the list, so that a recursive type has an
// end.
type typeEncoder struct {
	list  []func() *Type     // returns each element of the encoding
	index map[types.Type]int // positions in list
}

func (e *typeEncoder) encode(t *Type) encodedType {
	out := encodedType{
		Kind: t.Kind, Name: t.Name, Bits: t.Bits, Unsigned: t.Unsigned, Pointer: t.Pointer, Quoted: t.Quoted, Optional: t.Optional,
		Private: t.Private, Tuple: t.Tuple, Hidden: t.Hidden, Method: t.method, Writes: t.hasMarshaler, Array: t.isArray, Length: t.length, Renames: t.hasTags,
	}
	if t.Elem != nil {
		out.Elem = new(e.encode(t.Elem))
	}
	for _, f := range t.Fields {
		out.Fields = append(out.Fields, encodedField{Name: f.Name, Type: e.encode(f.Type), Tag: f.Tag, Column: f.column, BehindPointer: f.behindPointer})
	}
	if t.deeper != nil {
		// Index 0 is the type itself, so 0 means that this type is not in the list yet.
		if e.index[t.goType] == 0 {
			e.index[t.goType] = len(e.list)
			e.list = append(e.list, t.deeper)
		}
		out.Deeper = e.index[t.goType]
	}
	return out
}

// DecodeType returns the type of which Type.Encode has returned the encoding.
func DecodeType(data []byte) (*Type, error) {
	if len(data) > MaxEncodedType {
		return nil, fmt.Errorf("%w: the description of a type has more than %d bytes", ErrLimit, MaxEncodedType)
	}
	var encoded []encodedType
	if err := json.Unmarshal(data, &encoded); err != nil {
		return nil, err
	}
	d := typeDecoder{list: make([]*Type, len(encoded))}
	for i := range encoded {
		d.list[i] = d.decode(&encoded[i])
	}
	if len(encoded) == 0 || d.invalid {
		return nil, errors.New("the description of a type is not valid")
	}
	return d.list[0], nil
}

// typeDecoder turns the elements of an encoding back into types.
type typeDecoder struct {
	list    []*Type
	invalid bool
}

func (d *typeDecoder) decode(e *encodedType) *Type {
	t := &Type{
		Kind: e.Kind, Name: e.Name, Bits: e.Bits, Unsigned: e.Unsigned, Pointer: e.Pointer, Quoted: e.Quoted, Optional: e.Optional,
		Private: e.Private, Tuple: e.Tuple, Hidden: e.Hidden, method: e.Method, hasMarshaler: e.Writes, isArray: e.Array, length: e.Length, hasTags: e.Renames,
	}
	isKnown := e.Kind >= Any && e.Kind <= Other && e.Deeper >= 0 && e.Deeper < len(d.list)
	lacksElem := (e.Kind == List || e.Kind == Map) && e.Elem == nil
	d.invalid = d.invalid || !isKnown || lacksElem
	if e.Elem != nil {
		t.Elem = d.decode(e.Elem)
	}
	for _, f := range e.Fields {
		t.Fields = append(t.Fields, Field{Name: f.Name, Type: d.decode(&f.Type), Tag: f.Tag, column: f.Column, behindPointer: f.BehindPointer})
	}
	if e.Deeper != 0 {
		t.deeper = func() *Type { return d.list[e.Deeper] }
	}
	return t
}
