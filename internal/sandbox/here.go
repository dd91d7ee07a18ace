package sandbox

import (
	"fmt"
	"slices"

	"farm/internal/sandbox/confine"
)

// This file has the rules for a command whose working directory is a folder of the user, and not
// one of its private folders.

// Hides returns the hidden path that contains a path, or "".
func (c *Commands) Hides(path string) string {
	if c.plain { // commands run without a sandbox
		return ""
	}
	path = realPath(path)
	for _, hidden := range slices.Concat(c.realHidden(), c.foundHidden(!c.noMounts.Load())) {
		if confine.Within(path, hidden) {
			return hidden
		}
	}
	return ""
}

// ClosedError reports that a command with MustCreate has not started, because it could not create
// files in its Dir.
type ClosedError struct{ Dir, Protected string }

// Error implements error.
func (e *ClosedError) Error() string {
	return fmt.Sprintf("on this system the sandbox cannot both protect %s and let commands create files in %s", e.Protected, e.Dir)
}

// checkCanCreate returns a *ClosedError if Landlock keeps commands from creating entries in a
// folder. That is so in every folder above a path that Landlock protects.
func (p protection) checkCanCreate(dir string) error {
	dir = realPath(dir)
	for _, path := range slices.Concat(p.Hidden, p.ReadOnly) {
		if confine.Within(path, dir) {
			return &ClosedError{Dir: dir, Protected: path}
		}
	}
	return nil
}
