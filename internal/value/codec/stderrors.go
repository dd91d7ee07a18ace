package codec

import (
	"archive/tar"
	"compress/flate"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"math"
	"net/netip"
	"net/url"
	"reflect"
	"regexp/syntax"
	"sync"
	"time"
	"unsafe"
)

// This file lets variables hold the errors of the standard library. Some of these errors have a
// field of the type reflect.Type or reflect.Value, so the file also has the encodings of those two.

// ErrorTypes returns, by their ids, the error types of the standard library that StdTypes lacks,
// and the types of their fields. They are encoded field by field, like extendedTypes.
var ErrorTypes = sync.OnceValue(func() map[string]reflect.Type {
	list := []error{
		&json.UnmarshalTypeError{}, &json.InvalidUnmarshalError{}, &json.UnsupportedTypeError{}, &json.UnsupportedValueError{},
		&json.MarshalerError{}, &url.Error{}, url.EscapeError(""), url.InvalidHostError(""), &syntax.Error{}, &fs.PathError{},
		hex.InvalidByteError(0), flate.CorruptInputError(0),
		// These calls fail with errors of private types.
		errorOf(time.ParseDuration("")), errorOf(netip.ParseAddr("")), errorOf(netip.ParsePrefix("")),
		tar.NewWriter(io.Discard).WriteHeader(&tar.Header{Size: -1}),
	}
	m := map[string]reflect.Type{StoredID(reflectValue): reflectValue} // keeps addNamedTypes from adding the types of its fields
	for _, err := range list {
		addNamedTypes(reflect.TypeOf(err), m)
	}
	return m
})

func errorOf[T any](_ T, err error) error { return err }

// Errors of the packages json, xml and asn1 have fields of these types.
var (
	reflectType  = reflect.TypeFor[reflect.Type]()
	reflectValue = reflect.TypeFor[reflect.Value]()
)

// A reflect.Type that denotes T is stored as a sample, which is the zero value of
// struct{ Of *T `json:"-"` }. So the bytes describe T like any other type, and their JSON is {},
// like that of a reflect.Type. The struct does not implement reflect.Type, so a release without
// this rule refuses to decode it.
const (
	sampleField = "Of"
	sampleTag   = `json:"-"`
)

// nilPointerTo returns a nil *T for a reflect.Type that denotes T. That is the field Of of its
// sample, the struct described above.
func nilPointerTo(v reflect.Value) reflect.Value {
	return reflect.Zero(reflect.PointerTo(v.Interface().(reflect.Type)))
}

// samplePlan returns the plan of the sample whose field has the given plan.
func samplePlan(pointer *Plan) *Plan {
	p := &Plan{Kind: Struct, Fields: []Field{{Name: sampleField, Tag: sampleTag, Plan: pointer}}}
	p.Type = reflect.StructOf([]reflect.StructField{{Name: sampleField, Type: pointer.Type, Tag: sampleTag}})
	p.ID = UnnamedID(p)
	p.Finish()
	return p
}

// typeOfSample returns the reflect.Type that a sample stands for. The value is meant for a
// reflect.Type, so any struct with a single pointer field counts as a sample. Other values are
// returned unchanged.
func typeOfSample(v reflect.Value) reflect.Value {
	if v.Kind() != reflect.Struct || v.NumField() != 1 || v.Field(0).Kind() != reflect.Pointer {
		return v
	}
	return reflect.ValueOf(v.Field(0).Type().Elem())
}

// reflectValueEncoding stores a reflect.Value with a float, such as the NaN in a
// json.UnsupportedValueError, as the 4 or 8 bytes of the number. The zero Value has no bytes.
var reflectValueEncoding = &Encoding{
	Check: func(p unsafe.Pointer) string {
		v := *(*reflect.Value)(p)
		if !v.IsValid() || v.Type() == BasicTypes[Float32] || v.Type() == BasicTypes[Float64] {
			return ""
		}
		return "a reflect.Value with a " + v.Type().String()
	},
	Encode: func(p unsafe.Pointer) ([]byte, error) {
		switch v := *(*reflect.Value)(p); v.Kind() {
		case reflect.Float32:
			return binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(v.Float()))), nil
		case reflect.Float64:
			return binary.LittleEndian.AppendUint64(nil, math.Float64bits(v.Float())), nil
		}
		return nil, nil
	},
	Decode: func(p unsafe.Pointer, b []byte) error {
		v := (*reflect.Value)(p)
		switch len(b) {
		case 0:
			*v = reflect.Value{}
		case 4:
			*v = reflect.ValueOf(math.Float32frombits(binary.LittleEndian.Uint32(b)))
		case 8:
			*v = reflect.ValueOf(math.Float64frombits(binary.LittleEndian.Uint64(b)))
		default:
			return errors.New("it is not a number")
		}
		return nil
	},
	ToJSON:   func([]byte) (any, error) { return map[string]any{}, nil },
	FromJSON: func(unsafe.Pointer, []byte) error { return errors.New("a reflect.Value cannot be set") },
}
