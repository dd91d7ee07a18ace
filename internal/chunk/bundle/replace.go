package bundle

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// A task starts in an empty folder, so it cannot know that the name of its file is taken in the
// user's folder. An OutDir therefore replaces an existing file only if nothing is lost:
//
//   - The old file has the same content as the new one.
//   - The task has received the old file as it is now, and so edits it in place.
//   - The old file is a product: farm has written it, and nobody has changed it. The ledger, a
//     record in the user's cache folder, knows that, or else the farm still keeps a created file
//     with the same name and content.
//
// In all other cases the new file is a conflict, and goes below ConflictFolder.

type overwriteKey struct{}

// WithOverwrite returns a context for which Overwrites is true.
func WithOverwrite(ctx context.Context) context.Context {
	return context.WithValue(ctx, overwriteKey{}, true)
}

// Overwrites reports whether the user lets created files replace any file.
func Overwrites(ctx context.Context) bool { return ctx.Value(overwriteKey{}) != nil }

// Products yields the bundles of created files that the farm still keeps. It may leave out a bundle
// if the callback wanted returns false for its entries.
type Products func(wanted func([]Entry) bool) iter.Seq[*Reader]

// checksum identifies the content of a file in all processes. It detects edits, but no forgery.
type checksum struct {
	size             int64
	ieee, castagnoli uint32 // processors compute both quickly
}

// Write implements io.Writer.
func (c *checksum) Write(p []byte) (int, error) {
	c.size += int64(len(p))
	c.ieee = crc32.Update(c.ieee, crc32.IEEETable, p)
	c.castagnoli = crc32.Update(c.castagnoli, crc32.MakeTable(crc32.Castagnoli), p)
	return len(p), nil
}

func checksumOfFile(path string) (sum checksum, err error) {
	f, err := os.Open(path)
	if err != nil {
		return sum, err
	}
	defer f.Close()
	_, err = io.Copy(&sum, f)
	return sum, err
}

// mayTakeName reports whether a staged entry can have its name without the loss of an existing
// file. It can also return true if the write is bound to fail, as when a folder has the name of a
// file. The method move then reports that error.
func (d *OutDir) mayTakeName(f *staged) bool {
	path := inFolder(d.path, f.Name)
	old, err := os.Stat(path)
	switch {
	case d.Overwrite, f.keepsExisting:
		return true
	case errors.Is(err, syscall.ENOTDIR): // a file has the name of one of its folders
		return false
	case f.Kind == Folder:
		return err != nil || old.IsDir()
	case err == nil && old.IsDir(): // move reports the error
		return true
	// There is no regular file to lose, but a link of the user must stay.
	case err != nil || !old.Mode().IsRegular():
		return !isLink(path)
	}
	_, isFromThisDelivery := d.written[versionOf(old)]
	if isFromThisDelivery || d.hasReceived(f, old) {
		return true
	}
	content, err := checksumOfFile(path)
	return err == nil && (content == f.checksum || d.isProduct(d.factOf(f.Name, content)))
}

// hasReceived reports whether the task or job that has created a staged file had received the old
// file. The ID of a retry, or of a task of a loop, extends the ID of the task or loop that has
// received the files, so each prefix of the ID that ends before a slash counts too.
func (d *OutDir) hasReceived(f *staged, old fs.FileInfo) bool {
	receivers := append(slices.Collect(Parents(f.origin.Task)), f.origin.Task, f.origin.Job)
	return slices.ContainsFunc(receivers, func(id string) bool { return d.ledger.has(sentFact(id, f.Name, versionOf(old))) })
}

// factOf returns the writtenFact for a name in the folder.
func (d *OutDir) factOf(name string, content checksum) fact {
	return writtenFact(filepath.Join(d.fence.out, filepath.FromSlash(name)), content)
}

// isProduct reports whether farm has produced a file, which is given as its writtenFact. It asks
// the ledger, and then searches the bundles that the farm keeps. All calls together read each
// bundle at most once.
func (d *OutDir) isProduct(wanted fact) bool {
	if d.ledger.has(wanted) {
		return true
	}
	if d.Products == nil {
		return false
	}
	if d.search.next == nil {
		d.search.found = map[fact]bool{}
		hasFileInFolder := func(entries []Entry) bool { return slices.ContainsFunc(entries, d.isInFolder) }
		d.search.next, d.search.stop = iter.Pull(d.Products(hasFileInFolder))
	}
	for !d.search.found[wanted] {
		product, more := d.search.next()
		if !more {
			return false
		}
		_ = product.Each(d.recordProduct) // the farm may have removed the bundle meanwhile
	}
	return true
}

// productSearch is the progress of an OutDir through its Products.
type productSearch struct {
	next  func() (*Reader, bool) // nil before the search
	stop  func()
	found map[fact]bool // the products for which isInFolder is true
}

// isInFolder reports whether the folder has a file with the name and the size of an entry.
func (d *OutDir) isInFolder(e Entry) bool {
	old, err := os.Stat(inFolder(d.path, e.Name))
	return err == nil && e.Kind != Folder && old.Size() == e.Size
}

// recordProduct adds a file of a kept bundle to d.search.found, if the folder may have that file.
func (d *OutDir) recordProduct(e Entry, content io.Reader) error {
	if !d.isInFolder(e) {
		return nil
	}
	var sum checksum
	_, err := io.Copy(&sum, content)
	if err == nil {
		d.search.found[d.factOf(e.Name, sum)] = true
	}
	return err
}
