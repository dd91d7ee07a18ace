package argv

import (
	"bytes"
	"encoding/json"
)

// A record that does not fit a command can still keep its place in a job, as a failed input. Its
// input is then {"farm_unfit":"CAUSE"}. Template.Expand turns that input into a command line that
// prints the cause and fails.

const failingPrefix = `{"farm_unfit":`

// FailingInput returns an input whose run prints the cause and fails, whatever the template is.
func FailingInput(cause string) json.RawMessage {
	text, _ := json.Marshal(cause) // a string has no errors
	return append(append([]byte(failingPrefix), text...), '}')
}

// IsFailing reports whether an input comes from FailingInput.
func IsFailing(input json.RawMessage) bool { return failingLine(input) != nil }

// failingLine returns the arguments for an input from FailingInput, and nil for any other.
func failingLine(input json.RawMessage) []string {
	text, ok := bytes.CutPrefix(input, []byte(failingPrefix))
	var cause string
	if !ok || json.Unmarshal(bytes.TrimSuffix(text, []byte("}")), &cause) != nil {
		return nil
	}
	// 65 is EX_DATAERR of sysexits.h
	return []string{Shell, "-c", `printf '%s\n' "$0" >&2; exit 65`, cause}
}
