package value

import (
	"errors"
	"fmt"
	"reflect"

	"farm/internal/value/codec"
)

// This file encodes the values that handlers and cells save as checkpoints.
//
// It uses the encoding of namespaces instead of JSON, because an attempt must continue with exactly
// the value that was saved: with private fields, NaN, large integers in interfaces and shared
// pointers. It refuses a value that it could not restore, and a variable of another type.

// MaxCheckpointBytes is the greatest size of an encoded checkpoint. It equals the
// limit of the scheduler, blobs.MaxCheckpointBytes.
const MaxCheckpointBytes = 1 << 20

// ErrCheckpointTooLarge is the error for a value above MaxCheckpointBytes.
var ErrCheckpointTooLarge = fmt.Errorf("the checkpoint has more than %d bytes, which is the limit: save less", MaxCheckpointBytes)

// EncodeCheckpoint encodes v, or the variable to which it points.
func EncodeCheckpoint(v any) ([]byte, error) {
	pointer := reflect.ValueOf(v)
	if pointer.Kind() != reflect.Pointer && v != nil { // the codec needs a variable, so make one
		pointer = reflect.New(pointer.Type())
		pointer.Elem().Set(reflect.ValueOf(v))
	}
	if v == nil || pointer.IsNil() {
		return nil, errors.New("the checkpoint is nil")
	}
	units, err := codec.Encode(checkpointRoots(pointer), codec.Limits{MaxBytes: MaxCheckpointBytes})
	if limitErr, ok := errors.AsType[*codec.LimitError](err); ok && limitErr.Limit == MaxCheckpointBytes {
		return nil, ErrCheckpointTooLarge
	}
	if err != nil {
		return nil, err
	}
	return units[0].Data, nil // one root gives one unit
}

// CheckCheckpointTarget returns an error unless v is a pointer that DecodeCheckpoint can use.
func CheckCheckpointTarget(v any) error {
	if pointer := reflect.ValueOf(v); pointer.Kind() != reflect.Pointer || pointer.IsNil() {
		return fmt.Errorf("a checkpoint is loaded through a pointer to a variable, but the argument is a %T or nil", v)
	}
	return nil
}

// DecodeCheckpoint replaces the variable to which v points. After an error the variable is
// unchanged. v must have passed CheckCheckpointTarget.
func DecodeCheckpoint(data []byte, v any) error {
	pointer := reflect.ValueOf(v)
	if err := codec.Decode(data, checkpointRoots(pointer), codec.Limits{MaxBytes: MaxCheckpointBytes}); err != nil {
		return fmt.Errorf("the checkpoint does not fit a variable of type %s: %w", pointer.Type().Elem(), err)
	}
	return nil
}

// checkpointRoots presents a variable to the codec as if it were the only one of a namespace.
func checkpointRoots(pointer reflect.Value) []codec.Root {
	return []codec.Root{{Name: "checkpoint", Value: pointer.Elem()}}
}
