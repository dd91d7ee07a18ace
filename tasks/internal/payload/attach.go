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
	Command   string   // first word of the command line
	Scripted  []string // programs that a shell script calls by a relative path
	Shared    map[string]string
	Files     map[string][]byte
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
	Shared  []bundle.Entry

	attributes bool // as in Content
}

// With returns the same files with another program.
func (a Attachments) With(p *Program) Attachments {
	if p == nil {
		return a
	}
	files := a.Parcels[len(a.Message.GetProgram()):] // the executables come first in Parcels
	a.Message, a.Parcels = &api.Attachments{Shared: a.Message.GetShared(), Input: a.Message.GetInput()}, nil
	for _, e := range p.executables {
		a.Message.Program = append(a.Message.Program, &api.Executable{Arch: e.arch, Content: e.Manifest})
		a.Parcels = append(a.Parcels, e.Parcel)
	}
	a.Parcels = append(a.Parcels, files...)
	return a
}

// Attachments lists and hashes the files of some work. It sends nothing.
func (f Content) Attachments(ctx context.Context) (a Attachments, err error) {
	a.attributes = f.Attributes
	shared, err := f.sharedParcel(ctx)
	if err != nil {
		return a, err
	}
	if shared != nil {
		a.Message, a.Parcels = &api.Attachments{Shared: shared.Manifest}, []*Parcel{shared}
		if shared.List != nil {
			a.Shared = shared.List.Entries()
		}
	}
	a = a.With(f.Program)
	if f.Arguments != nil {
		a.Message = cmp.Or(a.Message, &api.Attachments{}) // the call of a deployed method has nothing else
		a.Message.Input, a.Parcels = f.Arguments.Manifest, append(a.Parcels, f.Arguments)
	}
	return a, nil
}

// sharedParcel returns the bundle of the shared files, or nil if there are none.
func (f Content) sharedParcel(ctx context.Context) (*Parcel, error) {
	const what = "the shared files"
	if f.Stored != nil && len(f.Shared)+len(f.Files) == 0 {
		return &Parcel{what: what, Size: int64(f.Stored.Size), Manifest: f.Stored}, nil
	}
	sources, err := f.sources()
	if err != nil || len(sources) == 0 {
		return nil, err
	}
	p, err := ScanParcel(what, sources, f.Attributes)
	if err != nil {
		return nil, err
	}
	if err := f.CheckGrants(p.List.Entries()); err != nil {
		return nil, err
	}
	return p, p.DescribeBundle(ctx)
}

// sources returns the shared files, with the programs of a command that must travel.
func (f Content) sources() ([]bundle.Source, error) {
	var sources []bundle.Source
	for _, name := range slices.Sorted(maps.Keys(f.Shared)) {
		if f.Shared[name] == "" {
			return nil, fmt.Errorf("%w: the shared file %q has no path", conn.ErrInvalid, name)
		}
		source, err := f.Store.Source(path.Clean(name), f.Shared[name])
		if err != nil {
			return nil, err
		}
		source.Project = true // leaves out .git and the data of local farms
		sources = append(sources, source)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Files)) {
		sources = append(sources, bundle.Source{Name: path.Clean(name), Content: f.Files[name]})
	}
	if f.Store != nil {
		return sources, f.Store.checkProgram(f, sources)
	}
	for _, program := range append([]string{f.Command}, f.Scripted...) {
		if !Travels(program) || f.provides(sources, program) {
			continue
		}
		err := checkEnvironment(program)
		if err == nil && program == f.Command {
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
func (f Content) provides(sources []bundle.Source, program string) bool {
	name := nameInFolder(program)
	inside := func(folder string) bool { return name == folder || strings.HasPrefix(name, folder+"/") }
	if slices.ContainsFunc(f.grantedFolders(), inside) {
		return true
	}
	// The first test excludes a program outside the current folder.
	return name == path.Clean(program) && slices.ContainsFunc(sources, func(s bundle.Source) bool {
		if s.Name == "." { // a whole folder is shared as the private folder itself
			_, err := os.Stat(path.Join(s.Path, name))
			return err == nil
		}
		return inside(s.Name) && (s.Name != name || s.Path == "" || here.VirtualEnvOf(s.Path) == "")
	})
}

func (f Content) grantedFolders() (names []string) {
	for _, text := range f.Grants {
		if g, err := kinds.ParseGrant(text); err == nil && g.Folder != "" {
			names = append(names, g.Folder)
		}
	}
	return names
}

// CheckGrants returns an error if a file would take the place of a granted folder.
func (f Content) CheckGrants(entries []bundle.Entry) error {
	for _, folder := range f.grantedFolders() {
		for _, e := range entries {
			if top, _, _ := strings.Cut(e.Name, "/"); top == folder {
				return fmt.Errorf("%w: the file %s would take the place of the granted folder %s: give it another name", conn.ErrInvalid, e.Name, folder)
			}
		}
	}
	return nil
}

// Same reports whether two tasks have the same attachments, without a look at the files.
func (f Content) Same(g Content) bool {
	return f.Program == g.Program && f.Command == g.Command && slices.Equal(f.Scripted, g.Scripted) && f.Stored == g.Stored && f.Arguments == g.Arguments &&
		maps.Equal(f.Shared, g.Shared) && maps.EqualFunc(f.Files, g.Files, bytes.Equal) && slices.Equal(f.Grants, g.Grants)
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
