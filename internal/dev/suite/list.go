package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// list has names of tests and subtests, as "go test -v" prints them. A name applies to all packages.
type list []string

// parseList reads names that are separated by white space. A number sign begins a comment.
func parseList(text string) (l list) {
	for line := range strings.Lines(text) {
		names, _, _ := strings.Cut(line, "#")
		l = append(l, strings.Fields(names)...)
	}
	return l
}

// pattern returns the argument of -run and -skip that matches exactly the names.
func (l list) pattern() string {
	var alternatives []string
	for _, name := range l {
		alternatives = append(alternatives, "^"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$")
	}
	return strings.Join(alternatives, "|")
}

// testFiles is the template of "go list" that prints a line with package and path for each test file.
const testFiles = `{{range .TestGoFiles}}{{$.ImportPath}} {{$.Dir}}/{{.}}
{{end}}{{range .XTestGoFiles}}{{$.ImportPath}} {{$.Dir}}/{{.}}
{{end}}`

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

// packages returns the packages of the current module that have a listed test. It returns an error if
// no package has one of the tests.
func (l list) packages() (packages []string, err error) {
	cmd := exec.Command("go", "list", "-f", testFiles, "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var functions list
	for _, name := range l {
		function, _, _ := strings.Cut(name, "/")
		functions = append(functions, function)
	}
	found := map[string]bool{}
	for line := range strings.Lines(string(out)) {
		pkg, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		source, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for _, m := range testFunction.FindAllSubmatch(source, -1) {
			if name := string(m[1]); slices.Contains(functions, name) {
				found[name] = true
				packages = append(packages, pkg)
			}
		}
	}
	return slices.Compact(packages), functions.checkFound(found)
}

// checkFound returns an error that names the entries that are not in found.
func (l list) checkFound(found map[string]bool) error {
	stale := slices.DeleteFunc(slices.Clone(l), func(name string) bool { return found[name] })
	if len(stale) > 0 {
		return fmt.Errorf("there is no test %s; correct internal/dev/suite/long.txt", strings.Join(stale, ", "))
	}
	return nil
}
