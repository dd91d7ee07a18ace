package present

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

// cutMark stands for the omitted part of a text or value.
const cutMark = "…"

// Clip cuts text after at most limit bytes, and marks the cut.
func Clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:max(limit, 0)] + cutMark
}

// Count formats an integer of any type with commas.
func Count(n any) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Noun returns a regular noun, with an s unless the integer n is 1.
func Noun(n any, noun string) string {
	if fmt.Sprint(n) == "1" {
		return noun
	}
	return noun + "s"
}

// Plural returns an integer with a regular noun: "1 task", "2 tasks".
func Plural(n any, noun string) string { return Count(n) + " " + Noun(n, noun) }

// Visible returns text of a user for lists and messages. Characters that would move the
// cursor, change colours or reverse the text appear as in JSON, for example \u001b. Line
// breaks and tabs remain.
func Visible(s string) string {
	hidden := func(r rune) bool {
		isControl := unicode.IsControl(r) && r != '\n' && r != '\t'
		isSeparator := r == '\u2028' || r == '\u2029' // of lines and of paragraphs
		return r == utf8.RuneError || isControl || isSeparator || unicode.Is(unicode.Bidi_Control, r)
	}
	if strings.IndexFunc(s, hidden) < 0 {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case r != utf8.RuneError && hidden(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		i += n
	}
	return b.String()
}

// Columns returns the number of terminal columns that a text fills. Chinese characters and
// emoji fill two columns, and combining accents none.
func Columns(s string) int {
	n := 0
	for _, r := range s {
		n += columnsOf(r)
	}
	return n
}

func columnsOf(r rune) int {
	if r < 0x300 { // before the first combining accent
		return 1
	}
	if unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf) { // combining marks and invisible format characters
		return 0
	}
	if k := width.LookupRune(r).Kind(); k == width.EastAsianWide || k == width.EastAsianFullwidth {
		return 2
	}
	return 1
}

// Truncate shortens a text to a number of columns.
func Truncate(s string, most int) string {
	if Columns(s) <= most {
		return s
	}
	n := 1 // one column for the mark …
	for i, r := range s {
		n += columnsOf(r)
		if n > most {
			return s[:i] + "…"
		}
	}
	return s
}

// oneLine is like Visible, but also escapes line breaks, tabs, and the characters that XML lacks.
func oneLine(s string) string { return lineEscapes.Replace(Visible(s)) }

var lineEscapes = strings.NewReplacer("\n", `\n`, "\t", `\t`, "\ufffe", `\ufffe`, "\uffff", `\uffff`)

// EscapeHTML returns the content of an HTML element that shows text on one line. MathJax finds no
// formula in it, because each character that can begin one has an element of its own.
func EscapeHTML(text string) string { return htmlEscapes.Replace(oneLine(text)) }

var htmlEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&#34;", "'", "&#39;", "$", "<span>$</span>", `\`, `<span>\</span>`)

// noMath has the classes of elements that MathJax 2 and 3 skip.
const noMath = "tex2jax_ignore mathjax_ignore"
