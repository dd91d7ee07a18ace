// Package catalog recognizes the notebooks of a user on one machine, and knows which namespaces
// their kernels use. It never writes to a notebook, and never contacts a farm.
//
// A path does not identify a notebook: Jupyter renames a file while its kernel runs, and then gives
// the old name to the next notebook. So an index has an entry for each notebook, with two kinds of
// evidence:
//
//   - The identity of the file survives a rename, and a save that rewrites the file. A copy has
//     another one.
//   - The cells survive a save that replaces the file, and a move to another disk. A copy has the
//     same ones, so they count only if the original is gone.
//
// No two entries have the same name, and the entry of a deleted notebook remains, so that its name
// stays taken.
package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"farm/internal/base/disk"
	"farm/internal/base/disk/atomicfile"
)

const (
	// maxEntries is the greatest number of notebooks in the index, which forgets the least recently
	// used notebook first.
	maxEntries = 10_000
	// maxIndexBytes is the greatest size of the index. Entries with the longest paths fit into it.
	maxIndexBytes = 256 << 20
)

// Catalog is the index of one user's notebooks, and the marks of the namespaces that kernels use.
type Catalog struct {
	dir, user string
}

// In returns the catalog of a user in a folder, which need not exist.
func In(dir, user string) *Catalog { return &Catalog{dir, user} }

// entry describes a notebook as a kernel has last seen it.
type entry struct {
	Name   string `json:"name"` // of its namespace, without the prefix
	File   file   `json:"file"`
	Kernel string `json:"kernel,omitempty"` // the last kernel, unless that was shut down
	Copied bool   `json:"copied,omitempty"` // the notebook began as a copy of another one in its folder
	Memos  Memos  `json:"notes,omitzero"`
}

// Memos are the facts that a notebook's later kernels need.
type Memos struct {
	Chosen string `json:"chosen,omitempty"` // the namespace that %ns has last selected
	Farm   string `json:"farm,omitempty"`   // the folder of the local farm that has the values
	// BlankAt is set until the kernel has checked that the namespace does not belong to an earlier
	// notebook with the same path. It is the time at which the notebook was saved without any
	// content.
	BlankAt time.Time `json:"blankAt,omitzero"`
}

// index has the entries, the most recently used one last.
type index struct {
	Entries []*entry `json:"entries"`
}

func (idx *index) named(name string) *entry {
	return idx.last(func(e *entry) bool { return e.Name == name })
}

// last returns the most recently used entry that meets a condition, or nil.
func (idx *index) last(condition func(*entry) bool) *entry {
	for _, e := range slices.Backward(idx.Entries) {
		if condition(e) {
			return e
		}
	}
	return nil
}

// put makes e the most recently used entry.
func (idx *index) put(e *entry) {
	idx.Entries = append(slices.DeleteFunc(idx.Entries, func(old *entry) bool { return old.Name == e.Name }), e)
	idx.Entries = idx.Entries[max(len(idx.Entries)-maxEntries, 0):]
}

// updateIndex reads, changes and stores the index. Other kernels wait meanwhile.
func (c *Catalog) updateIndex(do func(*index)) error {
	lock, err := c.lock("index", disk.WaitLock, disk.ExclusiveLock)
	if err != nil {
		return err
	}
	defer lock.Release()
	path := filepath.Join(c.dir, "index-"+url.PathEscape(c.user)+".json")
	idx, err := readIndex(path)
	if err != nil {
		return err
	}
	do(idx)
	f, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := json.NewEncoder(f).Encode(idx); err != nil {
		return err
	}
	return f.Commit()
}

func readIndex(path string) (*index, error) {
	idx := &index{}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return idx, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	if json.NewDecoder(io.LimitReader(f, maxIndexBytes)).Decode(idx) != nil || slices.Contains(idx.Entries, nil) {
		return nil, fmt.Errorf("%s is damaged; remove it", path)
	}
	return idx, nil
}
