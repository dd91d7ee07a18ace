package diskreplay

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file models a folder in memory, on which recorded changes are replayed. The model keeps both
// what processes see and what was synced, so it can show the result of a kill or of a power
// failure.

// change is one change in a folder. Paths are relative to the folder.
type change struct {
	kind changeKind
	path string
	to   string // new path of a rename or link
	at   int64  // offset of a write, an allocation or a hole; size of a truncation
	size int64  // bytes of an allocation or a hole
	data []byte // content of a write, or text of a mark
}

type changeKind int

const (
	create        changeKind = iota // creates an empty file if none exists
	createOrEmpty                   // creates an empty file, or empties the existing one
	write
	truncate
	allocate // extends the file to at+size bytes
	punch    // replaces size bytes by zeros
	syncFile
	syncFolder
	rename
	link
	remove
	makeFolder
	mark // no change: the process reports its progress
)

var kindNames = [...]string{"create", "clear", "write", "truncate", "allocate", "punch", "sync", "sync folder", "rename", "link", "remove", "make folder", "mark"}

func (c change) String() string {
	s := kindNames[c.kind] + " " + c.path
	switch c.kind {
	case write:
		s += fmt.Sprintf(" (%d bytes at %d)", len(c.data), c.at)
	case rename, link:
		s += " to " + c.to
	case mark:
		s = fmt.Sprintf("mark %q", c.data)
	}
	return s
}

// file is a file or a folder, with its content and the content that was synced.
type file struct {
	isFolder bool
	data     []byte
	synced   []byte
}

// disk is a folder with its files. It also tracks the state that remains after a power
// failure.
type disk struct {
	files  map[string]*file // by path; two links share one file
	synced map[string]*file // folder entries that were synced
}

func newDisk() *disk {
	root := &file{isFolder: true}
	return &disk{files: map[string]*file{".": root}, synced: map[string]*file{".": root}}
}

// readDisk reads a folder. Everything in it counts as synced.
func readDisk(root string) (*disk, error) {
	d := newDisk()
	err := filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(root, path)
		if err != nil || name == "." {
			return err
		}
		f := &file{isFolder: e.IsDir()}
		if !f.isFolder {
			if f.data, err = os.ReadFile(path); err != nil {
				return err
			}
			f.synced = slices.Clone(f.data)
		}
		d.files[name], d.synced[name] = f, f
		return nil
	})
	return d, err
}

// apply makes one change. It ignores changes that the operating system refused, such as the
// removal of a missing file.
func (d *disk) apply(c change) {
	f := d.files[c.path]
	switch c.kind {
	case makeFolder:
		if f == nil {
			d.files[c.path] = &file{isFolder: true}
		}
		return
	case create, createOrEmpty:
		if f == nil {
			d.files[c.path] = &file{}
		} else if c.kind == createOrEmpty {
			f.data = nil
		}
		return
	case mark:
		return
	}
	if f == nil {
		return
	}
	switch c.kind {
	case write:
		f.extend(c.at + int64(len(c.data)))
		copy(f.data[c.at:], c.data)
	case truncate:
		f.extend(c.at)
		f.data = f.data[:c.at]
	case allocate:
		f.extend(c.at + c.size)
	case punch:
		end := min(c.at+c.size, int64(len(f.data)))
		if c.at < end {
			copy(f.data[c.at:end], make([]byte, end-c.at))
		}
	case syncFile:
		f.synced = slices.Clone(f.data)
	case syncFolder: // makes the present entries of the folder durable, but not their content
		inside := func(path string, _ *file) bool { return path != "." && filepath.Dir(path) == c.path }
		maps.DeleteFunc(d.synced, inside)
		for path, f := range d.files {
			if inside(path, f) {
				d.synced[path] = f
			}
		}
	case rename:
		delete(d.files, c.path)
		d.files[c.to] = f
	case link:
		if d.files[c.to] == nil {
			d.files[c.to] = f
		}
	case remove:
		delete(d.files, c.path)
	}
}

// extend grows the content to at least size bytes. It clears the new bytes, because the
// slice can contain old content behind its end.
func (f *file) extend(size int64) {
	if oldSize := int64(len(f.data)); size > oldSize {
		f.data = slices.Grow(f.data, int(size-oldSize))[:size]
		copy(f.data[oldSize:], make([]byte, size-oldSize))
	}
}

// store writes the folder to root, either as processes see it or as a power failure leaves
// it. Files without a synced folder entry are lost in a power failure.
func (d *disk) store(root string, powerFailed bool) error {
	files := d.files
	if powerFailed {
		files = d.synced
	}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if files[filepath.Dir(path)] == nil { // its folder is lost
			continue
		}
		f, to := files[path], filepath.Join(root, path)
		if f.isFolder {
			if err := os.MkdirAll(to, 0o700); err != nil {
				return err
			}
			continue
		}
		data := f.data
		if powerFailed {
			data = f.synced
		}
		if err := writeSparse(to, data); err != nil {
			return err
		}
	}
	return nil
}

const blockSize = 4096

var zeroBlock [blockSize]byte

// writeSparse writes a file without its zero blocks.
func writeSparse(path string, data []byte) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(int64(len(data))); err != nil {
		return err
	}
	for at := 0; at < len(data); at += blockSize {
		block := data[at:min(at+blockSize, len(data))]
		if bytes.Equal(block, zeroBlock[:len(block)]) {
			continue
		}
		if _, err := f.WriteAt(block, int64(at)); err != nil {
			return err
		}
	}
	return nil
}

// difference describes one difference between two folders. It returns "" if they are equal.
func difference(a, b *disk) string {
	for _, path := range slices.Sorted(maps.Keys(a.files)) {
		inA, inB := a.files[path], b.files[path]
		switch {
		case inB == nil:
			return path + " is missing"
		case inA.isFolder != inB.isFolder:
			return path + " is a folder in one only"
		case !bytes.Equal(inA.data, inB.data):
			return fmt.Sprintf("%s differs: %d and %d bytes", path, len(inA.data), len(inB.data))
		}
	}
	for path := range b.files {
		if a.files[path] == nil {
			return path + " is not expected"
		}
	}
	return ""
}

// relative returns path relative to root. It returns false if path is outside of root.
func relative(root, path string) (string, bool) {
	if path == root {
		return ".", true
	}
	return strings.CutPrefix(path, root+"/")
}
