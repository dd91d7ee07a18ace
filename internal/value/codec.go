package value

import (
	"go/types"
	"reflect"

	"farm/internal/value/internal/codec"
)

// Variables and their bytes.
type (
	// Codec encodes and decodes with limits and an engine.
	Codec = codec.Codec
	// CodecLimits restricts the values that Encode writes and Decode accepts.
	CodecLimits = codec.Limits
	// Root is one variable of a namespace.
	Root = codec.Root
	// Unit is the encoding of one variable, or of several variables that share memory.
	Unit = codec.Unit
)

// The parts that an engine supplies.
type (
	// Engine converts between the values that an interpreter stores in interfaces and Go values.
	Engine = codec.Engine
	// FuncEngine is an Engine that can store function values.
	FuncEngine = codec.FuncEngine
	// Func describes a function value.
	Func = codec.Func
	// Captured is a variable that a function has captured.
	Captured = codec.Captured
	// Boxer is the Engine for yaegi.
	Boxer = codec.Boxer
	// Host has variables of this process that cells can use, such as os.Stdout.
	Host = codec.Host
)

// The errors.
type (
	// UnserializableError is returned for a value that cannot be stored.
	UnserializableError = codec.UnserializableError
	// CorruptError is returned for bytes that are damaged, or have other types than requested.
	CorruptError = codec.CorruptError
	// ChangedError is returned if a type has changed since its value was encoded, other than by new
	// fields.
	ChangedError = codec.ChangedError
	// LimitError is returned for a value that exceeds a limit.
	LimitError = codec.LimitError
	// JSONError is returned for JSON that does not fit a type.
	JSONError = codec.JSONError
	// CycleError is returned for a value that has no JSON, because it contains itself or is nested
	// too deeply.
	CycleError = codec.CycleError
	// MethodError is returned if the JSON of a value needs a method that only an engine can call.
	MethodError = codec.MethodError
	// MismatchError is returned if a type cannot hold a value without a loss.
	MismatchError = codec.MismatchError
)

// Defaults of CodecLimits.
const (
	DefaultMaxBytes = codec.DefaultMaxBytes
	DefaultMaxDepth = codec.DefaultMaxDepth
	DefaultMaxNodes = codec.DefaultMaxNodes
)

// RemedyUnlock is the Remedy of an UnserializableError for a locked mutex.
const RemedyUnlock = codec.RemedyUnlock

// Encode encodes variables with a Codec that has no engine.
func Encode(roots []Root, lim CodecLimits) ([]Unit, error) { return codec.Encode(roots, lim) }

// EncodeInPlace returns the unit of a slice in two parts, of which the second is the slice's own
// memory. Both are nil unless the elements are stored as they are in memory.
func EncodeInPlace(v reflect.Value) (beginning, elements []byte) { return codec.EncodeInPlace(v) }

// Decode decodes a unit with a Codec that has no engine.
func Decode(data []byte, roots []Root, lim CodecLimits) error { return codec.Decode(data, roots, lim) }

// Check returns a *CorruptError unless Decode accepts a unit that a client has made. next returns
// its pieces in order.
func Check(size int, next func() ([]byte, error)) error { return codec.Check(size, next) }

// HasOnlyData reports whether the types of a unit exclude interfaces, functions and channels. Check
// accepts such a unit also if an engine has made it.
func HasOnlyData(unit []byte) bool { return codec.HasOnlyData(unit) }

// Types returns the beginning of a unit that describes its types. It serves as a sample of them.
func Types(unit []byte) (sample []byte, err error) {
	defer codec.RecoverError(&err)
	r := codec.Reader{Data: unit}
	r.ReadHeader()
	return unit[:r.Offset], nil
}

// TypeString returns the type of a root as Go source.
func TypeString(data []byte, index int) (s string, err error) { return codec.TypeString(data, index) }

// DeclaredTypes returns the types of the namespace that a unit mentions.
func DeclaredTypes(data []byte) (names []string, err error) { return codec.DeclaredTypes(data) }

// ChangedLength returns an error if an array in the type t has another length than in an encoded
// value.
func ChangedLength(data []byte, t types.Type) *ChangedError { return codec.ChangedLength(data, t) }

// HeldTypes returns the types of the values in the interfaces of a unit, except for those that need
// an engine.
func HeldTypes(data []byte) ([]reflect.Type, error) { return codec.HeldTypes(data) }

// FindsType reports whether Decode finds a named type of the standard library without an engine.
func FindsType(pkg, name string) bool { return codec.FindsType(pkg, name) }

// UnstorableReason returns the reason why a variable of a type can only hold nil, or "".
func UnstorableReason(t types.Type) string { return codec.UnstorableReason(t) }

// CheckGoVersion returns an error if this version of Go has changed a standard type whose private
// fields are stored.
func CheckGoVersion() error { return codec.CheckGoVersion() }

// ClearCache frees the cached descriptions of types.
func ClearCache() { codec.ClearCache() }

// IsStandIn reports whether yaegi uses a struct type to represent an interface.
func IsStandIn(rt reflect.Type) bool { return codec.IsStandIn(rt) }

// IsWrapper reports whether yaegi uses a type to give its values the methods of a standard
// interface.
func IsWrapper(rt reflect.Type) bool { return codec.IsWrapper(rt) }
