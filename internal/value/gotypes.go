package value

import (
	"reflect"

	"farm/internal/value/internal/gotypes"
	"farm/internal/value/internal/valuejson"
	"farm/internal/value/schema"
)

type (
	// CellResult has the forms in which the result of a cell reaches a client.
	CellResult = gotypes.CellResult
	// Receiver is a struct of a compiled program whose fields are variables of a namespace.
	Receiver = gotypes.Receiver
	// Replacement is a value from JSON that is about to replace a stored value of the same type.
	Replacement = gotypes.Replacement
	// TypeScope is a namespace that receives the types of another program.
	TypeScope = gotypes.TypeScope
)

// InGoForm is the mark of a type that a namespace holds without its JSON methods.
const InGoForm = gotypes.InGoForm

// Mode selects the rules by which a Go value travels to another type. The numbers are part of
// farm's API. The type is no alias, because its methods take the ReadOptions of this package.
type Mode gotypes.Mode

// The modes. [gotypes.Mode] has their rules.
const (
	Loose    = Mode(gotypes.Loose)
	Plain    = Mode(gotypes.Plain)
	Exact    = Mode(gotypes.Exact)
	Argument = Mode(gotypes.Argument)
)

// Encode encodes a Go value as a unit with one root.
func (m Mode) Encode(v reflect.Value) ([]byte, error) { return gotypes.Mode(m).Encode(v) }

// EncodeAndWarn is Encode for a client. It calls warn if the stored value may surprise its user.
func (m Mode) EncodeAndWarn(v reflect.Value, warn func(message string)) ([]byte, error) {
	return gotypes.Mode(m).EncodeAndWarn(v, warn)
}

// Decode converts a root to the type of a variable, and sets that variable.
func (m Mode) Decode(c Codec, unit []byte, index int, to Root) error {
	return gotypes.Mode(m).Decode(c, unit, index, to)
}

// DecodeAndWarn is Decode for a client. It calls warn, which can be nil, if the conversion may
// surprise its user.
func (m Mode) DecodeAndWarn(c Codec, unit []byte, index int, to Root, warn func(message string)) (err error) {
	return gotypes.Mode(m).DecodeAndWarn(c, unit, index, to, warn)
}

// Elements lets a caller decode a slice into memory of its choice. The function is nil if the root
// needs ToGo or Decode.
func (m Mode) Elements(unit []byte, index int, slice reflect.Type, opt MarshalOptions) (n int, fill func(reflect.Value) error) {
	return gotypes.Mode(m).Elements(unit, index, slice, opt)
}

// Convert encodes the first root of a unit with the type of the first root of the sample.
func (m Mode) Convert(sample, unit []byte, opt ReadOptions) ([]byte, error) {
	return gotypes.Mode(m).Convert(sample, unit, valuejson.ReadOptions(opt))
}

// ConvertKnownFields is Convert that ignores the fields for which the type has no place, and names
// the first of them.
func (m Mode) ConvertKnownFields(sample, unit []byte, opt ReadOptions) (data []byte, ignored []string, err error) {
	return gotypes.Mode(m).ConvertKnownFields(sample, unit, valuejson.ReadOptions(opt))
}

// Declare declares the types of a unit's first root in a scope, and returns the value with these
// types.
func (m Mode) Declare(unit []byte, scope TypeScope) (data []byte, typ string, err error) {
	return gotypes.Mode(m).Declare(unit, scope)
}

// DeclareTypes is Declare for the beginning of a unit. It returns the static header of the
// converted value.
func DeclareTypes(unit []byte, scope TypeScope) (header []byte, typ string, err error) {
	return gotypes.DeclareTypes(unit, scope)
}

// Infer converts the first root of a unit to a type that needs no declaration.
func (m Mode) Infer(unit []byte) (data []byte, typ string, err error) {
	return gotypes.Mode(m).Infer(unit)
}

// Widen converts a struct that no longer fits the map type which Infer has chosen. It returns no
// data for other values.
func (m Mode) Widen(typ string, unit []byte) (data []byte, wider string, err error) {
	return gotypes.Mode(m).Widen(typ, unit)
}

// InferUnit is Infer of the zero Mode.
func InferUnit(unit []byte) (data []byte, typ string, err error) { return gotypes.InferUnit(unit) }

// FromGo is Encode of the mode Argument.
func FromGo(v any) (data []byte, err error) { return gotypes.FromGo(v) }

// ToGo sets the variable that v points to from a root. It follows json.Unmarshal, and also sets all
// that JSON lacks.
func ToGo(data []byte, index int, v any, opt MarshalOptions) error {
	return gotypes.ToGo(data, index, v, opt)
}

// Numbers returns a root as a Go value whose types have no names, or a *MismatchError if it has
// more than numbers in lists.
func Numbers(unit []byte, index int) (reflect.Value, error) { return gotypes.Numbers(unit, index) }

// IsVersionOf reports whether the type of a unit is another version of the type of the sample.
func IsVersionOf(sample, unit []byte) (is bool) { return gotypes.IsVersionOf(sample, unit) }

// IsZero reports whether a root of a unit has the zero value. It reports false for an incomplete
// unit.
func IsZero(unit []byte, root int) bool { return gotypes.IsZero(unit, root) }

// Caches has the values that Receiver.TakeCaches has removed.
type Caches = gotypes.Caches

// HasStructure reports whether a variable has the structure of a unit's only root, perhaps with
// further fields.
func HasStructure(unit []byte, v Root) (has bool) { return gotypes.HasStructure(unit, v) }

// SharesUnexported reports whether the root of a unit and a variable have an unexported field at
// the same place.
func SharesUnexported(unit []byte, v Root) (shares bool) { return gotypes.SharesUnexported(unit, v) }

// ReadsJSON reports whether encoding/json would call a method outside the standard library for a
// value.
func ReadsJSON(v any) bool { return gotypes.ReadsJSON(v) }

// CheckJSON returns a *MismatchError if the JSON of a root would lack an unexported field, or would
// change a text.
func CheckJSON(unit []byte, index int) (err error) { return gotypes.CheckJSON(unit, index) }

// ForeignJSON returns a warning if the JSON of a root differs from what the methods of its types
// would write, or "".
func ForeignJSON(unit []byte, index int, methods func(name, method string) bool) string {
	return gotypes.ForeignJSON(unit, index, methods)
}

// CheckShown returns a warning if the JSON of a root lacks data, and a *MismatchError if it has
// only {} for that data.
func CheckShown(unit []byte, index int, j []byte, opt MarshalOptions) (warning string, err error) {
	return gotypes.CheckShown(unit, index, j, opt)
}

// CompleteJSON adds the unexported fields to the JSON of a result, if that is possible.
func CompleteJSON(unit, j []byte, opt MarshalOptions) []byte {
	return gotypes.CompleteJSON(unit, j, opt)
}

// MayHaveGaps reports whether JSON can lack a part of a unit. It needs only the beginning of the
// unit.
func MayHaveGaps(unit []byte) bool { return gotypes.MayHaveGaps(unit) }

// NewReceiver returns a zero struct of the given type, or an *UnserializableError for a field that
// no namespace can keep.
func NewReceiver(rt reflect.Type, others []reflect.Type, importable []string, lim CodecLimits) (*Receiver, error) {
	return gotypes.NewReceiver(rt, others, importable, lim)
}

// DescribeParameters adds the types of parameters to a description, and returns them by their Go
// types.
func DescribeParameters(to *schema.Description, list []reflect.Type) map[reflect.Type]schema.Ref {
	return gotypes.DescribeParameters(to, list)
}
