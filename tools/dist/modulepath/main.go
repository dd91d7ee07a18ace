// Command modulepath gives the Go module of a Git checkout another path. "make module-path" runs
// it.
//
//	modulepath CHECKOUT example.com/team/farm
//
// It changes the paths of packages wherever they occur: in imports, strings, comments and pages.
// The two packages that cells import, farm and farm/coord, keep their paths, because namespaces
// store source code and types with them. Only the files that the plain go command compiles import
// these packages by their new paths.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
)

func main() {
	log.SetFlags(0)
	log.SetPrefix("modulepath: ")
	if len(os.Args) != 3 || os.Args[2] == "" {
		log.Fatal("usage: make module-path MODULE=example.com/team/farm")
	}
	if err := rename(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

// rename gives the module in a checkout a new path. It reads all files before it writes the first.
func rename(checkout, to string) error {
	if err := module.CheckPath(to); err != nil {
		return err
	}
	files, err := readCheckout(checkout)
	if err != nil {
		return err
	}
	from := modfile.ModulePath(files["go.mod"])
	if from == "" {
		return fmt.Errorf("%s has no go.mod with a module path", checkout)
	}
	r := newRenamer(from, to, files)
	for name, old := range files {
		if text := r.rewrite(name, old); !bytes.Equal(text, old) {
			if err := os.WriteFile(filepath.Join(checkout, name), text, 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}

// readCheckout returns the regular files that Git does not ignore, by their relative paths.
func readCheckout(dir string) (map[string][]byte, error) {
	git := exec.Command("git", "-C", dir, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	git.Stderr = os.Stderr
	list, err := git.Output()
	if err != nil {
		return nil, fmt.Errorf("git ls-files: %w", err)
	}
	files := map[string][]byte{}
	for name := range strings.SplitSeq(string(list), "\x00") {
		path := filepath.Join(dir, name)
		info, err := os.Lstat(path)
		if err == nil && info.Mode().IsRegular() {
			files[name], err = os.ReadFile(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// cellLibrary is the only folder below the root with a package that cells import.
const cellLibrary = "coord"

// renamer finds the old module path. Each pattern has the text before and after it as groups.
// packagePath matches the path of a package, constant matches the line `const module = "farm"`, and
// inModule matches the module path in a line of a go.mod file.
type renamer struct {
	from, to                        string
	packagePath, constant, inModule *regexp.Regexp
}

func newRenamer(from, to string, files map[string][]byte) *renamer {
	var folders []string
	for name := range files {
		if folder, _, ok := strings.Cut(name, "/"); ok && filepath.Ext(name) == ".go" && folder != cellLibrary {
			folders = append(folders, regexp.QuoteMeta(folder))
		}
	}
	slices.Sort(folders)
	old := regexp.QuoteMeta(from)
	return &renamer{
		from: from, to: to,
		// The path continues with a folder of the module, or is a prefix in quotes.
		packagePath: regexp.MustCompile(`(^|[^\w./-])` + old + `(/(?:` + strings.Join(slices.Compact(folders), "|") + `)\b|/")`),
		constant:    regexp.MustCompile(`(?m)(^const module = ")` + old + `(")`),
		inModule:    regexp.MustCompile(`(?m)(^(?:module|require|replace)?[ \t]+)` + old + `(\s)`),
	}
}

// rewrite returns the new content of a file. A file with a zero byte is binary, and stays as it is.
func (r *renamer) rewrite(name string, old []byte) []byte {
	if bytes.IndexByte(old, 0) >= 0 || !bytes.Contains(old, []byte(r.from)) {
		return old
	}
	replacement := []byte("${1}" + r.to + "${2}")
	text := r.packagePath.ReplaceAll(old, replacement)
	switch filepath.Ext(name) {
	case ".mod":
		return r.inModule.ReplaceAll(text, replacement)
	case ".go":
		text = r.rewriteCellImports(name, r.constant.ReplaceAll(text, replacement))
		if bytes.Equal(text, old) {
			return old
		}
		// The order of imports can change. Files of tests can be invalid on purpose.
		if formatted, err := format.Source(text); err == nil {
			return formatted
		}
	}
	return text
}

// rewriteCellImports changes the imports of farm and farm/coord in a file that the plain go command
// compiles. A file with a build constraint is a cell, which keeps both old paths. A test program in
// a folder testdata keeps only the path farm, because farm supplies that package when it builds the
// program.
func (r *renamer) rewriteCellImports(name string, text []byte) []byte {
	if bytes.HasPrefix(text, []byte("//go:build ")) {
		return text
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
	if err != nil {
		return text
	}
	paths := map[string]string{r.from + "/" + cellLibrary: r.to + "/" + cellLibrary}
	if !slices.Contains(strings.Split(name, "/"), "testdata") {
		paths[r.from] = r.to
	}
	for _, spec := range slices.Backward(file.Imports) {
		old, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
		if path := paths[old]; path != "" {
			text = slices.Concat(text[:spec.Path.Pos()-file.FileStart], []byte(strconv.Quote(path)), text[spec.Path.End()-file.FileStart:])
		}
	}
	return text
}
