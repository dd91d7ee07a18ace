package console

import (
	"fmt"

	"farm/internal/base/text/present"
)

// Visible returns text of a user for lists and messages; see [present.Visible].
func Visible(s string) string { return present.Visible(s) }

// Columns returns the number of terminal columns that a text fills.
func Columns(s string) int { return present.Columns(s) }

// truncate shortens a text to a number of columns.
func truncate(s string, most int) string { return present.Truncate(s, most) }

// QuoteStart returns the beginning of a text in quotes, for messages.
func QuoteStart(s string) string {
	const most = 60
	if len(s) > most {
		return fmt.Sprintf("%q…", s[:most])
	}
	return fmt.Sprintf("%q", s)
}
