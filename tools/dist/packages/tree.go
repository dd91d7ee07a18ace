package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/klauspost/compress/gzip"
)

// fileTree has files by their relative paths. Their attributes do not depend on the user, the umask
// or the clock of the machine.
type fileTree map[string]treeFile

type treeFile struct {
	data   []byte
	mode   int64
	owner  int // user and group
	folder bool
}

func (t fileTree) add(name string, data []byte) { t[name] = treeFile{data: data, mode: 0o644} }

// all yields the files and all folders above them, each folder before its content.
func (t fileTree) all(yield func(string, treeFile) bool) {
	whole := fileTree{}
	for name := range t {
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			whole[dir] = treeFile{mode: 0o755, folder: true}
		}
	}
	maps.Copy(whole, t)
	for _, name := range slices.Sorted(maps.Keys(whole)) {
		if !yield(name, whole[name]) {
			return
		}
	}
}

// tar returns an archive in which all names begin with prefix.
func (t fileTree) tar(prefix string, modified time.Time) ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, f := range t.all {
		h := &tar.Header{Name: prefix + name, Size: int64(len(f.data)), Mode: f.mode, Uid: f.owner, Gid: f.owner, ModTime: modified}
		if f.folder {
			h.Name, h.Typeflag = h.Name+"/", tar.TypeDir
		}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return archive.Bytes(), err
}

// write creates the files in an empty folder.
func (t fileTree) write(dir string, modified time.Time) (err error) {
	for name, f := range t.all {
		file := filepath.Join(dir, name)
		if f.folder {
			err = os.Mkdir(file, 0o700)
		} else {
			err = os.WriteFile(file, f.data, 0o600)
		}
		if err != nil {
			return err
		}
	}
	for name, f := range t.all { // a second pass, because a new file changes the time of its folder
		file := filepath.Join(dir, name)
		err = errors.Join(err, os.Chmod(file, fs.FileMode(f.mode)), os.Chtimes(file, modified, modified))
	}
	return err
}

func compress(data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.ModTime = time.Unix(0, 0)
	_, _ = w.Write(data) // writing to a buffer cannot fail
	_ = w.Close()
	return b.Bytes()
}
