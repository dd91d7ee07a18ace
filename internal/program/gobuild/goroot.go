package gobuild

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"farm/internal/program/runtimesrc"
)

// Users import "farm" without any entry in their go.mod. For that, the go command gets a GOROOT in
// the cache. It consists of links to the real GOROOT, and has the source of farm's runtime as a
// further package of the standard library.

// The import paths of the runtime. It has the second one if the user's module has a package "farm"
// of its own.
const (
	runtimePath      = "farm"
	otherRuntimePath = "farmruntime"
)

// Command returns the go command with these arguments for the present folder. It finds package
// "farm", so it can test and vet the packages that import it.
func Command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	tool, err := findToolchain(ctx, ".")
	if err != nil {
		return nil, err
	}
	c, err := openCache("", tool)
	if err != nil {
		return nil, err
	}
	root, err := c.goroot(tool, runtimesrc.Current, runtimePath)
	if err != nil {
		return nil, err
	}
	// If the user's module has a package "farm" too, "go list" finds that path ambiguous, and the
	// runtime moves to its other path. The returned command reports any other error.
	const template = "{{if .Error}}clash{{end}}"
	out, _ := tool.run(ctx, chdirFlag(args), rootEnv(root), "list", "-e", "-find", "-f", template, runtimePath)
	if bytes.HasPrefix(out, []byte("clash")) {
		if root, err = c.goroot(tool, runtimesrc.Current, otherRuntimePath); err != nil {
			return nil, err
		}
	}
	return tool.newCmd(ctx, "", rootEnv(root), args...), nil
}

// chdirFlag returns the folder that the flag -C of a go command names, or "". The go command
// accepts it only as the first flag.
func chdirFlag(args []string) string {
	i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") })
	if i < 0 {
		return ""
	}
	switch name, dir, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "="); {
	case name != "C":
		return ""
	case !hasValue && i+1 < len(args):
		return args[i+1]
	default:
		return dir
	}
}

// rootEnv returns the variables that make the go command use a GOROOT, and not switch to another
// one.
func rootEnv(root string) []string { return []string{"GOROOT=" + root, "GOTOOLCHAIN=local"} }

// rootEntry is a link or a file in a folder of the cache, such as a GOROOT.
type rootEntry struct {
	path    string // relative to that folder
	target  string // of a link
	content []byte // of a file
}

// goroot returns a GOROOT that has everything of the toolchain, and a runtime under an import path.
func (c cache) goroot(tool *toolchain, runtime runtimesrc.Archive, importPath string) (string, error) {
	files, err := runtime.Files(importPath)
	if err != nil {
		return "", err
	}
	entries, err := rootEntries(tool.GOROOT, importPath, files)
	if err != nil {
		return "", fmt.Errorf("read the installation of Go: %w", err)
	}
	return c.folderWith(entries)
}

// folderWith returns a folder of the cache that has these entries.
func (c cache) folderWith(entries []rootEntry) (string, error) {
	h := sha256.New()
	for _, e := range entries {
		fmt.Fprintf(h, "%q %q %d\n", e.path, e.target, len(e.content))
		h.Write(e.content)
	}
	root := c.path(rootPrefix, h.Sum(nil))
	if isComplete(root, entries) {
		now := time.Now()
		_ = os.Chtimes(root, now, now) // the time only orders the removal
		return root, nil
	}
	temp, err := c.tempDir()
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(temp)
	// Each entry appears as a whole, so concurrent commands can create or repair the same folder.
	for _, e := range entries {
		if err := e.create(root, filepath.Join(temp, "entry")); err != nil {
			return "", fmt.Errorf("prepare the cache of programs: %w", err)
		}
	}
	c.trim()
	return root, nil
}

// rootEntries returns links to all that the real GOROOT and its folder src contain, and the files
// of the runtime below src.
func rootEntries(realRoot, importPath string, files map[string][]byte) ([]rootEntry, error) {
	var entries []rootEntry
	for _, dir := range []string{".", "src"} {
		list, err := os.ReadDir(filepath.Join(realRoot, dir))
		if err != nil {
			return nil, err
		}
		for _, e := range list {
			// Leave out src/farm. realRoot has it if the user has set a GOROOT of the cache for an
			// editor.
			if path := filepath.Join(dir, e.Name()); path != "src" && path != filepath.Join("src", runtimePath) {
				entries = append(entries, rootEntry{path: path, target: filepath.Join(realRoot, path)})
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		entries = append(entries, rootEntry{path: filepath.Join("src", importPath, name), content: files[name]})
	}
	return entries, nil
}

func isComplete(root string, entries []rootEntry) bool {
	for _, e := range entries {
		if !e.existsIn(root) {
			return false
		}
	}
	return true
}

func (e rootEntry) existsIn(root string) bool {
	if e.target != "" {
		target, err := os.Readlink(filepath.Join(root, e.path))
		return err == nil && target == e.target
	}
	content, err := os.ReadFile(filepath.Join(root, e.path))
	return err == nil && bytes.Equal(content, e.content)
}

// create writes the entry under a temporary name, and moves it into root.
func (e rootEntry) create(root, temp string) error {
	if e.existsIn(root) {
		return nil
	}
	path := filepath.Join(root, e.path)
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err != nil {
		return err
	}
	if e.target != "" {
		err = os.Symlink(e.target, temp)
	} else {
		err = os.WriteFile(temp, e.content, 0o400)
	}
	if err != nil {
		return err
	}
	return os.Rename(temp, path)
}
