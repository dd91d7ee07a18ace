// Package runtimesrc has the source that farm compiles into programs: packages farm and farmtest,
// and the packages of this module that they import. Among them is the codec of namespaces, so
// programs treat values exactly as cells do.
//
// Go embeds only files below a package, so go generate collects the source in an archive. A test
// fails if it is stale.
package runtimesrc

//go:generate go run ./generate

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"io/fs"
	"strings"
)

// MinGo is the oldest release of Go that compiles the source.
const MinGo = "go1.27"

// Placeholder stands for the import path of package farm in the archive.
const Placeholder = "FARM_IMPORT_PATH"

// LastRelease is the release that Released is from.
const LastRelease = "0.12"

// Archive is a version of the source, as a zip file.
type Archive string

// Current is the source of this version.
//
//go:embed source.zip
var Current Archive

// Released is the source of the last release, exactly as that release had it. Builders read the
// name of the file in a user's copy of this module, to tell whether that copy is newer than they
// are.
//
//go:embed releases/0.12.zip
var Released Archive

// Files returns the source for a package farm with the given import path. The keys are paths below
// its folder, with slashes. The files import only each other and the standard library.
func (a Archive) Files(importPath string) (map[string][]byte, error) {
	r, err := zip.NewReader(strings.NewReader(string(a)), int64(len(a)))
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
