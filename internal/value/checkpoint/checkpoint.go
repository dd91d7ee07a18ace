// Package checkpoint encodes the values that handlers and cells save as checkpoints.
//
// It uses the encoding of namespaces instead of JSON, because an attempt must continue with exactly the
// value that was saved: with private fields, NaN, large integers in interfaces and shared pointers. It
// refuses a value that it could not restore, and a variable of another type.
package checkpoint

import (
	"errors"
	"fmt"
	"reflect"

	"farm/internal/value"
)

// MaxBytes is the greatest size of an encoded checkpoint. It equals scheduler.MaxCheckpointBytes.
const MaxBytes = 1 << 20

// ErrTooLarge is the error for a value above MaxBytes.
var ErrTooLarge = fmt.Errorf("the checkpoint has more than %d bytes, which is the limit: save less", MaxBytes)

// Encode encodes v, or the variable to which it points.
func Encode(v any) ([]byte, error) {
	at := reflect.ValueOf(v)
	if at.Kind() != reflect.Pointer && v != nil {
		at = reflect.New(at.Type())
		at.Elem().Set(reflect.ValueOf(v))
	}
	if v == nil || at.IsNil() {
		return nil, errors.New("the checkpoint is nil")
	}
	units, err := value.Encode(root(at), value.CodecLimits{MaxBytes: MaxBytes})
	if e, ok := errors.AsType[*value.LimitError](err); ok && e.Limit == MaxBytes {
		return nil, ErrTooLarge
	}
	if err != nil {
		return nil, err
	}
	return units[0].Data, nil
}

// CheckTarget returns an error unless v is a pointer that Decode can use.
func CheckTarget(v any) error {
	if at := reflect.ValueOf(v); at.Kind() != reflect.Pointer || at.IsNil() {
		return fmt.Errorf("a checkpoint is loaded through a pointer to a variable, but the argument is a %T or nil", v)
	}
	return nil
}

// Decode replaces the variable to which v points. After an error the variable is unchanged. v must have
// passed CheckTarget.
func Decode(data []byte, v any) error {
	at := reflect.ValueOf(v)
	if err := value.Decode(data, root(at), value.CodecLimits{MaxBytes: MaxBytes}); err != nil {
		return fmt.Errorf("the checkpoint does not fit a variable of type %s: %w", at.Type().Elem(), err)
	}
	return nil
}

func root(pointer reflect.Value) []value.Root {
	return []value.Root{{Name: "checkpoint", Value: pointer.Elem()}}
}
