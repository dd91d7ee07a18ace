package scan

import (
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
)

// Begins reports whether r begins with one of the signatures, in which ? stands for any byte.
// It waits for a byte only if all earlier ones match, because a pipe may have delivered only
// one short line.
func Begins(r *bufio.Reader, signatures ...string) bool {
next:
	for _, s := range signatures {
		for i := range len(s) {
			if b, err := r.Peek(i + 1); err != nil || (s[i] != '?' && b[i] != s[i]) {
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
	// A skippable frame begins with any byte from 0x50 to 0x5f.
	return Begins(r, "\x28\xb5\x2f\xfd") || (err == nil && first[0]&0xf0 == 0x50 && Begins(r, "?\x2a\x4d\x18"))
}

// Decompress returns the content of a file, and the name of its compression if it has one.
func Decompress(in io.Reader, codecs Codecs) (content *bufio.Reader, compression string, err error) {
	r := bufio.NewReaderSize(&stickyErrorReader{r: in}, SampleBytes)
	var unpacked io.Reader
	var name string
	switch {
	case Begins(r, "\x1f\x8b"):
		name = "gzip"
		unpacked, err = gzip.NewReader(r)
	case isZstd(r) && codecs == nil:
		return nil, "", errNoCodecs
	case isZstd(r):
		name = "zstd"
		unpacked, err = codecs.Unzstd(r)
	case Begins(r, "BZh?1AY&SY", "BZh?\x17\x72\x45\x38\x50\x90"): // a block, or the end of an empty file
		name = "bzip2"
		unpacked = bzip2.NewReader(r)
	default:
		return r, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("is not complete or damaged: %s: %w", name, err)
	}
	return bufio.NewReaderSize(&stickyErrorReader{r: &decompressor{r: unpacked, name: name}}, SampleBytes), name, nil
}

// decompressor adds the name of the compression to errors.
type decompressor struct {
	r    io.Reader
	name string
}

func (d *decompressor) Read(b []byte) (int, error) {
	n, err := d.r.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("the %s file is not complete or damaged: %w", d.name, err)
	}
	return n, err
}

// stickyErrorReader returns either bytes or an error, and repeats an error for ever. So a look
// ahead cannot swallow an error, and no caller sees an error before it needs more bytes.
type stickyErrorReader struct {
	r   io.Reader
	err error
}

func (s *stickyErrorReader) Read(p []byte) (n int, err error) {
	const maxEmptyReads = 100 // empty reads in a row, as in package bufio
	for try := 0; n == 0 && s.err == nil; try++ {
		n, s.err = s.r.Read(p)
		if n == 0 && s.err == nil && try == maxEmptyReads {
			s.err = io.ErrNoProgress
		}
	}
	if n > 0 {
		return n, nil
	}
	return 0, s.err
}
