package records

import (
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
)

// begins reports whether r begins with one of the signatures, in which ? stands for any byte.
// It waits for a byte only if all earlier ones match, because a pipe may have delivered only
// one short line.
func begins(r *bufio.Reader, signatures ...string) bool {
next:
	for _, s := range signatures {
		for i := range len(s) {
			if b, err := r.Peek(i + 1); err != nil || s[i] != '?' && b[i] != s[i] {
				continue next
			}
		}
		return true
	}
	return false
}

// isZstd reports whether r begins with a frame of zstd, or with a skippable frame (RFC 8878).
func isZstd(r *bufio.Reader) bool {
	first, err := r.Peek(1)
	return begins(r, "\x28\xb5\x2f\xfd") || err == nil && first[0]&0xf0 == 0x50 && begins(r, "?\x2a\x4d\x18")
}

// decompress returns the content of a file, and the name of its compression if it has one.
func decompress(in io.Reader, codecs Codecs) (*bufio.Reader, string, error) {
	r := bufio.NewReaderSize(&steadyReader{r: in}, firstBuffer)
	var unpacked io.Reader
	var name string
	var err error
	switch {
	case begins(r, "\x1f\x8b"):
		name = "gzip"
		unpacked, err = gzip.NewReader(r)
	case isZstd(r) && codecs == nil:
		return nil, "", errNoCodecs
	case isZstd(r):
		name = "zstd"
		unpacked, err = codecs.Unzstd(r)
	case begins(r, "BZh?1AY&SY", "BZh?\x17\x72\x45\x38\x50\x90"): // a block, or the end of an empty file
		name, unpacked = "bzip2", bzip2.NewReader(r)
	default:
		return r, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("is not complete or damaged: %s: %w", name, err)
	}
	return bufio.NewReaderSize(&steadyReader{r: &decompressor{unpacked, name}}, firstBuffer), name, nil
}

// decompressor adds the name of the compression to errors.
type decompressor struct {
	r    io.Reader
	name string
}

func (u *decompressor) Read(b []byte) (int, error) {
	n, err := u.r.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("the %s file is not complete or damaged: %w", u.name, err)
	}
	return n, err
}

// steadyReader returns either bytes or an error, and repeats an error for ever. So a look ahead
// cannot swallow an error, and no caller sees an error before it needs more bytes.
type steadyReader struct {
	r   io.Reader
	err error
}

func (s *steadyReader) Read(p []byte) (n int, err error) {
	const patience = 100 // as in package bufio
	for try := 0; n == 0 && s.err == nil; try++ {
		n, s.err = s.r.Read(p)
		if n == 0 && s.err == nil && try == patience {
			s.err = io.ErrNoProgress
		}
	}
	if n > 0 {
		return n, nil
	}
	return 0, s.err
}

// The signatures of the formats that need a Source.
const (
	zipSignature     = "PK\x03\x04"
	parquetSignature = "PAR1\x15" // the last byte begins a page or the footer
)

const notText = ", not text; records can hold such content as base64 strings in JSON"

// binarySignatures lists the signatures of files that are not text.
var binarySignatures = []struct {
	signature, name string
	weak            bool // a text can begin like this
}{
	{zipSignature, "a zip archive or a workbook; --format xlsx reads a workbook", false},
	{parquetSignature, "a Parquet file; --format parquet reads it", false},
	{"\xd0\xcf\x11\xe0", "an old Excel workbook (.xls); save it as .xlsx or CSV", false},
	{"SQLite format 3\x00", "an SQLite database; export the table as CSV", false},
	{"%PDF-?.", "a PDF file" + notText, true},
	{"\x89PNG\r\n", "a PNG picture" + notText, false},
	{"\xff\xd8\xff", "a JPEG picture" + notText, false},
	{"GIF8?a", "a GIF picture" + notText, true},
	{"\xfd7zXZ\x00", "compressed with xz; unpack it with xz -d, or compress it with gzip or zstd", false},
	{"\x04\x22\x4d\x18", "compressed with lz4; unpack it with lz4 -d, or compress it with gzip or zstd", false},
	{"\xff\xfe\x00\x00", "text in UTF-32; save it as UTF-8", false},
	{"\x00\x00\xfe\xff", "text in UTF-32; save it as UTF-8", false},
}

// refuseBinary returns an error if the signature of a file shows that it is not text. named
// means that a flag or the extension names a format.
func refuseBinary(r *bufio.Reader, named bool) error {
	for _, b := range binarySignatures {
		if !(b.weak && named) && begins(r, b.signature) {
			return fmt.Errorf("this is %s", b.name)
		}
	}
	return nil
}
