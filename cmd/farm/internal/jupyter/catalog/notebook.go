package catalog

import (
	"crypto/rand"
	"encoding/hex"
	"sync"
	"time"
)

// Notebook is the entry of a notebook while its kernel runs. It is safe for concurrent use.
type Notebook struct {
	catalog *Catalog
	kernel  string
	naming  Naming

	mu        sync.Mutex
	entry     entry
	openMark  *Mark
	lastStamp stamp // of the entry's path, at the last Follow
}

// Naming has the names for a notebook that the index does not know.
type Naming struct {
	// ByPath is the first choice. It depends only on the path, so it also finds the values of a
	// notebook that was last used without this index.
	ByPath string
	// Stem begins a random name, for the case that another notebook has the name ByPath.
	Stem string
}

func (n Naming) random() string {
	var b [5]byte
	_, _ = rand.Read(b[:]) // it never fails
	return n.Stem + "-" + hex.EncodeToString(b[:])
}

// Open returns the entry of the notebook at path. kernel identifies the kernel, also after a
// restart. Jupyter gives a restarted kernel the path that the notebook had at first.
func (c *Catalog) Open(path, kernel string, naming Naming) (*Notebook, error) {
	n := &Notebook{catalog: c, kernel: kernel, naming: naming}
	var markErr error
	err := c.updateIndex(func(idx *index) {
		// A restarted kernel finds its entry by its ID, because its path can be outdated.
		e := idx.last(func(e *entry) bool { return e.Kernel == kernel })
		if e == nil {
			e = c.findOrCreate(idx, readFile(path), naming)
		}
		e.Kernel = kernel
		idx.put(e)
		n.entry = *e
		n.openMark, markErr = c.markOpen(e)
	})
	if markErr != nil {
		return nil, markErr
	}
	if err != nil {
		if n.openMark != nil {
			n.openMark.Release()
		}
		return nil, err
	}
	return n, nil
}

// findOrCreate returns the entry for f, which is a new one if the index does not know the notebook.
func (c *Catalog) findOrCreate(idx *index, f *file, naming Naming) *entry {
	if e := c.recognize(idx, f); e != nil {
		e.setFile(f)
		return e
	}
	e := &entry{Name: naming.ByPath, File: *f, Copied: len(f.Sources) > 0 && f.hasOlderDuplicate()}
	if idx.named(e.Name) != nil {
		e.Name = naming.random()
	} else if f.isBlank() { // the namespace can belong to a deleted notebook that the index lacks
		e.Memos.BlankAt = time.Unix(0, f.Modified)
	}
	return e
}

// setFile records the present state of the notebook's file. It keeps the old cells if the file is
// being saved.
func (e *entry) setFile(f *file) {
	old := e.File
	e.File = *f
	if !f.parsed {
		e.File.IDs, e.File.Sources = old.IDs, old.Sources
	}
}

// Name returns the name of the notebook's namespace, without the prefix.
func (n *Notebook) Name() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.entry.Name
}

// Memos returns the memos of the notebook.
func (n *Notebook) Memos() Memos {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.entry.Memos
}

// SetMemos stores the memos if they have changed.
func (n *Notebook) SetMemos(memos Memos) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if memos == n.entry.Memos {
		return nil
	}
	return n.update(func(_ *index, e *entry) { e.Memos = memos })
}

// Follow records a save or a rename of the file. It is cheap if the file has not changed.
func (n *Notebook) Follow() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := stampOf(n.entry.File.Path)
	if now == n.lastStamp {
		return nil
	}
	n.lastStamp = now
	return n.update(func(idx *index, e *entry) {
		if f := idx.locate(e); f != nil {
			e.setFile(f)
			n.lastStamp = f.stamp
			idx.put(e)
		}
	})
}

// Rename gives the notebook a random name. The old one stays taken.
func (n *Notebook) Rename() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	name := n.naming.random()
	open, err := n.catalog.markOpen(&entry{Name: name})
	if err != nil {
		return err
	}
	n.openMark.Release()
	n.openMark = open
	return n.update(func(idx *index, e *entry) {
		old := e.Name
		e.Name = name
		idx.put(&entry{Name: old}) // keeps the old name taken
	})
}

// Close records the last state of the file. After a restart, the next kernel finds the entry by the
// kernel's ID, which stays the same.
func (n *Notebook) Close(restart bool) error {
	err := n.Follow()
	n.mu.Lock()
	defer n.mu.Unlock()
	defer n.openMark.Release()
	if err != nil || restart {
		return err
	}
	return n.update(func(_ *index, e *entry) {
		if e.Kernel == n.kernel {
			e.Kernel = ""
		}
	})
}

// update changes the stored entry, which another kernel of the notebook may have changed too.
func (n *Notebook) update(do func(*index, *entry)) error {
	return n.catalog.updateIndex(func(idx *index) {
		e := idx.named(n.entry.Name)
		if e == nil { // the user has removed the index
			e = new(n.entry)
			idx.put(e)
		}
		do(idx, e)
		n.entry = *e
	})
}
