package argv

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// UnmarshalOutput is like json.Unmarshal, for the result of a command.
func UnmarshalOutput(result []byte, v any) error {
	var target reflect.Value
	if p := reflect.ValueOf(v); p.Kind() == reflect.Pointer {
		target = p.Elem()
	}
	return ReadOutput(result, target, func(data []byte) error { return json.Unmarshal(data, v) })
}

// ReadOutput stores the output of a command in the variable to. A string or a slice of bytes gets
// the output unchanged, and a number gets it without the space around it. For other types, and for
// the zero reflect.Value, it calls fromJSON with the output.
func ReadOutput(result json.RawMessage, to reflect.Value, fromJSON func([]byte) error) error {
	out, err := DecodeOutput(result)
	switch {
	case err != nil:
		return err
	case to.Kind() == reflect.String:
		to.SetString(string(out))
	case to.Kind() == reflect.Slice && to.Type().Elem().Kind() == reflect.Uint8:
		to.SetBytes(out)
	case to.CanInt() || to.CanUint() || to.CanFloat():
		if !setNumber(to, strings.TrimSpace(string(out))) {
			err = fmt.Errorf("it is not one number of the type %s; a string takes any output", to.Kind())
		}
	case !utf8.Valid(out) || !json.Valid(out):
		err = errors.New("it is not one JSON value; a string takes any output")
	default:
		err = fromJSON(out)
	}
	if err != nil {
		return fmt.Errorf("the command printed %.80q: %w", out, err)
	}
	return nil
}

// setNumber stores a decimal number in a variable, and reports whether the text is such a number
// and fits the variable's type.
func setNumber(to reflect.Value, text string) bool {
	switch bits := to.Type().Bits(); {
	case to.CanInt():
		n, err := strconv.ParseInt(text, 10, bits)
		to.SetInt(n)
		return err == nil
	case to.CanUint():
		n, err := strconv.ParseUint(text, 10, bits)
		to.SetUint(n)
		return err == nil
	default:
		f, err := strconv.ParseFloat(text, bits)
		to.SetFloat(f)
		return err == nil
	}
}
