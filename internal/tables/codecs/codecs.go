// Package codecs has the compressions and the encodings of text, whose libraries are large.
// Programs that use farm/tasks link package scan, and must stay small. So scan does not import this
// package, and gets the codecs from its caller.
package codecs

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"farm/internal/tables/scan"
)

// maxZstdWindow limits the memory that a compressed file can ask for.
const maxZstdWindow = 128 << 20

// All implements scan.Codecs.
type All struct{}

// Unzstd returns the content of a zstd stream.
func (All) Unzstd(r io.Reader) (io.Reader, error) {
	return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecoderLowmem(true))
}

// Decoder returns the transformer from an encoding to UTF-8.
func (All) Decoder(name string) (transform.Transformer, error) {
	e, err := encodingNamed(name)
	if err != nil {
		return nil, err
	}
	if e == unicode.UTF8 { // its decoder would replace invalid bytes
		return transform.Nop, nil
	}
	return transform.Chain(e.NewDecoder(), noReplacements{}), nil
}

// noReplacements fails at U+FFFD, which a decoder writes for the bytes that its encoding does not
// define.
type noReplacements struct{ transform.NopResetter }

func (noReplacements) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	before, _, found := bytes.Cut(src, []byte("\uFFFD"))
	nDst, nSrc, err = transform.Nop.Transform(dst, before, atEOF)
	if found && err == nil {
		err = scan.ErrUndefined
	}
	return nDst, nSrc, err
}

func encodingNamed(name string) (encoding.Encoding, error) {
	e, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("--encoding %q is not known; examples are utf-8, utf-16le, windows-1252, iso-8859-15, gbk, shift_jis", name)
	}
	return e, nil
}

// CheckEncoding returns an error if no encoding has this name. The empty name is valid.
func CheckEncoding(name string) error {
	if name == "" {
		return nil
	}
	_, err := encodingNamed(name)
	return err
}

// Compress returns a writer for the compression "gzip" or "zstd", and otherwise nil.
func Compress(to io.Writer, compression string) (io.WriteCloser, error) {
	switch compression {
	case "gzip":
		return gzip.NewWriter(to), nil
	case "zstd":
		return zstd.NewWriter(to, zstd.WithEncoderConcurrency(1))
	}
	return nil, nil
}
