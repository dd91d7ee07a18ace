package scan

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// hasByteOrderMark reports whether r begins with the byte-order mark of UTF-8 or UTF-16.
func hasByteOrderMark(r *bufio.Reader) bool { return Begins(r, "\xef\xbb\xbf", "\xff\xfe", "\xfe\xff") }

// Decode returns the text of a file. A byte-order mark beats the named encoding, and the empty name
// means UTF-8. limit is the largest size of a record in bytes.
func Decode(r *bufio.Reader, encodingName string, codecs Codecs, limit int) (*Text, error) {
	var decoder transform.Transformer = transform.Nop
	isMarked := hasByteOrderMark(r)
	switch {
	case isMarked: // BOMOverride waits for three bytes, which would hold back a short first line of a pipe
		decoder = unicode.BOMOverride(decoder)
	case encodingName == "" && Begins(r, "\x00", "?\x00"):
		return nil, Errorf(1, "has a NUL byte: text in UTF-16 without a byte-order mark needs --encoding utf-16le or --encoding utf-16be")
	case encodingName == "": // UTF-8 needs no decoder
	case codecs == nil:
		return nil, errNoCodecs
	default:
		var err error
		if decoder, err = codecs.Decoder(encodingName); err != nil {
			return nil, err
		}
	}
	t := newText(transform.NewReader(r, transform.Chain(decoder, &lineEnds{}, utf8Validator{})), 1, limit)
	t.IsPlain = !isMarked && encodingName == ""
	return t, nil
}

// FromUTF16 decodes text, such as source code, if it has the byte-order mark of UTF-16. Other text
// remains unchanged, except that a byte-order mark is removed.
func FromUTF16(in io.Reader) io.Reader {
	return transform.NewReader(in, unicode.BOMOverride(transform.Nop))
}

// ErrUndefined is the error of a decoder for bytes that its encoding does not define.
var ErrUndefined = errors.New("has a byte that this encoding does not define; choose another --encoding")

// decodingError returns an error of the decoders with its line, and other errors unchanged.
func decodingError(err error, line int) error {
	switch {
	case errors.Is(err, encoding.ErrInvalidUTF8):
		return Errorf(line, "is not UTF-8: if the file is text, name its encoding, as in --encoding windows-1252")
	case errors.Is(err, ErrUndefined):
		return &LineError{Line: line, Err: err}
	}
	return err
}

// utf8Validator is encoding.UTF8Validator, but faster for a piece of valid text.
type utf8Validator struct{ transform.NopResetter }

func (utf8Validator) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	if len(src) <= len(dst) && utf8.Valid(src) {
		return copy(dst, src), len(src), nil
	}
	return encoding.UTF8Validator.Transform(dst, src, atEOF)
}

// lineEnds turns carriage returns into newlines if the first line ends in one, as in the files of
// old Macs. In other files a carriage return can be a part of a cell, so it stays.
type lineEnds struct {
	transform.NopResetter
	isKnown bool // the first line end has been seen
	isMac   bool // that line end is a carriage return alone
}

func (l *lineEnds) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	// IndexAny is slow, so IndexByte first checks that there is a line end.
	if !l.isKnown && (bytes.IndexByte(src, '\n') >= 0 || bytes.IndexByte(src, '\r') >= 0) {
		i := bytes.IndexAny(src, "\r\n")
		// Only the byte after the carriage returns tells \r from \r\n and \r\r\n, so wait for it.
		next := bytes.TrimLeft(src[i:], "\r")
		if len(next) == 0 && !atEOF && len(src)-i <= len("\r\r") {
			src = src[:i]
			err = transform.ErrShortSrc
		} else {
			l.isKnown = true
			l.isMac = len(next) == 0 || next[0] != '\n'
		}
	}
	n := copy(dst, src)
	if n < len(src) {
		err = transform.ErrShortDst
	}
	for i := 0; l.isMac && i < n; i++ {
		if dst[i] == '\r' {
			dst[i] = '\n'
		}
	}
	return n, n, err
}
