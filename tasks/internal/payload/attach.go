package payload

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/command/here"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
)

// Content has the fields of a task or map that decide what travels to its workers.
type Content struct {
	Program   *Program
	Command   string            // first word of the command line
	Scripted  []string          // programs that a shell script calls by a relative path
	Shared    map[string]string // paths of files and folders, by their names on the worker
	Files     map[string][]byte // contents of further files, by name
	Grants    []string
	Stored    *api.Manifest // shared files that only the farm has, for the task of a schedule
	Store     Store         // replaces the files of this machine; can be nil
	Arguments *Parcel       // of a method, if they are large

	Attributes bool // the files keep their modes and the order of their times
}

// Attachments are the program and the shared files of a task or job.
type Attachments struct {
	Message *api.Attachments // nil if there are none
	Parcels []*Parcel        // the values to which Message refers
	Shared  []bundle.Entry   // the shared files

	attributes bool // as in Content
}

// With returns the same files with another program.
func (a Attachments) With(p *Program) Attachments {
	if p == nil {
		return a
	}
	files := a.Parcels[len(a.Message.GetProgram()):] // the executables come first in Parcels
	a.Message = &api.Attachments{Shared: a.Message.GetShared(), Input: a.Message.GetInput()}
	a.Parcels = nil
	for _, e := range p.executables {
		a.Message.Program = append(a.Message.Program, &api.Executable{Arch: e.arch, Content: e.Manifest})
		a.Parcels = append(a.Parcels, e.Parcel)
	}
	a.Parcels = append(a.Parcels, files...)
	return a
}

// Attachments lists and hashes the files of some work. It sends nothing.
func (c Content) Attachments(ctx context.Context) (a Attachments, err error) {
	a.attributes = c.Attributes
	shared, err := c.sharedParcel(ctx)
	if err != nil {
		return a, err
	}
	if shared != nil {
		a.Message = &api.Attachments{Shared: shared.Manifest}
		a.Parcels = []*Parcel{shared}
		if shared.List != nil {
			a.Shared = shared.List.Entries()
		}
	}
	a = a.With(c.Program)
	if c.Arguments != nil {
		a.Message = cmp.Or(a.Message, &api.Attachments{}) // the call of a deployed method has nothing else
		a.Message.Input = c.Arguments.Manifest
		a.Parcels = append(a.Parcels, c.Arguments)
	}
	return a, nil
}

// sharedParcel returns the bundle of the shared files, or nil if there are none.
func (c Content) sharedParcel(ctx context.Context) (*Parcel, error) {
	const what = "the shared files"
	if c.Stored != nil && len(c.Shared)+len(c.Files) == 0 {
		return &Parcel{what: what, Size: int64(c.Stored.Size), Manifest: c.Stored}, nil
	}
	sources, err := c.sources()
	if err != nil || len(sources) == 0 {
		return nil, err
	}
	p, err := ScanParcel(what, sources, c.Attributes)
	if err != nil {
		return nil, err
	}
	if err := c.CheckGrants(p.List.Entries()); err != nil {
		return nil, err
	}
	return p, p.DescribeBundle(ctx)
}

// sources returns the shared files, with the programs of a command that must travel.
func (c Content) sources() ([]bundle.Source, error) {
	var sources []bundle.Source
	for _, name := range slices.Sorted(maps.Keys(c.Shared)) {
		if c.Shared[name] == "" {
			return nil, fmt.Errorf("%w: the shared file %q has no path", conn.ErrInvalid, name)
		}
		source, err := c.Store.Source(path.Clean(name), c.Shared[name])
		if err != nil {
			return nil, err
		}
		source.Project = true // leaves out .git and the data of local farms
		sources = append(sources, source)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Files)) {
		sources = append(sources, bundle.Source{Name: path.Clean(name), Content: c.Files[name]})
	}
	if c.Store != nil { // the files of this machine are out of bounds, so the program must be supplied
		return sources, c.Store.checkProgram(c, sources)
	}
	for _, program := range append([]string{c.Command}, c.Scripted...) {
		if !Travels(program) || c.provides(sources, program) {
			continue
		}
		err := checkVirtualEnv(program)
		if err == nil && program == c.Command {
			err = checkExecutable(program)
		}
		if err != nil {
			return nil, conn.Invalid(err)
		}
		sources = append(sources, bundle.Source{Name: nameInFolder(program), Path: program})
	}
	return sources, nil
}

// provides reports whether a granted folder or one of the sources contains a program. A program of
// a Python virtual environment that is shared by itself does not count, because its packages would
// be missing.
func (c Content) provides(sources []bundle.Source, program string) bool {
	name := nameInFolder(program)
	inside := func(folder string) bool { return name == folder || strings.HasPrefix(name, folder+"/") }
	if slices.ContainsFunc(c.grantedFolders(), inside) {
		return true
	}
	if name != path.Clean(program) { // the program lies outside the current folder
		return false
	}
	return slices.ContainsFunc(sources, func(source bundle.Source) bool {
		switch source.Name {
		case ".": // a whole folder is shared as the private folder itself
			_, err := os.Stat(path.Join(source.Path, name))
			return err == nil
		case name: // the program is shared by itself
			return source.Path == "" || here.VirtualEnvOf(source.Path) == ""
		}
		return inside(source.Name)
	})
}

func (c Content) grantedFolders() (names []string) {
	for _, text := range c.Grants {
		if g, err := kinds.ParseGrant(text); err == nil && g.Folder != "" {
			names = append(names, g.Folder)
		}
	}
	return names
}

// CheckGrants returns an error if a file would take the place of a granted folder.
func (c Content) CheckGrants(entries []bundle.Entry) error {
	for _, folder := range c.grantedFolders() {
		for _, e := range entries {
			if top, _, _ := strings.Cut(e.Name, "/"); top == folder {
				return fmt.Errorf("%w: the file %s would take the place of the granted folder %s: give it another name", conn.ErrInvalid, e.Name, folder)
			}
		}
	}
	return nil
}

// Same reports whether two tasks have the same attachments, without a look at the files. It does
// not compare Store and Attributes.
func (c Content) Same(other Content) bool {
	sameCode := c.Program == other.Program && c.Command == other.Command && slices.Equal(c.Scripted, other.Scripted)
	return sameCode && c.Stored == other.Stored && c.Arguments == other.Arguments &&
		maps.Equal(c.Shared, other.Shared) && maps.EqualFunc(c.Files, other.Files, bytes.Equal) && slices.Equal(c.Grants, other.Grants)
}

// AddTo adds the attachments to the submission of a task.
func (a Attachments) AddTo(msg *api.Submit) {
	msg.Attached = a.Message
	a.AskForAttributes(msg)
	AskForSize(msg, a.Parcels...)
	if msg.Kind == string(kinds.Command) {
		msg.Work.Argv = CommandLine(msg.Work.Argv, msg.Work.Argv[0])
	}
}

// RecordSent lets the task or job that has accepted the attachments write its files over the shared
// ones.
func (a Attachments) RecordSent(receiver string) {
	var sent bundle.Sent
	for _, p := range a.Parcels {
		sent.Add(receiver, p.List)
	}
	sent.Record()
}
