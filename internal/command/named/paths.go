package named

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// pathSet is a set of paths in the form that Visit.key returns. A value is true if the files below
// the path belong to the set too.
type pathSet map[string]bool

// add adds a path, unless the set is full.
func (s pathSet) add(name string, withFilesBelow bool) {
	if len(s) < maxTrackedPaths {
		s[name] = s[name] || withFilesBelow
	}
}

func (s pathSet) has(name string) bool {
	if _, found := s[name]; found || len(s) == 0 {
		return found
	}
	// Go up until a folder includes the files below it, or until the root.
	for ; !s[name]; name = path.Dir(name) {
		if name == path.Dir(name) {
			return false
		}
	}
	return true
}

// patterns select files, and folders with all that they contain. ** stands for any number of
// folders. A pattern also selects the path that it spells.
type patterns []string

func (p patterns) match(name string) bool {
	return slices.ContainsFunc(p, func(pattern string) bool {
		return pattern == "." || matchParts(strings.Split(pattern, "/"), strings.Split(name, "/"))
	})
}

// matchParts reports whether a pattern matches the first parts of a path.
func matchParts(pattern, parts []string) bool {
	switch {
	case len(pattern) == 0:
		return true
	case len(parts) == 0:
		return false
	case pattern[0] == "**":
		return matchParts(pattern[1:], parts) || matchParts(pattern, parts[1:])
	}
	matches, _ := path.Match(pattern[0], parts[0]) // a malformed pattern can still be a name
	return (matches || pattern[0] == parts[0]) && matchParts(pattern[1:], parts[1:])
}

// maxPatterns is the greatest number of patterns that Cover returns.
const maxPatterns = 8

// Cover returns a few patterns that select all the given files: their own paths, or else their
// folders or extensions. If these are too many as well, it returns ".", which selects all files.
func Cover(paths []string) []string {
	byFolder := func(name string) string {
		if folder := path.Dir(name); folder != "." {
			return escape.Replace(folder)
		}
		if extension := path.Ext(name); extension != "" {
			return "*" + escape.Replace(extension)
		}
		return escape.Replace(name)
	}
	for _, patternOf := range []func(string) string{escape.Replace, byFolder} {
		distinct := map[string]bool{}
		for _, name := range paths {
			distinct[patternOf(name)] = true
		}
		if len(distinct) <= maxPatterns {
			return slices.Sorted(maps.Keys(distinct))
		}
	}
	return []string{"."}
}
