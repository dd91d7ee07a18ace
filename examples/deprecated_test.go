package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func glob(t *testing.T, pattern string) map[string]string {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if len(paths) == 0 {
		t.Fatalf("%s matches no file: %v", pattern, err)
	}
	files := map[string]string{}
	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files[path] = string(b)
	}
	return files
}

// The linter checks the programs of the examples, but sees neither the guides nor the examples of a package itself.
func TestGuidesUseNoDeprecatedName(t *testing.T) {
	function := regexp.MustCompile(`(?m)^func (?:\((\w+) \*(\w+)\) )?([A-Z]\w*)`)
	var deprecated []string
	for pkg, pattern := range map[string]string{"tasks": "../tasks/deprecated*.go", "farm": "../deprecated.go"} {
		for _, source := range glob(t, pattern) {
			for _, m := range function.FindAllStringSubmatch(source, -1) {
				receiver, ofType, name := m[1], m[2], "."+m[3]
				if receiver == "" {
					deprecated = append(deprecated, pkg+name)
				} else {
					deprecated = append(deprecated, receiver+name, ofType+name, strings.ToLower(ofType)+name)
				}
			}
		}
	}
	selector := regexp.MustCompile(`\w+\.[A-Z]\w*`)
	for _, pattern := range []string{"../README.md", "../docs/*.md", "../docs/coming-from/*.md", "*/README.md", "../tasks/*example_test.go"} {
		for path, text := range glob(t, pattern) {
			for _, name := range selector.FindAllString(text, -1) {
				if slices.Contains(deprecated, name) && filepath.Base(path) != "upgrade.md" {
					t.Errorf("%s teaches the deprecated %s", path, name)
				}
			}
		}
	}
}
