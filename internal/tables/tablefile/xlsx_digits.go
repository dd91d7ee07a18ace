package tablefile

import (
	"slices"
	"strings"
)

// digitPattern is a number format with leading zeros, such as 00000, 000-0000 or "S"000. It makes a
// number a code, whose zeros belong to it.
type digitPattern struct {
	texts    []string // the text before each digit, and the one after the last
	zeros    int      // least number of digits before the point
	fraction int      // least number of digits after it
}

// maxFormatBytes is the largest length of a number format. Excel allows 255 characters.
const maxFormatBytes = 1024

// digitPatternOf returns the pattern of the first section of a number format, or nil if it has no
// leading zeros.
func digitPatternOf(code string) *digitPattern {
	if len(code) > maxFormatBytes {
		return nil
	}
	p, inFraction := &digitPattern{texts: []string{""}}, false
	for rest := code; rest != "" && rest[0] != ';'; {
		sign, text := rest[0], ""
		rest = rest[1:]
		switch {
		case sign == '0' && inFraction:
			p.fraction++
		case sign == '#' && inFraction: // an optional digit
		case sign == '0':
			p.zeros++
			p.texts = append(p.texts, "")
		case sign == '#':
			p.texts = append(p.texts, "")
		case sign == '.' && !inFraction:
			inFraction = true
		case sign == '"':
			text, rest, _ = strings.Cut(rest, `"`)
		case sign == '[': // a colour, a condition or a language
			_, rest, _ = strings.Cut(rest, "]")
		case sign == '\\' && rest != "":
			text, rest = rest[:1], rest[1:]
		case sign == '_' && rest != "": // it leaves space for the next character
			rest = rest[1:]
		case sign >= 0x80 || strings.IndexByte("-+() ", sign) >= 0:
			text = string([]byte{sign})
		default: // a percentage, an exponent, a date and so on
			return nil
		}
		p.texts[len(p.texts)-1] += text
	}
	// A format with a fraction and a text, such as 00.0" kg", shows a measure and not a code.
	if p.zeros < 2 || (inFraction && strings.TrimSpace(strings.Join(p.texts, "")) != "") {
		return nil
	}
	return p
}

// show returns a JSON number in the pattern, with all its digits. It returns "" if the pattern has
// no place for it.
func (p *digitPattern) show(number string) string {
	unsigned, negative := strings.CutPrefix(number, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	hasTexts := strings.TrimSpace(strings.Join(p.texts, "")) != ""
	if strings.Trim(whole+fraction, "0123456789") != "" || hasTexts && (negative || fraction != "") {
		return ""
	}
	whole = strings.Repeat("0", max(0, p.zeros-len(whole))) + whole
	parts := slices.Clone(p.texts)
	for i := len(parts) - 2; i >= 0 && whole != ""; i-- {
		cut := len(whole) - 1
		if i == 0 { // the first place takes all further digits
			cut = 0
		}
		parts[i], whole = parts[i]+whole[cut:], whole[:cut]
	}
	shown := strings.TrimSpace(strings.ToValidUTF8(strings.Join(parts, ""), ""))
	fraction += strings.Repeat("0", max(0, p.fraction-len(fraction)))
	if fraction != "" {
		shown += "." + fraction
	}
	if negative {
		return "-" + shown
	}
	return shown
}
