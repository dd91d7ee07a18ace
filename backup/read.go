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

// watchedReader ends with its context, and keeps its first error, which the layers above it would
// report as damage.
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

// unpack decrypts and decompresses a backup, and calls use with its parts.
func unpack(ctx context.Context, r io.Reader, keys []AgeKey, use func(h *fsm.BackupHeader, snapshot io.Reader) error) (d Description, err error) {
	// file watches the given bytes, and content the decrypted and decompressed ones.
	file, content := &watchedReader{ctx: ctx, r: r}, &watchedReader{ctx: ctx}
	defer func() {
		switch {
		case err == nil:
		case ctx.Err() != nil:
			err = ctx.Err()
		case file.err != nil:
			err = file.err
		case content.err != nil:
			err = damaged(content.err)
		case errors.Is(err, fsm.ErrCorrupt), isCut(err):
			err = damaged(err)
		}
	}()
	in := bufio.NewReader(file)
	encrypted := begins(in, ageMagic)
	switch {
	case in.Buffered() == 0:
		return d, fmt.Errorf("%w: it is empty", ErrNotBackup)
	case begins(in, exportMagic):
		return d, fmt.Errorf(`%w: it is an exported namespace, which "farm ns import" reads`, ErrNotBackup)
	case encrypted:
		plain, err := decrypt(in, keys)
		if err != nil {
			return d, err
		}
		in = bufio.NewReader(plain)
	}
	content.r = in
	if begins(in, zstdMagic) {
		z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return d, err
		}
		defer z.Close()
		content.r = z
	}
	h, err := fsm.ReadBackupHeader(content)
	if err != nil {
		return d, err
	}
	return describe(h, encrypted), use(h, content)
}

func begins(r *bufio.Reader, magic string) bool {
	b, _ := r.Peek(len(magic)) // after an error, the next read fails too
	return string(b) == magic
}

func isCut(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

// damaged returns ErrDamaged with a cause.
func damaged(cause error) error {
	if isCut(cause) {
		return fmt.Errorf("%w: its end is missing", ErrDamaged)
	}
	text := cause.Error()
	if _, detail, found := strings.Cut(text, fsm.ErrCorrupt.Error()+": "); found {
		text = detail
	}
	return fmt.Errorf("%w: bytes were changed or are missing (%.300s)", ErrDamaged, text)
}
