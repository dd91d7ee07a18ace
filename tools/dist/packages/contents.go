package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// licensesFile has the licences of the code in the binary. Most of them require this.
const licensesFile = "docs/third-party-licenses.txt"

// shippedExtensions selects the files of the checkout.
var shippedExtensions = []string{".md", ".png", ".svg", ".yaml", ".yml", ".json", ".toml", ".service", ".timer", ".sh"}

// sharedFiles returns the files that all platforms have. binary is a farm command for this machine.
func sharedFiles(checkout, binary string) (fileTree, error) {
	files, source := fileTree{}, os.DirFS(checkout)
	roots := []string{"README.md", "docs", "packaging"}
	untracked, err := untrackedFiles(checkout, roots)
	if err != nil {
		return nil, err
	}
	for _, root := range roots {
		err := fs.WalkDir(source, root, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !slices.Contains(shippedExtensions, path.Ext(name)) || slices.Contains(untracked, name) {
				return err
			}
			data, err := fs.ReadFile(source, name)
			files.add(name, data)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for _, shell := range []string{"bash", "fish", "zsh"} {
		script, err := output("", nil, binary, "completion", shell)
		if err != nil {
			return nil, err
		}
		files.add("completion/farm."+shell, []byte(script+"\n"))
	}
	page, err := output("", nil, binary, "manual")
	if err != nil {
		return nil, err
	}
	files.add("farm.1.gz", compress([]byte(page+"\n")))
	text, err := licenses(checkout)
	files.add(licensesFile, text)
	return files, err
}

// untrackedFiles returns the files below roots that Git does not track, such as a manifest with a
// secret. A copy of the source without Git has none.
func untrackedFiles(checkout string, roots []string) ([]string, error) {
	if _, err := os.Stat(filepath.Join(checkout, ".git")); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	list, err := output(checkout, nil, "git", append([]string{"ls-files", "-z", "--others", "--"}, roots...)...)
	return strings.Split(list, "\x00"), err
}

var licenseName = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice)`)

// licenses returns the licence files of Go and of the modules that the farm command imports.
func licenses(checkout string) (text []byte, err error) {
	const format = `{{if .Standard}}Go={{.Root}}{{else if not .Module.Main}}{{.Module.Path}} {{.Module.Version}}={{.Module.Dir}}{{end}}`
	list, err := output(checkout, nil, "go", "list", "-buildvcs=false", "-deps", "-f", format, "./cmd/farm")
	if err != nil {
		return nil, err
	}
	for _, line := range slices.Compact(slices.Sorted(strings.SplitSeq(list, "\n"))) {
		module, dir, _ := strings.Cut(line, "=")
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.IsDir() || !licenseName.MatchString(e.Name()) {
				continue
			}
			data, err := os.ReadFile(filepath.Join(dir, e.Name()))
			if err != nil {
				return nil, err
			}
			text = fmt.Appendf(text, "==== %s, %s\n\n%s\n", module, e.Name(), data)
		}
	}
	return text, nil
}
