package work

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
)

// maxSearchedBytes is the greatest size of a shared file in which adviseOnPaths looks for the paths
// of the others.
const maxSearchedBytes = 256 << 10

// AddOwnPaths lets a command find the file of "--file scripts/sim.R" as scripts/sim.R, besides its
// usual name sim.R. It adds such paths to shared, which is the result of SharedFiles for the flags.
//
// The further folder is visible to the run, for example in "cat *", and a continued job must have
// the same files as before. So the paths are added only if the command line mentions one of them,
// and a path is left out if the command creates its folder with mkdir.
func AddOwnPaths(streams *console.Streams, shared map[string]string, flags, command []string) {
	var paths []string
	for _, flag := range flags {
		path := filepath.Clean(flag)
		// Only a flag without NAME= and with a folder in its path counts.
		_, flagPath := parseFileFlag(flag)
		hasName := flagPath != flag
		if !hasName && filepath.IsLocal(path) && filepath.Dir(path) != "." {
			paths = append(paths, path)
		}
	}
	if len(paths) == 0 || len(command) == 0 {
		return
	}
	line := strings.Join(command, " ")
	isTaken := func(path string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(shared)), func(name string) bool { return overlaps(name, path) })
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return isTaken(path) || makesFolderOf(line, path) })
	slices.Sort(paths) // a folder comes before its files
	if !slices.ContainsFunc(paths, func(path string) bool { return hasPath(line, path) }) {
		adviseOnPaths(streams, shared, paths)
		return
	}
	for _, path := range paths {
		if !isTaken(path) {
			shared[path] = path
		}
	}
}

// makesFolderOf reports whether a command line has a mkdir with the first folder of a path.
func makesFolderOf(line, path string) bool {
	folder, _, _ := strings.Cut(path, "/")
	afterEachMkdir := strings.Split(line, "mkdir")[1:]
	return slices.ContainsFunc(afterEachMkdir, func(after string) bool {
		if end := strings.IndexAny(after, ";&|\n"); end >= 0 { // the end of that command
			after = after[:end]
		}
		return hasPath(after, folder)
	})
}

// adviseOnPaths warns if a shared script mentions one of the paths, which the run will lack. It
// does not add the path, because the mention can be a comment, or the script can create the path
// itself.
func adviseOnPaths(streams *console.Streams, shared map[string]string, paths []string) {
	for _, name := range slices.Sorted(maps.Keys(shared)) {
		file := shared[name]
		info, err := os.Stat(file)
		if err != nil || !info.Mode().IsRegular() || info.Size() > maxSearchedBytes {
			continue
		}
		content, _ := os.ReadFile(file)       // the submission reports a file that cannot be read
		if bytes.IndexByte(content, 0) >= 0 { // a binary file
			continue
		}
		for _, path := range paths {
			if path != filepath.Clean(file) && hasPath(string(content), path) {
				streams.Message("warning: %s names %s, which arrives as %s; to keep its path, write --file %[2]s=%[2]s",
					present.Visible(file), present.Visible(path), present.Visible(filepath.Base(path)))
				return
			}
		}
	}
}

// hasPath reports whether a text has a relative path, and not only a longer name that ends with it.
func hasPath(text, path string) bool {
	const delimiters = " \t\n'\"`=:,;|&<>([@" // characters after which a path can begin
	pieces := strings.Split(text, path)
	beforeEachMatch := pieces[:len(pieces)-1]
	return slices.ContainsFunc(beforeEachMatch, func(before string) bool {
		before = strings.TrimSuffix(before, "./")
		return before == "" || strings.ContainsAny(before[len(before)-1:], delimiters)
	})
}

// overlaps reports whether two clean paths are the same, or one lies in the other.
func overlaps(a, b string) bool {
	return a == "." || strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}
