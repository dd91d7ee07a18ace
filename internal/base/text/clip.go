package text

import (
	"strings"
	"unicode/utf8"
)

// ellipsis marks text that was cut.
const ellipsis = "..."

// Clip shortens text to at most limit bytes. It cuts between characters, and ends text that
// it cut with "...".
func Clip(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return Cut(s, limit-len(ellipsis)) + ellipsis
}

// Cut returns the longest beginning of s that has at most limit bytes and does not end in
// the middle of a character.
func Cut(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for n := limit; n > limit-utf8.UTFMax && n > 0; n-- {
		if utf8.RuneStart(s[n]) {
			return s[:n]
		}
	}
	return s[:limit] // not UTF-8 at all
}

// Valid returns s with U+FFFD in place of each run of bytes that are not valid UTF-8.
func Valid(s string) string { return strings.ToValidUTF8(s, string(utf8.RuneError)) }
