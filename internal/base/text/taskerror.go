package text

import (
	"unicode/utf8"

	"farm/internal/api"
)

// TaskError returns the wire form of a task's error. A message that is not valid UTF-8
// travels unchanged in Raw, and with replacements in Message for peers that do not know Raw.
func TaskError(kind, message string, stack []string) *api.TaskError {
	e := &api.TaskError{Kind: Valid(kind), Message: message}
	if !utf8.ValidString(message) {
		e.Message, e.Raw = Valid(message), []byte(message)
	}
	for _, line := range stack {
		e.Stack = append(e.Stack, Valid(line))
	}
	return e
}

// Message returns the message of a task's error as it was before TaskError.
func Message(e *api.TaskError) string {
	if len(e.GetRaw()) > 0 {
		return string(e.Raw)
	}
	return e.GetMessage()
}
