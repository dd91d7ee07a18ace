package bundle

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
)

// Create creates the file or folder of an entry below root, with its missing parent folders. It
// fails if the file exists. The permissions follow the umask, unless the entry has a mode.
func Create(root *os.Root, e Entry, content io.Reader) error {
	const eager = false // nothing syncs the file
	return create(root, e, content, eager)
}

// writebackBytes is the number of bytes after which an eager fileWriter makes the kernel start
// writing to the disk.
const writebackBytes = 2 << 20

// fileWriter hides the method ReadFrom of a file, which would allocate a buffer of its own for each
// tiny file.
type fileWriter struct {
	file *os.File
	// eager is set for a file that will be synced. Its bytes then go to the disk step by step,
	// because one large sync at its end would hold up the syncs of a local farm.
	eager   bool
	waiting int // bytes since the last call of startWriting
}

func (w *fileWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	w.waiting += n
	if w.eager && w.waiting >= writebackBytes {
		startWriting(w.file)
		w.waiting = 0
	}
	return n, err
}

// create is Create with a choice of fileWriter.eager.
func create(root *os.Root, e Entry, content io.Reader, eager bool) error {
	if e.Kind == Folder {
		return root.MkdirAll(e.Name, 0o777)
	}
	perm := fs.FileMode(0o666)
	if e.Kind == Executable {
		perm = 0o777
	}
	perm = cmp.Or(e.Mode, perm)
	var f *os.File
	err := withParents(root, e.Name, func() (err error) {
		// Without O_NONBLOCK, package os sets and clears that flag with four system calls.
		f, err = root.OpenFile(e.Name, os.O_WRONLY|os.O_CREATE|os.O_EXCL|syscall.O_NONBLOCK, perm)
		return err
	})
	if err != nil {
		return err
	}
	buffer := make([]byte, min(e.Size+1, bufferBytes)) // CopyBuffer panics for an empty buffer
	_, err = io.CopyBuffer(&fileWriter{file: f, eager: eager}, content, buffer)
	if e.Mode != 0 {
		_ = f.Chmod(e.Mode) // some file systems have no modes, and the file is at least as private
	}
	return errors.Join(err, f.Close())
}

// withParents calls create. If the folder of name is missing, it creates that and calls create
// again.
func withParents(root *os.Root, name string, create func() error) error {
	if err := create(); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := root.MkdirAll(path.Dir(name), 0o777); err != nil {
		return err
	}
	return create()
}
