// Package unicode15 classifies characters as Unicode 15.0 does, whichever Go version built farm.
//
// Each Go version has its own Unicode tables. Texts in the replicated state and names in a
// namespace must be the same on all nodes, so they follow the tables of Go 1.26.
package unicode15

import (
	"fmt"
	"go/token"
	"io"
	"strconv"
	"strings"
)

func lacks(r rune) bool { return !Has(r) }

// IsIdentifier reports whether s is an identifier in Go 1.26.
func IsIdentifier(s string) bool { return token.IsIdentifier(s) && !strings.ContainsFunc(s, lacks) }

// Quote is strconv.Quote of Go 1.26: it escapes the characters that Unicode 15.0 lacks.
func Quote(s string) string {
	var b strings.Builder
	for _, r := range strconv.Quote(s) {
		if Has(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return b.String()
}

// Sprintf is fmt.Sprintf, except that %q writes arguments of type string with Quote.
func Sprintf(format string, args ...any) string {
	stable := make([]any, len(args))
	for i, arg := range args {
		stable[i] = arg
		if s, ok := arg.(string); ok && strings.ContainsFunc(s, lacks) {
			stable[i] = stableString(s)
		}
	}
	return fmt.Sprintf(format, stable...)
}

// stableString is a string with characters that Unicode 15.0 lacks.
type stableString string

// Format implements fmt.Formatter.
func (t stableString) Format(f fmt.State, verb rune) {
	if verb == 'q' {
		_, _ = io.WriteString(f, Quote(string(t)))
		return
	}
	_, _ = fmt.Fprintf(f, fmt.FormatString(f, verb), string(t))
}
