package value

import (
	"encoding/json"
	"go/types"
	"reflect"

	"farm/internal/value/internal/codec"
	"farm/internal/value/internal/gotypes"
	"farm/internal/value/internal/valuejson"
)

// Options and results of the functions that write JSON.
type (
	// MarshalOptions are the options of Marshal.
	MarshalOptions = valuejson.MarshalOptions
	// Gaps records the parts of types about which a JSON text says nothing.
	Gaps = valuejson.Gaps
	// ViewLimits restricts the result of View.
	ViewLimits = valuejson.ViewLimits
	// ExportOptions are the options of Export.
	ExportOptions = valuejson.ExportOptions
	// Exported is a value for a data file.
	Exported = valuejson.Exported
	// Loss is a difference between a value and its JSON.
	Loss = valuejson.Loss
	// LossKind is the cause of a Loss.
	LossKind = valuejson.LossKind
)

// Defaults of ViewLimits and MarshalOptions.
const (
	DefaultViewDepth = valuejson.DefaultViewDepth
	DefaultViewBytes = valuejson.DefaultViewBytes
	DefaultMaxJSON   = valuejson.DefaultMaxJSON
)

// The kinds of losses.
const (
	LostPrivate  = valuejson.LostPrivate
	LostSameName = valuejson.LostSameName
	LostEmbedded = valuejson.LostEmbedded
	LostBytes    = valuejson.LostBytes
	LostKey      = valuejson.LostKey
	LostContent  = valuejson.LostContent
	LostText     = valuejson.LostText
	LostDuration = valuejson.LostDuration
	LostZero     = valuejson.LostZero
	LostOmission = valuejson.LostOmission
)

// Marshal returns the complete JSON of a root, as encoding/json would write it.
func Marshal(data []byte, index int, opt MarshalOptions) (json.RawMessage, error) {
	return valuejson.Marshal(data, index, opt)
}

// MarshalExact is Marshal that also reports whether the JSON gives the same value again.
func MarshalExact(data []byte, index int, opt MarshalOptions) (j json.RawMessage, exact bool, err error) {
	return valuejson.MarshalExact(data, index, opt)
}

// MarshalBasic is a short way to the exact JSON of a variable of a predeclared type. It reports
// false for other variables.
func MarshalBasic(typ types.Type, v reflect.Value, maxBytes int) (j json.RawMessage, ok bool) {
	return valuejson.MarshalBasic(typ, v, maxBytes)
}

// MarshalWithMethods returns the JSON of a value in memory, and calls the JSON methods of its
// types.
func MarshalWithMethods(v any, maxBytes int) (json.RawMessage, error) {
	return valuejson.MarshalWithMethods(v, maxBytes)
}

// MarshalResult is MarshalWithMethods with the rules of MarshalOptions.Result.
func MarshalResult(v any, maxBytes int) (json.RawMessage, error) {
	return valuejson.MarshalResult(v, maxBytes)
}

// View returns a root as shortened JSON for people.
func View(data []byte, index int, lim ViewLimits) (j json.RawMessage, err error) {
	return valuejson.View(data, index, lim)
}

// Display returns a root for people if its plain JSON hides a part of it, and nil otherwise.
func Display(data []byte, index int, plain []byte, maxBytes int) []byte {
	return valuejson.Display(data, index, plain, maxBytes)
}

// DisplayWithMethods is like Display for a value in memory, and calls the methods String of its
// types.
func DisplayWithMethods(v reflect.Value, maxBytes int) []byte {
	return valuejson.DisplayWithMethods(v, maxBytes)
}

// HasString reports whether DisplayWithMethods would call a method String.
func HasString(v reflect.Value) bool { return valuejson.HasString(v) }

// Export returns a root as JSON for a data file, and its losses.
func Export(data []byte, index int, opt ExportOptions) (Exported, error) {
	return valuejson.Export(data, index, opt)
}

// HasUnmarshaler reports whether a type or one of its parts has the method UnmarshalJSON or
// UnmarshalText.
func HasUnmarshaler(t reflect.Type) bool { return valuejson.HasUnmarshaler(t) }

// InferJSON encodes JSON as a value whose type follows from the JSON, and returns that type as Go
// source.
func InferJSON(j []byte) (data []byte, typ string, err error) { return valuejson.InferJSON(j) }

// FromJSON encodes JSON as a unit with the type of a root of the sample.
func FromJSON(sample []byte, index int, j []byte) (data []byte, err error) {
	return valuejson.FromJSON(sample, index, j)
}

// DecodeJSON sets an addressable value from JSON.
func DecodeJSON(typ types.Type, v reflect.Value, j []byte) error {
	return valuejson.DecodeJSON(typ, v, j)
}

// ReadOptions are the options for reading JSON. The type is no alias, because its method FromUnit
// needs package gotypes.
type ReadOptions valuejson.ReadOptions

// FromJSON is the function FromJSON with options.
func (opt ReadOptions) FromJSON(sample []byte, index int, j []byte) (data []byte, err error) {
	return valuejson.ReadOptions(opt).FromJSON(sample, index, j)
}

// DecodeJSON is the function DecodeJSON with options.
func (opt ReadOptions) DecodeJSON(typ types.Type, v reflect.Value, j []byte) (err error) {
	return valuejson.ReadOptions(opt).DecodeJSON(typ, v, j)
}

// DecodeWithMethods is like DecodeJSON for a zero value, and calls the JSON methods of its types.
func (opt ReadOptions) DecodeWithMethods(v reflect.Value, j []byte) (err error) {
	return valuejson.ReadOptions(opt).DecodeWithMethods(v, j)
}

// Header returns the static header of the units that FromJSON and Convert make for a sample, or
// their *MethodError.
func (opt ReadOptions) Header(sample []byte) (header []byte, err error) {
	defer codec.RecoverError(&err)
	pl, err := valuejson.PlanOfSample(valuejson.ReadOptions(opt), sample, 0)
	if err != nil {
		return nil, err
	}
	return pl.SingleTable().Header, nil
}

// FromUnit is Convert of the zero Mode, for any root of the sample.
func (opt ReadOptions) FromUnit(sample []byte, index int, unit []byte) (data []byte, err error) {
	return gotypes.FromUnit(valuejson.ReadOptions(opt), sample, index, unit)
}
