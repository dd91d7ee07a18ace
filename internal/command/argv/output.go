package argv

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"unicode/utf8"
)

// MaxOutput is the largest standard output of a command in bytes.
const MaxOutput = 64 << 20

// OutputType takes the place of a Go type in the results of commands. A fold or a dependent task
// then reads the output, and not its JSON.
const OutputType = "command output"

// maxEscapeBytes is how much longer than base64 the escapes may make a string. Without this limit,
// a large output of control characters would grow to six times its size.
const maxEscapeBytes = 1 << 20

// EncodeOutput returns the result of a command with this standard output: a JSON string for text in
// UTF-8, and {"base64":"…"} for other bytes and for megabytes of control characters.
func EncodeOutput(out []byte) json.RawMessage {
	escapedSize, base64Size := len(out), base64.StdEncoding.EncodedLen(len(out))
	for _, c := range out {
		escapedSize += max(len(escapes[c])-1, 0)
	}
	if escapedSize > base64Size+maxEscapeBytes || !utf8.Valid(out) {
		b := append(make([]byte, 0, base64Size+len(`{"base64":""}`)), `{"base64":"`...)
		return append(base64.StdEncoding.AppendEncode(b, out), `"}`...)
	}
	b := append(make([]byte, 0, escapedSize+len(`""`)), '"')
	for _, c := range out {
		if e := escapes[c]; e != "" {
			b = append(b, e...)
		} else {
			b = append(b, c)
		}
	}
	return append(b, '"')
}

// escapes has the text for each byte that a JSON string cannot contain.
var escapes = func() (e [256]string) {
	const hex = "0123456789abcdef"
	for c := range ' ' { // the control characters
		e[c] = `\u00` + string([]byte{hex[c>>4], hex[c&15]})
	}
	e['\n'], e['\r'], e['\t'], e['"'], e['\\'] = `\n`, `\r`, `\t`, `\"`, `\\`
	return e
}()

// DecodeOutput returns the standard output that the result of a command contains.
func DecodeOutput(result json.RawMessage) ([]byte, error) {
	var text string
	var binary struct {
		Base64 []byte `json:"base64"`
	}
	switch {
	case len(result) > 0 && result[0] == '"' && json.Unmarshal(result, &text) == nil:
		return []byte(text), nil
	case json.Unmarshal(result, &binary) == nil && binary.Base64 != nil:
		return binary.Base64, nil
	}
	return nil, fmt.Errorf("the result %.64q is not the output of a command", []byte(result))
}
