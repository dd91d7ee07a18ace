package catalog

// recognize returns the entry of the notebook in f, or nil if the notebook is new. It tries the
// strongest evidence first: the same file, then a replaced file at the same path, and then the same
// cells at another path.
func (c *Catalog) recognize(idx *index, f *file) *entry {
	if !f.exists() { // a Jupyter console has a path but no file
		return idx.last(func(e *entry) bool { return !e.File.exists() && e.File.Path == f.Path })
	}
	if e := idx.entryOf(f); e != nil {
		return e
	}
	// Some editors save by replacing the file. That is the case only if the old file is gone.
	if e := idx.last(func(e *entry) bool { return e.isReplacedBy(f) && findRenamed(&e.File, f.Path) == nil }); e != nil {
		return e
	}
	return c.movedTo(idx, f)
}

// entryOf returns the entry that has the file f, or nil.
func (idx *index) entryOf(f *file) *entry {
	return idx.last(func(e *entry) bool { return f.isSameAs(&e.File) })
}

// isReplacedBy reports whether f looks like a new version of the entry's notebook at the same path.
// One case only looks so: the user copies a notebook, deletes the copy, and copies it again.
// Jupyter gives the second copy the same name, but it is a new notebook.
func (e *entry) isReplacedBy(f *file) bool {
	if e.File.Path != f.Path || (e.File.exists() && !f.resembles(&e.File)) {
		return false
	}
	isSecondCopy := e.Copied && f.hasOlderDuplicate()
	return !isSecondCopy
}

// movedTo returns the entry of a notebook that has been moved to f and has got a new inode, as
// after a move to another disk, or nil. It returns nil whenever f can be a copy of a notebook that
// still exists, or can come from several notebooks.
func (c *Catalog) movedTo(idx *index, f *file) *entry {
	var origin *entry
	for _, e := range idx.Entries {
		if !f.hasSameOriginAs(&e.File) {
			continue
		}
		if origin != nil { // f can come from several notebooks
			return nil
		}
		origin = e
	}
	// A file at the same path has not moved, and an open notebook counts as still existing.
	if origin == nil || origin.File.Path == f.Path || c.isOpen(origin) {
		return nil
	}
	if f.Born != 0 && f.Born < origin.File.Modified { // both files have existed at once, so f is a copy
		return nil
	}
	// If the original still exists, under its old name or another one, f is a copy.
	if readFile(origin.File.Path).resembles(&origin.File) || findRenamed(&origin.File, f.Path) != nil {
		return nil
	}
	return origin
}

// locate returns the present file of an open notebook, or nil if it finds none.
func (idx *index) locate(e *entry) *file {
	f := readFile(e.File.Path)
	if f.isSameAs(&e.File) {
		return f
	}
	if renamed := findRenamed(&e.File, e.File.Path); renamed != nil {
		return renamed
	}
	// A save can have replaced the file. The first save of a new notebook has nothing in common
	// with the blank file.
	firstSave := len(e.File.Sources) == 0 && len(f.Sources) > 0
	if idx.entryOf(f) == nil && (firstSave || f.resembles(&e.File)) {
		return f
	}
	return nil
}
