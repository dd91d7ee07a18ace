// Package codecs has the compressions and the encodings of text whose libraries are large. Package records gets
// them from its caller, because programs that use farm/tasks link records.
package codecs

import (
	"compress/gzip"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
)

// maxZstdWindow limits the memory that a compressed file can ask for.
const maxZstdWindow = 128 << 20

// All implements records.Codecs.
type All struct{}

// Unzstd returns the content of a zstd stream.
func (All) Unzstd(r io.Reader) (io.Reader, error) {
	return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecoderLowmem(true))
}

// Decode returns a text as UTF-8, and the canonical name of its encoding. It reads nothing yet.
func (All) Decode(r io.Reader, name string) (text io.Reader, canonical string, err error) {
	e, err := encodingNamed(name)
	if err != nil {
		return nil, "", err
	}
	canonical, _ = htmlindex.Name(e) // the index has a name for each of its encodings
	return e.NewDecoder().Reader(r), canonical, nil
}

func encodingNamed(name string) (encoding.Encoding, error) {
	e, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("--encoding %q is not known; examples are utf-8, utf-16le, windows-1252, iso-8859-15, gbk, shift_jis", name)
	}
	return e, nil
}

// CheckEncoding returns an error if no encoding has this name.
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
