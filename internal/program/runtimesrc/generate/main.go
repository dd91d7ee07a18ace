// Command generate writes the archive of package runtimesrc. Run it in the folder of that package.
package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"go/parser"
	"go/token"
	"log"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/program/protocol"
	"farm/internal/program/runtimesrc"
)

// public has the folders of the packages that users import. They keep their places in the archive.
var public = []string{".", "farmtest"}

// compiledFolder is the folder of the archive that has all other packages. No module is likely to
// have the same import paths.
const compiledFolder = "internal/compiled"

// replaced has the files whose originals need another module, by their paths in the archive.
var replaced = map[string]string{compiledFolder + "/base/text/unicode15/assigned.go": `package unicode15

// Has reports true, because the names in a program follow the Unicode of its own compiler.
func Has(rune) bool { return true }
`}

// module is the path of this module, with a final slash.
var module = strings.TrimSuffix(reflect.TypeFor[protocol.Request]().PkgPath(), "internal/program/protocol")

func main() {
	if err := write(); err != nil {
		log.Fatal(err)
	}
}

func write() error {
	files, err := collect("../../..") // the root of the module
	if err != nil {
		return err
	}
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f, err := w.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store}) // uncompressed, because each build reads all files
		if err != nil {
			return err
		}
		if _, err := f.Write(files[name]); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	return os.WriteFile("source.zip", b.Bytes(), 0o644)
}

// collect returns the files of the public packages and of all that they import from the module in
// root.
func collect(root string) (map[string][]byte, error) {
	files := map[string][]byte{}
	folders := slices.Clone(public) // grows by the folders that these import
	for i := 0; i < len(folders); i++ {
		names, err := filepath.Glob(filepath.Join(root, folders[i], "*.go"))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			key := path.Join(archiveFolder(folders[i]), filepath.Base(name))
			var imported []string
			if source, ok := replaced[key]; ok {
				files[key] = []byte(source)
			} else if files[key], imported, err = rewrite(name); err != nil {
				return nil, err
			}
			for _, folder := range imported {
				if !slices.Contains(folders, folder) {
					folders = append(folders, folder)
				}
			}
		}
	}
	return files, nil
}

// archiveFolder returns the folder of a package in the archive. It drops the elements "internal" of
// the original path, so that every other package there can import it.
func archiveFolder(folder string) string {
	if slices.Contains(public, folder) {
		return folder
	}
	return path.Join(compiledFolder, strings.ReplaceAll(folder, "internal/", ""))
}

// rewrite returns a file with the import paths of the archive, and the folders of the module that
// it imports.
func rewrite(name string) (source []byte, folders []string, err error) {
	if source, err = os.ReadFile(name); err != nil {
		return nil, nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ImportsOnly)
	if err != nil {
		return nil, nil, err
	}
	// Going backwards keeps the positions of the earlier imports valid.
	for _, spec := range slices.Backward(file.Imports) {
		imported, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
		firstElement, _, _ := strings.Cut(imported, "/")
		if folder, isOfModule := strings.CutPrefix(imported+"/", module); isOfModule {
			folder = path.Clean(folder)
			folders = append(folders, folder)
			from, to := int(spec.Path.Pos()-file.FileStart), int(spec.Path.End()-file.FileStart)
			source = slices.Replace(source, from, to, []byte(strconv.Quote(path.Join(runtimesrc.Placeholder, archiveFolder(folder))))...)
		} else if strings.Contains(firstElement, ".") { // a domain, so the package is of another module
			return nil, nil, fmt.Errorf("%s imports %s, but programs contain this file, so it can only use the standard library", name, imported)
		}
	}
	return source, folders, nil
}
