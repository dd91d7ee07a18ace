package plainjson

import (
	"encoding/json"
	"errors"
	"fmt"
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
