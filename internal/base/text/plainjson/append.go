package plainjson

import (
	"encoding/binary"
	"math"
	"strconv"
	"unicode/utf8"
)

// AppendText appends a string as encoding/json writes it if it does not escape HTML.
func AppendText[S ~string | ~[]byte](b []byte, s S) []byte {
	const hex = "0123456789abcdef"
	b = append(b, '"')
	start := 0 // of the bytes that need no escape and are not yet appended
	for i := 0; i < len(s); {
		c := s[i]
		if c < utf8.RuneSelf {
			if isPlain(c) {
				i += PlainPrefix(s[i:])
				continue
			}
			b = append(b, s[start:i]...)
			switch c {
			case '"', '\\':
				b = append(b, '\\', c)
			case '\b':
				b = append(b, `\b`...)
			case '\f':
				b = append(b, `\f`...)
			case '\n':
				b = append(b, `\n`...)
			case '\r':
				b = append(b, `\r`...)
			case '\t':
				b = append(b, `\t`...)
			default:
				b = append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
			}
			i++
			start = i
			continue
		}
		r, size := utf8.DecodeRuneInString(string(s[i:min(i+utf8.UTFMax, len(s))]))
		switch {
		case r == utf8.RuneError && size == 1:
			b = append(append(b, s[start:i]...), `\ufffd`...)
			start = i + size
		case r == '\u2028' || r == '\u2029':
			b = append(append(b, s[start:i]...), `\u202`...)
			b = append(b, hex[r&15])
			start = i + size
		}
		i += size
	}
	return append(append(b, s[start:]...), '"')
}

// isPlain reports whether a byte is an ASCII character that needs no escape.
func isPlain(c byte) bool { return c >= ' ' && c < utf8.RuneSelf && c != '"' && c != '\\' }

// PlainPrefix returns the number of ASCII characters at the beginning of s that need no escape in a
// JSON string. It examines eight at a time.
func PlainPrefix[S ~string | ~[]byte](s S) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(s); n += 8 {
		w := binary.LittleEndian.Uint64([]byte(s[n : n+8]))
		// Each line tests all eight bytes. A subtraction sets the high bit of the first byte that
		// is less than the subtrahend, and the XOR makes an equal byte zero.
		control := w - ' '*ones
		quote := (w ^ '"'*ones) - ones
		backslash := (w ^ '\\'*ones) - ones
		if (w|control|quote|backslash)&highBits != 0 { // a high bit in w itself is not ASCII
			break
		}
	}
	for n < len(s) && isPlain(s[n]) {
		n++
	}
	return n
}

// AppendFloat appends a number as encoding/json writes it. JSON has no NaN and no infinities,
// so it appends them as strings.
func AppendFloat(b []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(b, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(b, `"+Inf"`...)
	case math.IsInf(f, -1):
		return append(b, `"-Inf"`...)
	}
	format := byte('f')
	abs := math.Abs(f)
	extreme64 := bits == 64 && (abs < 1e-6 || abs >= 1e21)
	extreme32 := bits == 32 && (float32(abs) < 1e-6 || float32(abs) >= 1e21)
	if abs != 0 && (extreme64 || extreme32) {
		format = 'e'
	}
	b = strconv.AppendFloat(b, f, format, -1, bits)
	// encoding/json writes e-9, and strconv writes e-09.
	if n := len(b); format == 'e' && n >= 4 && b[n-4] == 'e' && b[n-3] == '-' && b[n-2] == '0' {
		b[n-2] = b[n-1]
		b = b[:n-1]
	}
	return b
}
