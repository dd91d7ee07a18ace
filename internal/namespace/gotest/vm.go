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
	t := stdlib.Table{}
	for _, list := range []stdlib.Table{stdlib.Std(), more.Table()} {
		for p, x := range list {
			t[p] = x
		}
	}
	return symbols{t}
}

// readExports returns the export data files by import path.
func readExports() (map[string]string, error) {
	b, err := os.ReadFile(os.Getenv(exportsVar))
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for l := range strings.Lines(string(b)) {
		if path, file, ok := strings.Cut(strings.TrimPrefix(strings.TrimSpace(l), "packagefile "), "="); ok {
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
	files, err := readExports()
	if err != nil {
		return err
	}
	sources, err := stdlib.Sources()
	if err != nil {
		return err
	}
	fset := token.NewFileSet()
	im, err := vm.NewImporter(fset, func(path string) ([]byte, error) {
		f, ok := files[path]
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
	for _, i := range f.Imports {
		path := strings.Trim(i.Path.Value, `"`)
		if _, ok := syms.Table[path]; !ok && sources[path] == nil && path != "unsafe" {
			return &missingPackageError{path}
		}
	}
	info := vm.NewInfo()
	conf := types.Config{Importer: im, GoVersion: vm.GoVersion, Sizes: types.SizesFor("gc", "amd64")}
	pkg, err := conf.Check("main", fset, []*ast.File{f}, info)
	if err != nil {
		return err
	}
	prog, sp := im.Build(pkg, []*ast.File{f}, info)
	m, err := vm.New(prog, vm.MachineOptions{Stdout: os.Stdout, Stderr: os.Stderr, Symbols: syms, Fset: fset})
	if err != nil {
		return err
	}
	return m.RunMain(context.Background(), sp)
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
