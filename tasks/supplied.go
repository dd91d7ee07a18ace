package tasks

import (
	"fmt"
	"io"
	"path"
	"path/filepath"

	"farm/internal/chunk/bundle"
)

// SuppliedFile is a file that a program supplies itself. See Map.Supplied.
type SuppliedFile struct {
	Content    *io.SectionReader
	Executable bool
}

// fileStore finds the files that travel with work. If it is nil, they are those of this machine.
type fileStore map[string]SuppliedFile

// source returns the file or folder at a path, for a name in a bundle.
func (s fileStore) source(name, from string) (bundle.Source, error) {
	if s == nil {
		return bundle.Source{Name: name, Path: from}, nil
	}
	f := s[path.Clean(filepath.ToSlash(from))]
	if f.Content == nil {
		return bundle.Source{}, fmt.Errorf("%w: %.200q is not among the supplied files", ErrInvalid, from)
	}
	return bundle.Source{Name: name, Section: f.Content, Executable: f.Executable}, nil
}

// checkProgram returns an error unless a command finds the program that its first word names. s must not be nil.
func (s fileStore) checkProgram(f folderContent, shared []bundle.Source) error {
	if !travels(f.command) || f.provides(nil, f.command) {
		return nil
	}
	for _, source := range shared {
		if source.Name == path.Clean(f.command) && source.Executable {
			return nil
		}
	}
	return fmt.Errorf("%w: the program %.200q is not among the supplied files, or is not executable", ErrInvalid, f.command)
}
