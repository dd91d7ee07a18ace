package names

import (
	"errors"
	"strings"
)

// tokenIDDigits is the number of hexadecimal digits after the last dot of a TokenID.
const tokenIDDigits = 8

// CheckTokenFilter returns an error unless a filter is empty or the ID of a token. A token's mere
// name would select nothing, as if the token had no tasks. The caller puts the value before the
// text of the error.
func CheckTokenFilter(s string) error {
	dot := strings.LastIndexByte(s, '.')
	digits := s[dot+1:]
	isID := dot >= 0 && len(digits) == tokenIDDigits && strings.Trim(digits, "0123456789abcdef") == ""
	if s != "" && !isID {
		return errors.New(`is not the ID of a token, such as alice.3f9a12c4: "farm token list" and "farm audit" show the IDs`)
	}
	return nil
}
