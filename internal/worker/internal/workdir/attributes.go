package workdir

import (
	"io/fs"

	"farm/internal/chunk/bundle"
)

// Attributes are the permissions of the created files, and the order of their modification times,
// which a bundle stores as ranks.

// addAttributes gives the outputs their attributes. A new file with the permissions that follow
// from the umask of the worker gets no mode, so that it follows the umask of the client instead.
func (c *collector) addAttributes() {
	var times []int64
	for _, o := range c.outputs {
		if o.Kind != bundle.Folder {
			times = append(times, o.stamp.modified)
		}
	}
	order := bundle.NewOrder(times)
	inputModes := c.unusualModes()
	for i := range c.outputs {
		o := &c.outputs[i]
		if o.Kind == bundle.Folder {
			continue
		}
		o.Rank = order.Rank(o.stamp.modified)
		mode := bundle.ModeOf(fs.FileMode(o.stamp.mode))
		// The file keeps its mode if that is unusual, if the input had such a mode, or if the file
		// replaces a placed one.
		if mode != c.newMode(o.Kind) || inputModes[mode] || c.placedAt(o.Name) != nil {
			o.Mode = mode
		}
	}
}

// newMode returns the permissions that the umask of the worker gives to a new file.
func (f *Folder) newMode(k bundle.Kind) fs.FileMode {
	mode := fs.FileMode(f.work.mode).Perm() // the folder was created with 0o777, minus the umask
	if k == bundle.File {
		return mode &^ 0o111 // not executable
	}
	return mode
}

// unusualModes returns the permissions of the input's files that differ from the usual ones. A call
// may have copied them to a new file, as gzip does, and that file must then keep them.
func (f *Folder) unusualModes() map[fs.FileMode]bool {
	modes := map[fs.FileMode]bool{}
	for _, p := range f.input {
		if p.Mode != p.Kind.UsualMode() {
			modes[p.Mode] = true
		}
	}
	return modes
}

// IsReadOnly reports whether the worker has placed a file with this name that its owner cannot
// change.
func (f *Folder) IsReadOnly(name string) bool {
	p := f.placedAt(name)
	return p != nil && p.Kind != bundle.Folder && p.Mode&0o200 == 0 // 0o200 lets the owner write
}
