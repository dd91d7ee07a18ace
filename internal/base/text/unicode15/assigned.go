package unicode15

import (
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

var assigned = rangetable.Assigned("15.0.0")

// Has reports whether r is a character of Unicode 15.0.
func Has(r rune) bool { return r < utf8.RuneSelf || unicode.Is(assigned, r) }
