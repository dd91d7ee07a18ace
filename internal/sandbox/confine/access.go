package confine

import "slices"

// Access has the folders for which one command differs from others. All paths are real.
type Access struct {
	Own      []string // its private folders, which it can change although they lie in a hidden folder
	Granted  []string // the folders of its grants; they stay open, so that no automounter removes them
	ReadOnly []string
	Writable []string // writable even if they lie inside a folder of ReadOnly
}

// sameGrants reports whether two commands have the same access apart from Own. The paths in Own may
// differ: the worker renames the same folders for each command, and a Landlock rule follows a
// renamed folder.
func (a Access) sameGrants(b Access) bool {
	return slices.Equal(a.Granted, b.Granted) && slices.Equal(a.ReadOnly, b.ReadOnly) && slices.Equal(a.Writable, b.Writable)
}
