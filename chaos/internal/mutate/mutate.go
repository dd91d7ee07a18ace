// Package mutate builds farm with deliberate faults, without changing the checkout.
//
// Compiling farm for each fault would take long. So all faults are compiled together, each behind a
// switch, and the linker turns one of them on. A fault can therefore change only the bodies of
// functions.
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

// switchName is the variable of a package in which the linker puts the number of a fault.
const switchName = "chosenFault"

// Edit replaces text that occurs exactly once in a file. The name of the file is relative to the
// checkout.
type Edit struct{ File, Old, New string }

// Combination is the source of farm with many faults, each behind a switch.
type Combination struct {
	root   string
	files  map[string]*sourceFile // the edited files, by name
	faults [][]Edit               // by their numbers
}

// New returns a combination without faults for the checkout in the folder root.
func New(root string) *Combination {
	return &Combination{root: root, files: map[string]*sourceFile{}}
}

// Add adds a fault, which consists of edits. The first fault has the number 0.
func (c *Combination) Add(edits []Edit) error {
	edited, err := c.apply(edits)
	if err != nil {
		return err
	}
	for name, text := range edited {
		original, err := c.file(name)
		if err != nil {
			return err
		}
		faulty, err := parse(name, text)
		if err != nil {
			return err
		}
		if !slices.Equal(original.outsideBodies, faulty.outsideBodies) {
			return fmt.Errorf("the fault changes %s outside the bodies of functions", name)
		}
		for i, f := range faulty.functions {
			original.functions[i].addFault(len(c.faults), f.body)
		}
	}
	c.faults = append(c.faults, edits)
	return nil
}

// apply returns the contents of the edited files by name.
func (c *Combination) apply(edits []Edit) (map[string]string, error) {
	files := map[string]string{}
	for _, e := range edits {
		if _, ok := files[e.File]; !ok {
			text, err := os.ReadFile(filepath.Join(c.root, e.File))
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

// file returns the source file with the faults that were added so far. It parses the file at its
// first use.
func (c *Combination) file(name string) (*sourceFile, error) {
	if f := c.files[name]; f != nil {
		return f, nil
	}
	text, err := os.ReadFile(filepath.Join(c.root, name))
	if err != nil {
		return nil, err
	}
	c.files[name], err = parse(name, string(text))
	return c.files[name], err
}

// Files returns the contents of the files with faults by name. One file of each package declares
// the switch.
func (c *Combination) Files() map[string]string {
	texts, hasSwitch := map[string]string{}, map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(c.files)) {
		texts[name] = c.files[name].text()
		if folder := path.Dir(name); !hasSwitch[folder] {
			hasSwitch[folder] = true
			texts[name] += fmt.Sprintf("\nvar %s string\n", switchName)
		}
	}
	return texts
}

// WriteOverlay writes the files with faults to the folder dir, and returns the value for the flag
// -overlay of the go command.
func (c *Combination) WriteOverlay(dir string) (string, error) {
	root, err := filepath.Abs(c.root)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, text := range c.Files() {
		written := filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(written, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, name)] = written
	}
	list, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, list, 0o600)
}

// LinkerFlag returns the flag of the go command that turns on the fault with a number.
func (c *Combination) LinkerFlag(fault int) string {
	words := []string{"-ldflags=-s -w"} // without symbols and debug information
	for _, e := range c.faults[fault] {
		words = append(words, fmt.Sprintf("-X farm/%s.%s=%d", path.Dir(e.File), switchName, fault))
	}
	return strings.Join(words, " ")
}
