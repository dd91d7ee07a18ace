package tablefile

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// digitPattern is a number format with leading zeros, such as 00000, 000-0000 or "S"000. It makes a
// number a code, whose zeros belong to it.
type digitPattern struct {
	texts          []string // the text before each digit, and the one after the last
	wholeDigits    int      // least number of digits before the point
	fractionDigits int      // least number of digits after it
}

// maxFormatBytes is the largest length of a number format. Excel allows 255 characters.
const maxFormatBytes = 1024

// digitPatternOf returns the pattern of the first section of a number format, or nil if it has no
// leading zeros. Semicolons separate the sections. In them, 0 is a required digit, and # an
// optional one. The result is also nil for a format that shows no code, such as a date.
func digitPatternOf(code string) *digitPattern {
	if len(code) > maxFormatBytes {
		return nil
	}
	p, inFraction := &digitPattern{texts: []string{""}}, false
	for rest := code; rest != "" && rest[0] != ';'; {
		char, text := rest[0], ""
		rest = rest[1:]
		switch {
		case char == '0' && inFraction:
			p.fractionDigits++
		case char == '#' && inFraction: // an optional digit
		case char == '0':
			p.wholeDigits++
			p.texts = append(p.texts, "")
		case char == '#':
			p.texts = append(p.texts, "")
		case char == '.' && !inFraction:
			inFraction = true
		case char == '"':
			text, rest, _ = strings.Cut(rest, `"`)
		case char == '[': // a colour, a condition or a language
			_, rest, _ = strings.Cut(rest, "]")
		case char == '\\' && rest != "":
			text, rest = rest[:1], rest[1:]
		case char == '_' && rest != "": // it leaves space for the next character
			rest = rest[1:]
		case char >= utf8.RuneSelf || strings.IndexByte("-+() ", char) >= 0:
			text = string([]byte{char})
		default: // a percentage, an exponent, a date and so on
			return nil
		}
		p.texts[len(p.texts)-1] += text
	}
	// A format with a fraction and a text, such as 00.0" kg", shows a measure and not a code.
	if p.wholeDigits < 2 || (inFraction && p.hasTexts()) {
		return nil
	}
	return p
}

// hasTexts reports whether the pattern shows anything besides digits and spaces.
func (p *digitPattern) hasTexts() bool { return strings.TrimSpace(strings.Join(p.texts, "")) != "" }

// show returns a JSON number in the pattern, with all its digits. It returns "" if the pattern has
// no place for it.
func (p *digitPattern) show(number string) string {
	unsigned, negative := strings.CutPrefix(number, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	hasOnlyDigits := strings.Trim(whole+fraction, "0123456789") == ""
	if !hasOnlyDigits || (p.hasTexts() && (negative || fraction != "")) {
		return ""
	}
	whole = strings.Repeat("0", max(0, p.wholeDigits-len(whole))) + whole
	// Put the digits between the texts, from right to left.
	parts := slices.Clone(p.texts)
	for i := len(parts) - 2; i >= 0 && whole != ""; i-- {
		cut := len(whole) - 1
		if i == 0 { // the first place takes all further digits
			cut = 0
		}
		parts[i] += whole[cut:]
		whole = whole[:cut]
	}
	shown := strings.TrimSpace(strings.ToValidUTF8(strings.Join(parts, ""), ""))
	fraction += strings.Repeat("0", max(0, p.fractionDigits-len(fraction)))
	if fraction != "" {
		shown += "." + fraction
	}
	if negative {
		return "-" + shown
	}
	return shown
}
