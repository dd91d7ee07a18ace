package catalog

// recognize returns the entry of the notebook in f, or nil if the notebook is new.
func (c *Catalog) recognize(x *index, f *file) *entry {
	if !f.exists() { // a console has a name but no file
		return x.last(func(e *entry) bool { return !e.File.exists() && e.File.Path == f.Path })
	}
	if e := x.owner(f); e != nil {
		return e
	}
	// Some editors save by replacing the file. That is the case only if the old file is gone.
	if e := x.last(func(e *entry) bool { return e.isReplacedBy(f) && search(&e.File, f.Path) == nil }); e != nil {
		return e
	}
	return c.movedTo(x, f)
}

// owner returns the entry that has the file f, or nil.
func (x *index) owner(f *file) *entry {
	return x.last(func(e *entry) bool { return f.isSameAs(&e.File) })
}

// isReplacedBy reports whether f looks like a new version of the entry's notebook at the same path.
// One case only looks so: the user copies a notebook, deletes the copy, and copies it again.
// Jupyter gives the second copy the same name, but it is a new notebook.
func (e *entry) isReplacedBy(f *file) bool {
	return e.File.Path == f.Path && (f.resembles(&e.File) || !e.File.exists()) && !(e.Copied && f.hasTwin())
}

// movedTo returns the entry of a notebook that has been moved to f and has got a new inode, as
// after a move to another disk, or nil. It returns nil whenever f can be a copy of a notebook that
// still exists, or can come from several notebooks.
func (c *Catalog) movedTo(x *index, f *file) *entry {
	var kin *entry
	for _, e := range x.Entries {
		if !f.isKinOf(&e.File) {
			continue
		}
		if kin != nil {
			return nil
		}
		kin = e
	}
	if kin == nil || kin.File.Path == f.Path || c.isOpen(kin) {
		return nil
	}
	if f.Born != 0 && f.Born < kin.File.Modified { // both files have existed at once, so f is a copy
		return nil
	}
	if readFile(kin.File.Path).resembles(&kin.File) || search(&kin.File, f.Path) != nil {
		return nil
	}
	return kin
}

// locate returns the present file of an open notebook, or nil if it finds none.
func (x *index) locate(e *entry) *file {
	f := readFile(e.File.Path)
	if f.isSameAs(&e.File) {
		return f
	}
	if renamed := search(&e.File, e.File.Path); renamed != nil {
		return renamed
	}
	// The first save of a new notebook has nothing in common with the blank file.
	firstSave := len(e.File.Sources) == 0 && len(f.Sources) > 0
	if x.owner(f) == nil && (firstSave || f.resembles(&e.File)) {
		return f
	}
	return nil
}
