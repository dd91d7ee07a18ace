// Package typeinfo provides the types of the packages that a cell may import, from the standard
// library and from gonum. It reads them from export data in the binary, so checking cells needs
// neither a Go toolchain nor GOROOT. It is not meant for users.
//
// It also knows which exported members yaegi lacks. It never reads files.
//
// The data is in std.bin and gonum.bin. After a change of the Go version, of the gonum version in
// go.mod or of the package lists, run go generate; a test fails if the files are stale. The build
// tag nogonum omits gonum.bin. Each file is only decompressed when one of its packages is needed.
//
// A file is a flate stream of strings, each with its length as a uvarint in front: the Go version,
// then for each package, in sorted order, its path, its export data, and the space-separated names
// of the exported members that yaegi lacks.
package typeinfo

//go:generate go run ./gen

import (
	"bufio"
	"bytes"
	"compress/flate"
	_ "embed"
	"encoding/binary"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"io"
	"strings"
	"sync"

	"golang.org/x/tools/go/gcexportdata"

	"farm/internal/engine/typeinfo/packages"
)

//go:embed std.bin
var stdData []byte

// ErrNotAllowed reports that cells may not import a package, or that this binary does not contain
// it.
var ErrNotAllowed = errors.New("package is not allowed in a cell")

// maxStringBytes limits the length of a string in the embedded data.
const maxStringBytes = 16 << 20

// pkgData is what a data file holds about one package.
type pkgData struct {
	export         []byte
	missingInYaegi map[string]bool
}

// stdPackages and gonumPackages return the decompressed data by package path. All importers share
// it.
var (
	stdPackages   = sync.OnceValues(func() (map[string]pkgData, error) { return parseData(stdData) })
	gonumPackages = sync.OnceValues(func() (map[string]pkgData, error) { return parseData(gonumData) })
)

// HasGonum reports whether the binary contains gonum.
func HasGonum() bool { return len(gonumData) > 0 }

// findPackage returns the data of a package, or ErrNotAllowed.
func findPackage(path string) (pkgData, error) {
	load := stdPackages
	if packages.IsGonum(path) {
		load = gonumPackages
	}
	all, err := load()
	if err != nil {
		return pkgData{}, err
	}
	data, ok := all[path]
	if !ok {
		return pkgData{}, ErrNotAllowed
	}
	return data, nil
}

// parseData decodes a data file, whose format the package comment describes. The file is empty if
// the binary is built without gonum.
func parseData(blob []byte) (map[string]pkgData, error) {
	if len(blob) == 0 {
		return nil, nil
	}
	r := bufio.NewReader(flate.NewReader(bytes.NewReader(blob)))
	readString := func() ([]byte, error) {
		n, err := binary.ReadUvarint(r)
		if err != nil {
			return nil, err
		}
		if n > maxStringBytes {
			return nil, fmt.Errorf("typeinfo: string of %d bytes", n)
		}
		b := make([]byte, n)
		_, err = io.ReadFull(r, b)
		return b, err
	}
	if _, err := readString(); err != nil { // the Go version
		return nil, err
	}
	pkgs := map[string]pkgData{}
	for {
		path, err := readString()
		if errors.Is(err, io.EOF) {
			return pkgs, nil
		}
		if err != nil {
			return nil, err
		}
		export, err := readString()
		if err != nil {
			return nil, err
		}
		names, err := readString()
		if err != nil {
			return nil, err
		}
		data := pkgData{export: export, missingInYaegi: map[string]bool{}}
		for _, name := range strings.Fields(string(names)) {
			data.missingInYaegi[name] = true
		}
		pkgs[string(path)] = data
	}
}

// Importer is a types.Importer for the allowed packages. It is safe for concurrent use. Each
// Importer creates its own package objects, so use only one in a type check.
type Importer struct {
	mu    sync.Mutex
	fset  *token.FileSet
	pkgs  map[string]*types.Package // read so far, by path; incomplete if only another package mentions it
	extra map[string]*types.Package // given to New, by path
}

// New returns an importer. It also provides the extra packages.
func New(extra ...*types.Package) *Importer {
	im := &Importer{fset: token.NewFileSet(), pkgs: map[string]*types.Package{}, extra: map[string]*types.Package{}}
	for _, p := range extra {
		im.extra[p.Path()] = p
	}
	return im
}

// Import returns a package, or ErrNotAllowed. It also returns unsafe; callers must check which
// members cells may use.
func (im *Importer) Import(path string) (*types.Package, error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if p := im.extra[path]; p != nil {
		return p, nil
	}
	if path == "unsafe" { // part of the language, so it has no export data
		return types.Unsafe, nil
	}
	if p := im.pkgs[path]; p != nil && p.Complete() {
		return p, nil
	}
	d, err := findPackage(path)
	if err != nil {
		return nil, err
	}
	return gcexportdata.Read(bytes.NewReader(d.export), im.fset, im.pkgs, path)
}

// Export returns the export data of a package, or ErrNotAllowed.
func Export(path string) ([]byte, error) {
	d, err := findPackage(path)
	return d.export, err
}

// MissingInYaegi reports whether yaegi lacks an exported member of a package.
func MissingInYaegi(path, name string) bool {
	d, err := findPackage(path)
	return err == nil && d.missingInYaegi[name]
}
