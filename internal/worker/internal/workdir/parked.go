package workdir

import (
	"cmp"
	"io"
	"os"

	"farm/internal/agent/attempts"
)

// parkedBundle is the path of a bundle with the files of one call on the fast path of a loop. It
// waits on the disk until the end of the loop's round. A round can have thousands, so none keeps a
// file open.
type parkedBundle string

// ReadAt implements io.ReaderAt.
func (path parkedBundle) ReadAt(p []byte, offset int64) (int, error) {
	file, err := os.Open(string(path))
	if err != nil {
		return 0, err
	}
	defer file.Close()
	return file.ReadAt(p, offset)
}

// park puts the bundle into a file of its own. The report must have no Release yet.
func (c *collector) park(report *attempts.Report) error {
	path := c.dir.newPath()
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	free := func() { _ = os.Remove(path) } // otherwise the next Open removes it
	if err := cmp.Or(c.write(file), file.Close()); err != nil {
		free()
		return err
	}
	report.Files = io.NewSectionReader(parkedBundle(path), 0, c.index.Size())
	report.Release = func() { go free() } // the agent calls Release under its lock
	return nil
}
