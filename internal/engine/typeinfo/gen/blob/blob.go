// Package blob creates the data of package typeinfo from the Go toolchain and the symbols of yaegi.
// Only generators and a test import it. It is not meant for users.
package blob

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/traefik/yaegi/stdlib"
	"golang.org/x/tools/go/gcexportdata"

	celljson "farm/internal/base/text/celljson"
	"farm/internal/engine/typeinfo/packages"
)

// Make returns the data for a list of packages. The output depends only on the toolchain and the
// module versions.
func Make(list []string) ([]byte, error) {
	load, err := Loader(list)
	if err != nil {
		return nil, err
	}
	var raw bytes.Buffer
	writeString := func(b []byte) {
		raw.Write(binary.AppendUvarint(nil, uint64(len(b))))
		raw.Write(b)
	}
	writeString([]byte(runtime.Version()))
	for _, pkgPath := range slices.Sorted(slices.Values(list)) {
		pkg, err := load(pkgPath)
		if err != nil {
			return nil, err
		}
		if err := declareKept(pkg); err != nil {
			return nil, err
		}
		var b bytes.Buffer
		// A new file set omits the positions, which nobody needs.
		if err := gcexportdata.Write(&b, token.NewFileSet(), pkg); err != nil {
			return nil, err
		}
		writeString([]byte(pkgPath))
		writeString(b.Bytes())
		writeString([]byte(strings.Join(missingInYaegi(pkg), " ")))
	}
	var compressed bytes.Buffer
	w, err := flate.NewWriter(&compressed, flate.BestCompression)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(raw.Bytes()); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return compressed.Bytes(), nil
}

// gonumKept has the types of the functions that gonum has removed, by package and name. Stored code
// can call them, so package internal/engine/vm/gonum implements them for cells.
var gonumKept = map[string]map[string]string{
	packages.GonumPath + "floats/scalar":  {"Round": roundsFloat, "RoundEven": roundsFloat},
	packages.GonumPath + "cmplxs/cscalar": {"Round": roundsComplex, "RoundEven": roundsComplex},
}

const (
	roundsFloat   = "func(x float64, prec int) float64"
	roundsComplex = "func(x complex128, prec int) complex128"
)

// declareKept adds the functions of gonumKept to a package.
func declareKept(pkg *types.Package) error {
	for name, source := range gonumKept[pkg.Path()] {
		signature, err := types.Eval(token.NewFileSet(), pkg, token.NoPos, source)
		if err != nil {
			return err
		}
		if pkg.Scope().Insert(types.NewFunc(token.NoPos, pkg, name, signature.Type.(*types.Signature))) != nil {
			return fmt.Errorf("%s declares %s again: remove it from gonumKept", pkg.Path(), name)
		}
	}
	return nil
}

// Loader returns a function that returns the packages in a list as cells see them.
func Loader(list []string) (func(path string) (*types.Package, error), error) {
	files, err := exportFiles(list)
	if err != nil {
		return nil, err
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(p string) (io.ReadCloser, error) { return os.Open(files[p]) })
	return func(path string) (*types.Package, error) {
		if path == celljson.Path {
			return originalJSON(compiled)
		}
		return compiled.Import(path)
	}, nil
}

// originalJSON type-checks the source of encoding/json as GOEXPERIMENT=nojsonv2 selects it. In that
// version, RawMessage, Marshaler and Unmarshaler belong to encoding/json itself, as stored data
// expects. And no member needs encoding/json/v2, which cells cannot import.
func originalJSON(from types.Importer) (*types.Package, error) {
	ctx := build.Default
	ctx.ToolTags = slices.DeleteFunc(slices.Clone(ctx.ToolTags), func(tag string) bool { return tag == "goexperiment.jsonv2" })
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", celljson.Path).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	pkg, err := ctx.ImportDir(strings.TrimSpace(string(dir)), 0)
	if err != nil {
		return nil, err
	}
	fset := token.NewFileSet()
	files := make([]*ast.File, len(pkg.GoFiles))
	for i, name := range pkg.GoFiles {
		if files[i], err = parser.ParseFile(fset, filepath.Join(pkg.Dir, name), nil, parser.SkipObjectResolution); err != nil {
			return nil, err
		}
	}
	conf := types.Config{Importer: from, IgnoreFuncBodies: true}
	return conf.Check(celljson.Path, fset, files, nil)
}

// exportFiles compiles the packages and their dependencies, and maps each import path to the file
// with its export data.
func exportFiles(pkgs []string) (map[string]string, error) {
	args := append([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, pkgs...)
	out, err := exec.Command("go", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		if fields := strings.Fields(line); len(fields) == 2 {
			files[fields[0]] = fields[1]
		}
	}
	return files, nil
}

// missingInYaegi returns the exported members for which yaegi has no symbol. Yaegi never gets
// gonum, so the result is nil for gonum packages.
func missingInYaegi(pkg *types.Package) (out []string) {
	if packages.IsGonum(pkg.Path()) {
		return nil
	}
	// Yaegi's key is the import path followed by the name of the package, as in "math/big/big".
	syms := stdlib.Symbols[pkg.Path()+"/"+path.Base(pkg.Path())]
	if pkg.Path() == "math/rand/v2" {
		syms = stdlib.Symbols["math/rand/v2/rand"]
	}
	for _, n := range pkg.Scope().Names() {
		if token.IsExported(n) && !syms[n].IsValid() {
			out = append(out, n)
		}
	}
	return out
}
