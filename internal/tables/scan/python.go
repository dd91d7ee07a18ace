package scan

import (
	"bytes"

	"golang.org/x/text/transform"
)

// pythonWords maps the bare words that Python writes for floats which JSON lacks to the JSON
// strings that farm uses for them.
var pythonWords = map[string]string{
	"NaN": `"NaN"`, "Infinity": `"+Inf"`, "-Infinity": `"-Inf"`,
	"nan": `"NaN"`, "inf": `"+Inf"`, "-inf": `"-Inf"`,
}

// WithoutPythonWords returns JSON in which farm's notation replaces the words NaN and Infinity.
func WithoutPythonWords(b []byte) []byte {
	if !mayHavePythonWord(b) {
		return b
	}
	out, _, _ := transform.Bytes(&pythonFilter{}, b) // the filter has no errors
	return out
}

func mayHavePythonWord(b []byte) bool {
	return bytes.Contains(b, []byte("NaN")) || bytes.Contains(b, []byte("Inf")) || bytes.Contains(b, []byte("nan")) || bytes.Contains(b, []byte("inf"))
}

// pythonFilter replaces pythonWords outside the strings of JSON.
type pythonFilter struct {
	transform.NopResetter
	inString bool // the next byte is inside a JSON string
	escaped  bool // the previous byte is a backslash that escapes it
}

func (f *pythonFilter) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	// No string continues after a line end, so whole lines without such a word need no closer look.
	lines := src[:bytes.LastIndexByte(src[:min(len(src), len(dst))], '\n')+1]
	if len(lines) > 0 && !mayHavePythonWord(lines) {
		nSrc = copy(dst, lines)
		nDst = nSrc
		f.inString, f.escaped = false, false
	}
	n := f.copyPlain(dst[nDst:], src[nSrc:])
	nDst += n
	nSrc += n
	// The rest goes byte by byte.
	for nSrc < len(src) {
		if nDst == len(dst) {
			return nDst, nSrc, transform.ErrShortDst
		}
		switch c := src[nSrc]; {
		case f.inString:
			// A string ends at a quotation mark that is not escaped, or at the end of the line.
			f.inString = c != '\n' && (f.escaped || c != '"')
			f.escaped = !f.escaped && c == '\\'
		case c == '"':
			f.inString, f.escaped = true, false
		case c == '-' || lower(c) == 'n' || lower(c) == 'i': // it can begin one of pythonWords
			word, isComplete := wordAt(src[nSrc:])
			if !isComplete && !atEOF {
				return nDst, nSrc, transform.ErrShortSrc
			}
			isKey := bytes.HasPrefix(src[nSrc+len(word):], []byte{':'})
			if notation, ok := pythonWords[string(word)]; ok && !isKey {
				if len(notation) > len(dst)-nDst {
					return nDst, nSrc, transform.ErrShortDst
				}
				nDst += copy(dst[nDst:], notation)
				nSrc += len(word)
				continue
			}
		}
		dst[nDst] = src[nSrc]
		nDst++
		nSrc++
	}
	return nDst, nSrc, nil
}

// copyPlain is the fast path within a long line. It copies src up to its last comma if that part
// has none of pythonWords, and returns the number of copied bytes. No word spans a comma.
func (f *pythonFilter) copyPlain(dst, src []byte) int {
	part := src[:bytes.LastIndexByte(src[:min(len(src), len(dst))], ',')+1]
	if f.escaped || bytes.IndexByte(part, '\n') >= 0 || mayHavePythonWord(part) {
		return 0
	}
	inString := f.inString
	for rest := part; len(rest) > 0; {
		plain, escaped, hasEscape := bytes.Cut(rest, []byte{'\\'})
		// An odd number of quotation marks enters or leaves a string.
		if bytes.Count(plain, []byte{'"'})%2 == 1 {
			inString = !inString
		}
		if hasEscape && !inString {
			return 0
		}
		rest = escaped[min(1, len(escaped)):] // skip the escaped byte
	}
	f.inString = inString
	return copy(dst, part)
}

// wordAt returns the first byte of b with the letters after it. It reports whether b is long enough
// to tell if this is one of pythonWords.
func wordAt(b []byte) (word []byte, isComplete bool) {
	n := 1
	for n < len(b) && n <= len("-Infinity") && lower(b[n]) >= 'a' && lower(b[n]) <= 'z' {
		n++
	}
	return b[:n], n < len(b)
}

// lower returns the lower case of an ASCII letter. It turns no other byte into a letter.
func lower(c byte) byte { return c | 0x20 }
