package payload

import (
	"fmt"
	"io"
	"path"
	"path/filepath"

	"farm/internal/chunk/bundle"
	"farm/tasks/internal/conn"
)

// SuppliedFile is a file that the caller provides in place of one on this machine, as a server does
// for the files of a request.
type SuppliedFile struct {
	Content    *io.SectionReader
	Executable bool
}

// Store finds the files that travel with work. If it is nil, they are those of this machine.
type Store map[string]SuppliedFile

// Source returns the file or folder at the path from, which gets the given name in a bundle.
func (s Store) Source(name, from string) (bundle.Source, error) {
	if s == nil {
		return bundle.Source{Name: name, Path: from}, nil
	}
	key := path.Clean(filepath.ToSlash(from))
	if _, isFolder := s[key+"/"]; isFolder { // the key of a folder ends with a slash
		return bundle.Source{Name: name, EmptyFolder: true}, nil
	}
	f := s[key]
	if f.Content == nil {
		return bundle.Source{}, fmt.Errorf("%w: %.200q is not among the supplied files", conn.ErrInvalid, from)
	}
	return bundle.Source{Name: name, Section: f.Content, Executable: f.Executable}, nil
}

// checkProgram returns an error unless a command finds the program that its first word names. s
// must not be nil.
func (s Store) checkProgram(content Content, shared []bundle.Source) error {
	if !Travels(content.Command) || content.provides(nil, content.Command) { // without sources, provides looks only at granted folders
		return nil
	}
	for _, source := range shared {
		if source.Name == path.Clean(content.Command) && source.Executable {
			return nil
		}
	}
	return fmt.Errorf("%w: the program %.200q is not among the supplied files, or is not executable", conn.ErrInvalid, content.Command)
}
