package main

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"

	"golang.org/x/tools/go/gcexportdata"

	"farm/internal/engine/vm"
	"farm/internal/engine/vm/stdlib"
	"farm/internal/engine/vm/stdlib/more"
)

// This file implements "-engine programs", which runs a program on the virtual machine without
// turning it into a cell. The type checker then needs the compiler's export data of the standard
// packages. The parent process lists these files once, and each child reads that list.

// exportsVar is the environment variable with the name of a file that lists the export data of
// the standard packages.
const exportsVar = "FARM_GOTEST_EXPORTS"

// importcfgVar is the environment variable in which some programs of GOROOT/test expect the same
// file name.
const importcfgVar = "STDLIB_IMPORTCFG"

// writeExports writes the list of export data files of the standard packages, in the format that
// the compiler reads.
func writeExports() (file string, err error) {
	out, err := exec.Command("go", "list", "-export", "-f", "{{if .Export}}packagefile {{.ImportPath}}={{.Export}}{{end}}", "std").Output()
	if err != nil {
		return "", fmt.Errorf("go list: %w", err)
	}
	f, err := os.CreateTemp("", "gotest-exports-*")
	if err != nil {
		return "", err
	}
	if _, err := f.Write(out); err != nil {
		return "", err
	}
	return f.Name(), f.Close()
}

// symbols has the symbol tables of all packages.
type symbols struct{ stdlib.Table }

func allSymbols() symbols {
	all := stdlib.Table{}
	for _, table := range []stdlib.Table{stdlib.Std(), more.Table()} {
		maps.Copy(all, table)
	}
	return symbols{all}
}

// readExports returns the export data files by import path.
func readExports() (map[string]string, error) {
	b, err := os.ReadFile(os.Getenv(exportsVar))
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for line := range strings.Lines(string(b)) {
		entry := strings.TrimPrefix(strings.TrimSpace(line), "packagefile ")
		if path, file, ok := strings.Cut(entry, "="); ok {
			files[path] = file
		}
	}
	return files, nil
}

// missingPackageError is returned for a package without symbols in the virtual machine.
type missingPackageError struct{ path string }

func (e *missingPackageError) Error() string {
	return "package " + e.path + " has no symbols in the virtual machine"
}

// runVM runs a program on the virtual machine.
func runVM(file, src string) error {
	debug.SetGCPercent(200)
	exportFiles, err := readExports()
	if err != nil {
		return err
	}
	sources, err := stdlib.Sources()
	if err != nil {
		return err
	}
	fset := token.NewFileSet()
	importer, err := vm.NewImporter(fset, func(path string) ([]byte, error) {
		f, ok := exportFiles[path]
		if !ok {
			return nil, &missingPackageError{path}
		}
		return exportData(f)
	}, sources)
	if err != nil {
		return err
	}
	f, err := parser.ParseFile(fset, filepath.Base(file), src, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	syms := allSymbols()
	for _, spec := range f.Imports {
		path := strings.Trim(spec.Path.Value, `"`)
		if _, isNative := syms.Table[path]; !isNative && sources[path] == nil && path != "unsafe" {
			return &missingPackageError{path}
		}
	}
	info := vm.NewInfo()
	conf := types.Config{Importer: importer, GoVersion: vm.GoVersion, Sizes: types.SizesFor("gc", "amd64")}
	pkg, err := conf.Check("main", fset, []*ast.File{f}, info)
	if err != nil {
		return err
	}
	prog, mainPackage := importer.Build(pkg, []*ast.File{f}, info)
	machine, err := vm.New(prog, vm.MachineOptions{Stdout: os.Stdout, Stderr: os.Stderr, Symbols: syms, Fset: fset})
	if err != nil {
		return err
	}
	return machine.RunMain(context.Background(), mainPackage)
}

// exportData returns the compiler's export data from an archive.
func exportData(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	r, err := gcexportdata.NewReader(f) //nolint:staticcheck // go list gives archives, which the pinned version reads
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// classOfVM returns the class of a program for an error of the virtual machine.
func classOfVM(err error) string {
	var missing *missingPackageError
	var load *vm.LoadError
	switch {
	case err == nil:
		return Passed
	case errors.As(err, &missing), errors.As(err, &load) && load.Refused:
		return Refused
	}
	return Wrong
}
