package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"

	"farm/fsm"
)

// The first bytes of files.
const (
	ageMagic    = "age-encryption.org/"
	zstdMagic   = "\x28\xb5\x2f\xfd"
	exportMagic = "farmname"
)

// maxWindow limits the memory for decompression, in bytes.
const maxWindow = 128 << 20

// watchedReader is a reader that fails when its context ends, and that remembers its first error.
// Decryption and decompression would report such an error as damage, so their caller looks here.
type watchedReader struct {
	ctx context.Context
	r   io.Reader
	err error // never io.EOF
}

func (w *watchedReader) Read(p []byte) (n int, err error) {
	if err = w.ctx.Err(); err == nil {
		n, err = w.r.Read(p)
	}
	if w.err == nil && err != io.EOF { //nolint:errorlint // a wrapped EOF is a failure
		w.err = err
	}
	return n, err
}

// unpack decrypts and decompresses a backup, and calls use with its header and the snapshot that
// follows.
func unpack(ctx context.Context, r io.Reader, keys []AgeKey, use func(header *fsm.BackupHeader, snapshot io.Reader) error) (d Description, err error) {
	// file watches the given bytes, and content the decrypted and decompressed ones.
	file, content := &watchedReader{ctx: ctx, r: r}, &watchedReader{ctx: ctx}
	// An error of a lower layer causes errors in those above it, so report the lowest one.
	defer func() {
		if err == nil {
			return
		}
		switch {
		case ctx.Err() != nil:
			err = ctx.Err()
		case file.err != nil:
			err = file.err
		case content.err != nil:
			err = damaged(content.err)
		case errors.Is(err, fsm.ErrCorrupt), isTruncated(err):
			err = damaged(err)
		}
	}()
	in := bufio.NewReader(file)
	encrypted := startsWith(in, ageMagic)
	switch {
	case in.Buffered() == 0: // startsWith has tried to fill the buffer
		return d, fmt.Errorf("%w: it is empty", ErrNotBackup)
	case startsWith(in, exportMagic):
		return d, fmt.Errorf(`%w: it is an exported namespace, which "farm ns import" reads`, ErrNotBackup)
	case encrypted:
		plain, err := decrypt(in, keys)
		if err != nil {
			return d, err
		}
		in = bufio.NewReader(plain)
	}
	content.r = in
	if startsWith(in, zstdMagic) {
		decompressor, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return d, err
		}
		defer decompressor.Close()
		content.r = decompressor
	}
	header, err := fsm.ReadBackupHeader(content)
	if err != nil {
		return d, err
	}
	return describe(header, encrypted), use(header, content)
}

func startsWith(r *bufio.Reader, magic string) bool {
	b, _ := r.Peek(len(magic)) // after an error, the next read fails too
	return string(b) == magic
}

func isTruncated(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// damaged returns ErrDamaged with a cause.
func damaged(cause error) error {
	if isTruncated(cause) {
		return fmt.Errorf("%w: its end is missing", ErrDamaged)
	}
	text := cause.Error()
	if _, detail, found := strings.Cut(text, fsm.ErrCorrupt.Error()+": "); found {
		text = detail
	}
	return fmt.Errorf("%w: bytes were changed or are missing (%.300s)", ErrDamaged, text)
}
