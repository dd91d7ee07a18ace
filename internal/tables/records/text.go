package records

import (
	"bytes"
	"fmt"
)

var newline = []byte{'\n'}

// blank is the white space of JSON.
const blank = " \t\r\n"

func trimBlank(b []byte) []byte {
	if len(b) > 0 && b[0] > ' ' && b[len(b)-1] > ' ' { // usual, and much faster
		return b
	}
	return bytes.Trim(b, blank)
}

// quote quotes a text for a message and shortens it.
func quote[T string | []byte](s T) string {
	const most = 60
	if r := []rune(string(s[:min(len(s), 4*most)])); len(r) > most {
		return fmt.Sprintf("%q…", string(r[:most]))
	}
	return fmt.Sprintf("%q", string(s))
}
