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

	mu    sync.Mutex
	entry entry
	open  *Mark
	seen  stamp // of the entry's path, at the last look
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
	var unmarked error
	err := c.change(func(x *index) {
		e := x.last(func(e *entry) bool { return e.Kernel == kernel })
		if e == nil {
			e = c.enter(x, readFile(path), naming)
		}
		e.Kernel = kernel
		x.put(e)
		n.entry = *e
		n.open, unmarked = c.markOpen(e)
	})
	if unmarked != nil {
		return nil, unmarked
	}
	if err != nil && n.open != nil {
		n.open.Release()
	}
	if err != nil {
		return nil, err
	}
	return n, nil
}

// enter returns the entry for f, which is a new one if the index does not know the notebook.
func (c *Catalog) enter(x *index, f *file, naming Naming) *entry {
	if e := c.recognize(x, f); e != nil {
		e.see(f)
		return e
	}
	e := &entry{Name: naming.ByPath, File: *f, Copied: len(f.Sources) > 0 && f.hasTwin()}
	if x.named(e.Name) != nil {
		e.Name = naming.random()
	} else if f.isBlank() {
		e.Memos.BlankAt = time.Unix(0, f.Modified)
	}
	return e
}

// see records the present state of the notebook's file. It keeps the old cells if the file is being
// saved.
func (e *entry) see(f *file) {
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
	if now == n.seen {
		return nil
	}
	n.seen = now
	return n.update(func(x *index, e *entry) {
		if f := x.locate(e); f != nil {
			e.see(f)
			n.seen = f.stamp
			x.put(e)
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
	n.open.Release()
	n.open = open
	return n.update(func(x *index, e *entry) {
		old := e.Name
		e.Name = name
		x.put(&entry{Name: old})
	})
}

// Close records the last state of the file. After a restart, the next kernel finds the entry by the
// kernel's ID, which stays the same.
func (n *Notebook) Close(restart bool) error {
	err := n.Follow()
	n.mu.Lock()
	defer n.mu.Unlock()
	defer n.open.Release()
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
	return n.catalog.change(func(x *index) {
		e := x.named(n.entry.Name)
		if e == nil { // the user has removed the index
			e = new(n.entry)
			x.put(e)
		}
		do(x, e)
		n.entry = *e
	})
}
