// Package runtimesrc has the source that farm compiles into programs: packages farm and farmtest, and the packages
// of this module that they import. Among them is the codec of namespaces, so programs treat values exactly as cells do.
//
// Go embeds only files below a package, so go generate collects the source in an archive. A test fails if it is stale.
package runtimesrc

//go:generate go run ./generate

import (
	"archive/zip"
	"bytes"
	"embed"
	"io/fs"
	"strings"
)

// MinGo is the oldest release of Go that compiles the source.
const MinGo = "go1.26"

// Placeholder stands for the import path of package farm in the archive.
const Placeholder = "FARM_IMPORT_PATH"

//go:embed source.zip
var archive string

// released has the archive of each release, exactly as that release had it.
//
//go:embed releases/*.zip
var released embed.FS

// Releases returns the names of the releases that can build programs, the newest first. The names are
// commits instead of numbers, because released builders look for them in the folder releases.
func Releases() []string {
	return []string{"a0ee9f9", "baa8fd5", "5f92a18", "95a6677", "b9ecfdb", "0556f48", "c3fa948", "0959399"}
}

// Files returns the source for a package farm with the given import path. The keys are paths below its folder, with
// slashes. The files import only each other and the standard library.
func Files(importPath string) (map[string][]byte, error) { return unpack(archive, importPath) }

// FilesOf is like Files for one of Releases.
func FilesOf(release, importPath string) (map[string][]byte, error) {
	b, err := released.ReadFile("releases/" + release + ".zip")
	if err != nil {
		return nil, err
	}
	return unpack(string(b), importPath)
}

func unpack(archive, importPath string) (map[string][]byte, error) {
	r, err := zip.NewReader(strings.NewReader(archive), int64(len(archive)))
	if err != nil {
		return nil, err
	}
	files := make(map[string][]byte, len(r.File))
	for _, f := range r.File {
		b, err := fs.ReadFile(r, f.Name)
		if err != nil {
			return nil, err
		}
		files[f.Name] = bytes.ReplaceAll(b, []byte(`"`+Placeholder), []byte(`"`+importPath))
	}
	return files, nil
}
