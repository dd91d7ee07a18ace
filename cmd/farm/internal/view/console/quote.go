package console

import "fmt"

// QuoteStart returns the beginning of a text in quotes, for messages.
func QuoteStart(s string) string {
	const maxBytes = 60
	if len(s) > maxBytes {
		return fmt.Sprintf("%q…", s[:maxBytes])
	}
	return fmt.Sprintf("%q", s)
}
