package scan

import (
	"bytes"

	"golang.org/x/text/transform"
)

// pythonWords has farm's notation for the words with which Python writes floats that JSON lacks.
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
	inString, escaped bool
}

func (f *pythonFilter) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	// No string continues after a line end, so whole lines without such a word need no closer look.
	lines := src[:bytes.LastIndexByte(src[:min(len(src), len(dst))], '\n')+1]
	if len(lines) > 0 && !mayHavePythonWord(lines) {
		nSrc = copy(dst, lines)
		nDst, f.inString, f.escaped = nSrc, false, false
	}
	n := f.copyPlain(dst[nDst:], src[nSrc:])
	nDst, nSrc = nDst+n, nSrc+n
	for nSrc < len(src) {
		if nDst == len(dst) {
			return nDst, nSrc, transform.ErrShortDst
		}
		switch c := src[nSrc]; {
		case f.inString:
			// A string ends at a quotation mark that is not escaped, or at the end of the line.
			f.inString, f.escaped = c != '\n' && (f.escaped || c != '"'), !f.escaped && c == '\\'
		case c == '"':
			f.inString, f.escaped = true, false
		// The byte can begin one of pythonWords. c|0x20 is the lower case of a letter.
		case c == '-' || c|0x20 == 'n' || c|0x20 == 'i':
			word, isComplete := wordAt(src[nSrc:])
			if !isComplete && !atEOF {
				return nDst, nSrc, transform.ErrShortSrc
			}
			isKey := bytes.HasPrefix(src[nSrc+len(word):], []byte{':'})
			if notation, ok := pythonWords[string(word)]; ok && !isKey {
				if len(notation) > len(dst)-nDst {
					return nDst, nSrc, transform.ErrShortDst
				}
				nDst, nSrc = nDst+copy(dst[nDst:], notation), nSrc+len(word)
				continue
			}
		}
		dst[nDst] = src[nSrc]
		nDst, nSrc = nDst+1, nSrc+1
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
		inString = inString != (bytes.Count(plain, []byte{'"'})%2 == 1)
		if hasEscape && !inString {
			return 0
		}
		rest = escaped[min(1, len(escaped)):]
	}
	f.inString = inString
	return copy(dst, part)
}

// wordAt returns the first byte of b with the letters after it. It reports whether b is long enough
// to tell if this is one of pythonWords.
func wordAt(b []byte) (word []byte, isComplete bool) {
	n := 1
	for n < len(b) && n <= len("-Infinity") && b[n]|0x20 >= 'a' && b[n]|0x20 <= 'z' {
		n++
	}
	return b[:n], n < len(b)
}
