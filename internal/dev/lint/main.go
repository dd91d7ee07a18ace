// Lint checks the rules of farm's code that golangci-lint cannot express. It prints a line for each
// violation, and fails if there is one.
//
//	go run ./internal/dev/lint [FOLDER]
//
// It reads all Go files below the folder, except generated ones and those in testdata.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// finding is one violation of a rule.
type finding struct {
	pos  token.Pos
	text string
}

// rule returns the violations in a file. The path has slashes, and is relative to the checked folder.
type rule func(path string, file *ast.File) []finding

var rules = []rule{plainHeaders, noErrorText}

func main() {
	root := "."
	if len(os.Args) > 1 {
		root = os.Args[1]
	}
	lines, err := check(root)
	if err != nil {
		fmt.Fprintln(os.Stderr, "lint:", err)
		os.Exit(2)
	}
	for _, line := range lines {
		fmt.Println(line)
	}
	if len(lines) > 0 {
		os.Exit(1)
	}
}

// check returns a line for each violation below root.
func check(root string) ([]string, error) {
	var lines []string
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && path != root && ignored(entry.Name()) {
			return fs.SkipDir
		}
		if entry.IsDir() || filepath.Ext(path) != ".go" {
			return nil
		}
		found, err := checkFile(root, path)
		lines = append(lines, found...)
		return err
	})
	return lines, err
}

// ignored reports whether the go command leaves out a folder with this name.
func ignored(folder string) bool {
	return folder == "testdata" || strings.HasPrefix(folder, ".") || strings.HasPrefix(folder, "_")
}

func checkFile(root, path string) ([]string, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	relative, err := filepath.Rel(root, path)
	if err != nil {
		return nil, err
	}
	relative = filepath.ToSlash(relative)
	var lines []string
	for _, apply := range rules {
		for _, f := range apply(relative, file) {
			lines = append(lines, fmt.Sprintf("%s:%d: %s", relative, positions.Position(f.pos).Line, f.text))
		}
	}
	return lines, nil
}
