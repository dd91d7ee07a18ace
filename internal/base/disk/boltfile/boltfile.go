// Package boltfile makes it safe to create and open bbolt files. bbolt writes the first pages
// of a new file in place: a process that dies meanwhile leaves a file that never opens. And
// bbolt does not notice damage of its own data, which [Check] finds.
package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"
)

// ErrShort is returned by Prepare for a file that has lost its end. bbolt reads through
// a memory mapping, so it would crash on such a file.
var ErrShort = errors.New("the end of the file is missing")

// IsDamage reports whether an error is ErrShort or ErrDamaged.
func IsDamage(err error) bool { return errors.Is(err, ErrShort) || errors.Is(err, ErrDamaged) }

// Prepare makes sure that bbolt can open the file. It creates a file that does not exist,
// and creates a file again whose creation was interrupted. A crash leaves a complete file
// or none. Prepare returns ErrDamaged if a meta page or the free list is damaged, and reads
// no other pages. Nothing else may use the file during the call.
func Prepare(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return create(path)
	}
	if err != nil {
		return err
	}
	complete, err := isComplete(f)
	if complete {
		_, err = checkHead(f)
		return errors.Join(err, f.Close())
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return create(path)
}

// create makes an empty database under a temporary name, and renames it to path.
func create(path string) error {
	temporary := path + ".new"
	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bbolt.Open(temporary, 0o600, nil)
	if err != nil {
		return err
	}
	if err := errors.Join(db.Close(), os.Rename(temporary, path)); err != nil {
		return err
	}
	folder, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// isComplete reports whether the creation of a file was completed.
func isComplete(f *os.File) (complete bool, err error) {
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	first, err := readMeta(f, 0)
	if err != nil {
		return false, err
	}
	second, err := readMeta(f, 1)
	if err != nil {
		return false, err
	}
	if info.Size() <= initialPages*int64(os.Getpagesize()) {
		// The first transaction overwrites the first meta page. If that page still has the
		// transaction number 0, the file has never held anything.
		if first.valid && first.transaction == 0 {
			return false, nil
		}
		if blank, err := isBlank(f, info.Size()); err != nil || blank {
			return false, err
		}
	}
	if need := max(first.minFileSize(), second.minFileSize()); info.Size() < need {
		return false, fmt.Errorf("%w: %s has %d bytes and needs %d", ErrShort, f.Name(), info.Size(), need)
	}
	return true, nil
}

// isBlank reports whether a file consists of whole pages that have only zeros.
func isBlank(f *os.File, size int64) (bool, error) {
	b := make([]byte, size)
	_, err := f.ReadAt(b, 0)
	return len(bytes.Trim(b, "\x00")) == 0 && size%int64(os.Getpagesize()) == 0, err
}

// A bbolt file begins with two meta pages. After a page header of 16 bytes each has:
// magic, version, page size and flags, 4 bytes each; the root bucket, 16 bytes; the page
// of the free list; the number of pages in use; the number of the transaction; and after
// metaBytes their checksum.
const (
	magic        = 0xED0CDAED
	metaBytes    = 72
	initialPages = 4 // pages of a file without transactions; no file has fewer

	// Offsets in a meta page.
	pageSizeAt    = 24
	rootAt        = 32
	freeListAt    = 48
	pagesAt       = 56
	transactionAt = 64
)

// meta has the fields of a meta page that tell whether its file is complete.
type meta struct {
	valid       bool
	pages       uint64
	transaction uint64
}

func readMeta(f *os.File, page int64) (meta, error) {
	b := make([]byte, metaBytes)
	if _, err := f.ReadAt(b, page*int64(os.Getpagesize())); err != nil && !errors.Is(err, io.EOF) {
		return meta{}, err
	}
	const maxPages = 1 << 40 // a greater number can only be damage
	m := meta{pages: native.Uint64(b[pagesAt:]), transaction: native.Uint64(b[transactionAt:])}
	hasMagic := native.Uint32(b[headerBytes:]) == magic
	m.valid = hasMagic && int(native.Uint32(b[pageSizeAt:])) == os.Getpagesize() && m.pages < maxPages
	return m, nil
}

// minFileSize is the least size in bytes of a file with this meta page.
func (m meta) minFileSize() int64 {
	if !m.valid {
		return initialPages * int64(os.Getpagesize())
	}
	return int64(m.pages) * int64(os.Getpagesize())
}
