package plainjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Arguments returns the input for a call: null without arguments, the value of a single argument,
// or an array.
func Arguments(args []any) ([]byte, error) {
	switch len(args) {
	case 0:
		return MarshalExact(nil)
	case 1:
		return MarshalExact(args[0])
	}
	return MarshalExact(args)
}

// SplitArguments returns the arguments in the input of a function with several parameters.
func SplitArguments(input []byte, parameters int) ([]json.RawMessage, error) {
	var args []json.RawMessage
	err := json.Unmarshal(input, &args)
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok { // its text names the type of args
		return nil, fmt.Errorf("the input must be a JSON array with %d arguments, but is a JSON %s", parameters, typeErr.Value)
	}
	if err != nil {
		return nil, fmt.Errorf("the input must be a JSON array with %d arguments: %w", parameters, err)
	}
	if len(args) != parameters {
		return nil, fmt.Errorf("the input has %d arguments, but the function has %d parameters", len(args), parameters)
	}
	return args, nil
}

// UnfitMark begins the text that takes the place of an input which does not fit its function. The
// function cannot read that text, so the input fails.
const UnfitMark = "unfit: "

// UnfitCause returns the error for an input that a function cannot read: the cause behind its
// UnfitMark, or else the error of the decoder.
func UnfitCause(input []byte, decoding error) error {
	var text string
	_ = json.Unmarshal(bytes.Trim(input, "[]"), &text) // any other input leaves the text empty
	if cause, isMarked := strings.CutPrefix(text, UnfitMark); isMarked {
		return errors.New(cause)
	}
	return decoding
}
