// Lint checks the rules of farm's code that golangci-lint cannot express. It prints a line for each
// violation, and fails if there is one.
//
//	go run ./tools/lint [FOLDER]
//
// It reads all Go files below the folder, except generated ones and those in testdata. The rules
// for conditions and struct literals apply only to new and changed lines, which it finds with git.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// finding is one violation of a rule.
type finding struct {
	pos, end token.Pos
	message  string
}

// sourceFile is a file that the rules check.
type sourceFile struct {
	path   string // with slashes, and relative to the checked folder
	syntax *ast.File
	types  typeTable // of its package
}

// rule returns the violations in a file.
type rule func(sourceFile) []finding

var (
	rulesForAllCode = []rule{plainHeaders, noErrorText}
	rulesForNewCode = []rule{groupedConditions, namedFields}
)

// lineFilter reports whether rulesForNewCode apply to a range of lines.
type lineFilter func(path string, first, last int) bool

func main() {
	root := "."
	if len(os.Args) > 1 {
		root = os.Args[1]
	}
	changed, err := changesSince(root, baseline)
	exitOnError(err)
	lines, err := check(root, changed.hasNewLine)
	exitOnError(err)
	for _, line := range lines {
		fmt.Println(line)
	}
	if len(lines) > 0 {
		os.Exit(1)
	}
}

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "lint:", err)
		os.Exit(2)
	}
}

// check returns a line for each violation below root.
func check(root string, isNew lineFilter) ([]string, error) {
	var lines []string
	err := fs.WalkDir(os.DirFS(root), ".", func(folder string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		if folder != "." && isIgnored(entry.Name()) {
			return fs.SkipDir
		}
		fset := token.NewFileSet()
		files, err := parseFolder(fset, root, folder)
		for _, file := range files {
			lines = append(lines, checkFile(fset, file, isNew)...)
		}
		return err
	})
	return lines, err
}

// isIgnored reports whether the go command leaves out a folder with this name.
func isIgnored(folder string) bool {
	return folder == "testdata" || strings.HasPrefix(folder, ".") || strings.HasPrefix(folder, "_")
}

// parseFolder returns the Go files of a folder below root, except the generated ones.
func parseFolder(fset *token.FileSet, root, folder string) ([]sourceFile, error) {
	entries, err := os.ReadDir(filepath.Join(root, folder))
	if err != nil {
		return nil, err
	}
	var files []sourceFile
	packages := map[string]typeTable{} // by name: a folder can also have an external test package
	for _, entry := range entries {
		path := filepath.Join(folder, entry.Name())
		if entry.IsDir() || filepath.Ext(path) != ".go" {
			continue
		}
		syntax, err := parser.ParseFile(fset, filepath.Join(root, path), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		name := syntax.Name.Name
		if packages[name] == nil {
			packages[name] = typeTable{}
		}
		packages[name].add(syntax)
		if !ast.IsGenerated(syntax) {
			files = append(files, sourceFile{path: filepath.ToSlash(path), syntax: syntax, types: packages[name]})
		}
	}
	return files, nil
}

// checkFile returns a line of output for each violation in a file.
func checkFile(fset *token.FileSet, file sourceFile, isNew lineFilter) []string {
	lineOf := func(pos token.Pos) int { return fset.Position(pos).Line }
	isOld := func(f finding) bool { return !isNew(file.path, lineOf(f.pos), lineOf(f.end)) }
	var findings []finding
	for _, apply := range rulesForAllCode {
		findings = append(findings, apply(file)...)
	}
	for _, apply := range rulesForNewCode {
		findings = append(findings, slices.DeleteFunc(apply(file), isOld)...)
	}
	var lines []string
	for _, f := range findings {
		lines = append(lines, fmt.Sprintf("%s:%d: %s", file.path, lineOf(f.pos), f.message))
	}
	return slices.Compact(lines)
}
