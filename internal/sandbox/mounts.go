package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"farm/internal/sandbox/confine"
)

// This file decides whether mounts or Landlock hide paths from a command. With Landlock, the
// command cannot create entries in the folders above a protected path. Mounts leave these folders
// usable, but unless the user is root they need a user namespace, in which the user's supplementary
// groups are unknown. So a user who is in the group of a project gets mounts only for a command
// that would be denied without them.

const (
	// firstProjectGroup is the lowest ID that Linux distributions give to a group of people. Those
	// below, such as sudo, grant rights.
	firstProjectGroup = 1000
	// maxNamedPaths is the greatest number of paths of a command that are examined.
	maxNamedPaths = 64
)

// hasProjectGroup reports whether the user shares files through a further group, which a user
// namespace would take from them.
func hasProjectGroup() bool {
	groups, err := os.Getgroups()
	return err != nil || slices.ContainsFunc(groups, func(id int) bool { return id >= firstProjectGroup && id != os.Getegid() })
}

// wantsMounts reports whether mounts are better for a command. If it wrongly returns false, the
// command gets a denial, which Explain describes.
func (c *Commands) wantsMounts(cmd Command) bool {
	switch {
	case c.plain || c.noMounts.Load(): // there is no sandbox, or the system has refused mounts
		return false
	case !c.keepsGroups: // the user has no group that mounts would take away
		return true
	case cmd.MustCreate && c.protection(false).checkCanCreate(cmd.Dir) != nil:
		// Without mounts, Start returns a *ClosedError. Its caller then runs the command in another
		// way, which keeps the groups.
		return false
	}
	return slices.ContainsFunc(namedPaths(slices.Concat(cmd.Argv, cmd.Env)), c.needsMountsToCreate)
}

// namedPaths returns the absolute paths in arguments, scripts and variables. Words with a colon,
// such as the value of PATH, do not count.
func namedPaths(texts []string) (paths []string) {
	for _, text := range texts {
		for _, word := range wordsOf(text) {
			if filepath.IsAbs(word) && !strings.Contains(word, ":") && len(paths) < maxNamedPaths {
				paths = append(paths, word)
			}
		}
	}
	return paths
}

// wordsOf splits an argument, a script or a variable into the texts that can be paths.
func wordsOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\n'\"`;&|<>()=,", r) })
}

// needsMountsToCreate reports whether a path is missing, and a command can create it only with
// mounts.
func (c *Commands) needsMountsToCreate(path string) bool {
	if _, err := os.Lstat(path); err == nil {
		return false
	}
	folder := filepath.Dir(path)
	for folder != "/" && inodeOf(folder) == 0 { // it is missing
		folder = filepath.Dir(folder)
	}
	folder = realPath(folder)
	// folder is the nearest one that exists. Landlock forbids new entries in it if a protected path
	// lies below. Mounts do not help if that path is a work folder, which they never cover.
	isBelow := func(protected string) bool { return confine.Within(realPath(protected), folder) }
	return !slices.ContainsFunc(c.work, isBelow) && slices.ContainsFunc(slices.Concat(c.hidden, c.readOnly), isBelow)
}
