// Package mutate builds farm with deliberate faults, without changing the checkout.
//
// Compiling farm for each fault would take hours. So all faults inside functions are compiled together, each
// behind a switch, and the linker turns one of them on. A fault that changes a declaration is compiled alone.
package mutate

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Edit replaces text that occurs exactly once in a file. The name of the file is relative to the checkout.
type Edit struct{ File, Old, New string }

// Apply returns the contents of the edited files by name.
func Apply(root string, edits []Edit) (map[string]string, error) {
	files := map[string]string{}
	for _, e := range edits {
		if _, ok := files[e.File]; !ok {
			text, err := os.ReadFile(filepath.Join(root, e.File))
			if err != nil {
				return nil, err
			}
			files[e.File] = string(text)
		}
		if n := strings.Count(files[e.File], e.Old); n != 1 {
			return nil, fmt.Errorf("the text to change occurs %d times in %s:\n%s", n, e.File, e.Old)
		}
		files[e.File] = strings.Replace(files[e.File], e.Old, e.New, 1)
	}
	return files, nil
}

// Flags returns, for each fault, the flags with which "go build" and "go test" include it.
// They refer to files that it writes to the folder dir.
func Flags(root, dir string, faults [][]Edit) ([][]string, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	combined := combination{root: root, files: map[string]*sourceFile{}}
	shared := filepath.Join(dir, "shared")
	flags := make([][]string, len(faults))
	for i, edits := range faults {
		files, err := Apply(root, edits)
		if err != nil {
			return nil, err
		}
		added, err := combined.add(i, files)
		if err != nil {
			return nil, err
		}
		overlay, link := shared, "-ldflags=-s -w"
		if added {
			for _, name := range slices.Sorted(maps.Keys(files)) {
				link += fmt.Sprintf(" -X farm/%s.%s=%d", path.Dir(name), switchName, i)
			}
		} else {
			overlay = filepath.Join(dir, fmt.Sprint("fault", i))
			if err := writeOverlay(overlay, root, files); err != nil {
				return nil, err
			}
		}
		flags[i] = []string{"-overlay=" + overlay, link}
	}
	return flags, writeOverlay(shared, root, combined.texts())
}

// writeOverlay writes a file for the flag -overlay of the go command, and the source files beside it.
func writeOverlay(overlay, root string, files map[string]string) error {
	replace := map[string]string{}
	for name, text := range files {
		written := overlay + "-" + strings.ReplaceAll(name, "/", "-")
		if err := os.WriteFile(written, []byte(text), 0o600); err != nil {
			return err
		}
		replace[filepath.Join(root, name)] = written
	}
	list, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return err
	}
	return os.WriteFile(overlay, list, 0o600)
}
