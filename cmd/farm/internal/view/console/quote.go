package console

import "fmt"

// QuoteStart returns the beginning of a text in quotes, for messages.
func QuoteStart(s string) string {
	const most = 60
	if len(s) > most {
		return fmt.Sprintf("%q…", s[:most])
	}
	return fmt.Sprintf("%q", s)
}
