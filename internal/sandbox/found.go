package sandbox

import (
	"os"
	"slices"
)

// This file has the rules for hidden paths that a worker finds while it runs, such as the data
// folders of the nodes on its machine.

// foundPaths are the paths that HideFound has received.
type foundPaths struct {
	own, others    []string // the arguments of HideFound
	required       []string // the paths of own that no other rule hides
	onlyWithMounts []string // the paths of others that no other rule hides
}

// HideFound sets the real paths that later commands cannot reach besides CommandRules.Hidden. Paths
// that do not exist have no effect. The paths in own are always hidden. The paths in others are
// hidden only where mounts cover them, because Landlock would also keep commands from creating
// entries in the folders above them. Both lists must be sorted.
func (c *Commands) HideFound(own, others []string) {
	if old := c.found.Load(); old != nil && slices.Equal(old.own, own) && slices.Equal(old.others, others) {
		return
	}
	required := outermost(own, c.realHidden())
	onlyWithMounts := outermost(others, slices.Concat(c.realHidden(), required))
	c.found.Store(&foundPaths{own: own, others: others, required: required, onlyWithMounts: onlyWithMounts})
}

// outermost returns the paths that lie neither in another of the paths, nor in a hidden path. The
// paths must be sorted, so that a folder comes before its content.
func outermost(paths, hidden []string) (kept []string) {
	for _, path := range paths {
		if !withinAny(path, hidden) && !withinAny(path, kept) {
			kept = append(kept, path)
		}
	}
	return kept
}

// foundHidden returns the found paths that are hidden from a command whose sandbox does or does not
// use mounts. Some of these paths may not exist.
func (c *Commands) foundHidden(useMounts bool) []string {
	f := c.found.Load()
	switch {
	case f == nil:
		return nil
	case !useMounts:
		return f.required
	}
	return slices.Concat(f.required, f.onlyWithMounts)
}

// existing returns the paths that name a file or folder.
func existing(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		_, err := os.Stat(path)
		return err != nil
	})
}
