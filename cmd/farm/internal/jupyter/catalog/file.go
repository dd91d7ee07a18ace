package catalog

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file collects the evidence about a notebook's file, its identity and its cells, and compares
// the evidence of two files.

const (
	// maxFileBytes is the size of the largest notebook whose cells count as evidence.
	maxFileBytes = 256 << 20
	// maxCells is the number of cells that an entry describes.
	maxCells = 32
	// minIDBytes is the length of a random ID of a cell. Some tools number the cells instead.
	minIDBytes = 8
	// maxSearched is the number of files and folders among which findRenamed looks for a notebook.
	maxSearched = 20_000
	// searchedParents is the number of folders that findRenamed goes up.
	searchedParents = 2
)

// identity tells a file from other files. It omits the device, whose number can change when a disk
// is mounted again.
type identity struct {
	Inode uint64 `json:"inode"` // 0: there is no file
	Born  int64  `json:"born"`  // in nanoseconds; 0: the file system does not know it
}

// stamp changes whenever a file does.
type stamp struct {
	identity
	Size     int64 `json:"size"`
	Modified int64 `json:"modified"` // in nanoseconds
}

// file is a notebook's file at one time.
type file struct {
	Path string `json:"path"`
	stamp
	IDs     []string `json:"ids,omitempty"`     // hashes of the IDs of the first cells
	Sources []string `json:"sources,omitempty"` // hashes of the texts of the first cells that have one

	parsed bool // the content was a notebook; during a save it is not
}

func (f *file) exists() bool { return f.Inode != 0 }

// isBlank reports whether the file is a notebook as Jupyter creates it.
func (f *file) isBlank() bool { return f.parsed && len(f.Sources) == 0 }

// isSameAs reports whether f is the file old at a later time. A new file can get the inode of a
// deleted one, so without a time of birth it also needs the cells or the path of old.
func (f *file) isSameAs(old *file) bool {
	if !f.exists() || f.identity != old.identity {
		return false
	}
	hasBirthTime := f.Born != 0
	wasBlank := len(old.Sources) == 0
	return hasBirthTime || f.resembles(old) || (f.Path == old.Path && f.isBlank() == wasBlank)
}

// resembles reports whether two files can be versions of one notebook: they share the ID of a cell,
// or more than half of the old texts. The texts count because some tools give all cells new IDs.
func (f *file) resembles(old *file) bool {
	return countShared(f.IDs, old.IDs) > 0 || 2*countShared(f.Sources, old.Sources) > len(old.Sources)
}

// hasSameOriginAs reports whether two files come from one notebook. It is stricter than resembles,
// and wants both a shared ID and a shared text: unrelated notebooks can have equal texts, and
// generated notebooks can have equal IDs. If old has no texts, the ID is enough.
func (f *file) hasSameOriginAs(old *file) bool {
	return countShared(f.IDs, old.IDs) > 0 && (countShared(f.Sources, old.Sources) > 0 || len(old.Sources) == 0)
}

func countShared(a, b []string) (n int) {
	for _, hash := range b {
		if slices.Contains(a, hash) {
			n++
		}
	}
	return n
}

// readFile describes the file at path, which need not exist.
func readFile(path string) *file {
	f := &file{Path: path, stamp: stampOf(path)}
	var notebook struct {
		Cells []struct {
			ID     string
			Source json.RawMessage
		}
	}
	f.parsed = json.Unmarshal(f.content(), &notebook) == nil
	for _, cell := range notebook.Cells {
		if len(cell.ID) >= minIDBytes && len(f.IDs) < maxCells {
			f.IDs = append(f.IDs, shortHash(cell.ID))
		}
		if text := sourceText(cell.Source); text != "" && len(f.Sources) < maxCells {
			f.Sources = append(f.Sources, shortHash(text))
		}
	}
	return f
}

// content returns the bytes of the file, or nil if they are not available.
func (f *file) content() []byte {
	if !f.exists() || f.Size > maxFileBytes {
		return nil
	}
	in, err := os.Open(f.Path)
	if err != nil {
		return nil
	}
	defer in.Close()
	b, err := io.ReadAll(io.LimitReader(in, maxFileBytes))
	if err != nil {
		return nil
	}
	return b
}

// sourceText returns the source of a cell, which is a string or a list of lines.
func sourceText(source json.RawMessage) string {
	var lines []string
	if json.Unmarshal(source, &lines) != nil {
		lines = make([]string, 1)
		_ = json.Unmarshal(source, &lines[0]) // any other value has no text
	}
	return strings.TrimSpace(strings.Join(lines, ""))
}

func shortHash(text string) string {
	hash := sha256.Sum256([]byte(text))
	return hex.EncodeToString(hash[:5])
}

// hasOlderDuplicate reports whether the folder of f has another notebook with the same bytes that
// is not newer.
func (f *file) hasOlderDuplicate() bool {
	dir := filepath.Dir(f.Path)
	for _, dirEntry := range readDirUpTo(dir, maxSearched) {
		other := &file{Path: filepath.Join(dir, dirEntry.Name())}
		if other.Path == f.Path || filepath.Ext(other.Path) != filepath.Ext(f.Path) {
			continue
		}
		other.stamp = stampOf(other.Path)
		if other.Size == f.Size && other.Modified <= f.Modified && f.parsed && bytes.Equal(other.content(), f.content()) {
			return true
		}
	}
	return false
}

// readDirUpTo returns up to limit entries of a folder, and none if it cannot be read.
func readDirUpTo(dir string, limit int) []os.DirEntry {
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	defer f.Close()
	entries, _ := f.ReadDir(limit)
	return entries
}

// findRenamed returns the file old under its present name, or nil if it finds none. near is another
// path close to which the file may be. The search begins in the folders of old.Path and near, and
// in their parents, and then goes breadth-first into the subfolders. It skips hidden folders, such
// as the trash.
func findRenamed(old *file, near string) *file {
	if !old.exists() {
		return nil
	}
	queue := []string{filepath.Dir(old.Path), filepath.Dir(near)}
	// Each pass appends the parent of a queued folder, so both starts get searchedParents
	// ancestors.
	for i := range 2 * searchedParents {
		queue = append(queue, filepath.Dir(queue[i]))
	}
	visited := map[string]bool{}
	for remaining := maxSearched; len(queue) > 0 && remaining > 0; queue = queue[1:] {
		dir := queue[0]
		if visited[dir] {
			continue
		}
		visited[dir] = true
		for _, dirEntry := range readDirUpTo(dir, remaining) {
			remaining--
			path := filepath.Join(dir, dirEntry.Name())
			switch {
			case strings.HasPrefix(dirEntry.Name(), "."):
				continue
			case dirEntry.IsDir():
				queue = append(queue, path)
			case filepath.Ext(path) == filepath.Ext(old.Path) && stampOf(path).identity == old.identity:
				if f := readFile(path); f.isSameAs(old) {
					return f
				}
			}
		}
	}
	return nil
}

// stampOf returns the stamp of a regular file, and otherwise the zero stamp.
func stampOf(path string) stamp {
	st, err := os.Stat(path)
	if err != nil || !st.Mode().IsRegular() {
		return stamp{}
	}
	return stamp{identity: identityOf(path, st), Size: st.Size(), Modified: st.ModTime().UnixNano()}
}
