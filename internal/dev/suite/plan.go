package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// plan has the tests of one part, for each package that has any.
type plan []packageTests

type packageTests struct {
	ImportPath, Dir string
	Tests           []string
}

// newPlan selects the tests of a part in the module of the current folder.
func newPlan(p part) (plan, error) {
	cmd := exec.Command("go", "list", "-find", "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles", "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all plan
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); {
		var pkg struct {
			ImportPath, Dir           string
			TestGoFiles, XTestGoFiles []string
		}
		if err := list.Decode(&pkg); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		var files []string
		for _, name := range slices.Concat(pkg.TestGoFiles, pkg.XTestGoFiles) {
			files = append(files, filepath.Join(pkg.Dir, name))
		}
		s, err := readSource(pkg.ImportPath, files)
		if err != nil {
			return nil, err
		}
		tests, err := s.testsOf(p)
		if err != nil {
			return nil, err
		}
		if len(tests) > 0 {
			all = append(all, packageTests{pkg.ImportPath, pkg.Dir, tests})
		}
	}
	return all, nil
}

// save writes the plan to a file, for execTests.
func (p plan) save(file string) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return os.WriteFile(file, data, 0o600)
}

// execTests replaces this process by a test binary, and lets it run the tests that a saved plan has
// for the current folder. The flag -run of "go test" cannot do that: it is the same for all packages.
func execTests(planFile string, command []string) error {
	data, err := os.ReadFile(planFile)
	if err != nil {
		return err
	}
	var p plan
	if err := json.Unmarshal(data, &p); err != nil {
		return err
	}
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(p, func(pkg packageTests) bool { return pkg.Dir == dir })
	if i < 0 {
		return fmt.Errorf("the plan has no tests for %s", dir)
	}
	selection := "-test.run=^(" + strings.Join(p[i].Tests, "|") + ")$"
	return syscall.Exec(command[0], slices.Insert(command, 1, selection), os.Environ())
}
