package tasks

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"farm/api"
	"farm/internal/gobuild"
	"farm/internal/kinds"
)

// Program is a compiled Go package, for Task.Program and Map.Program. Later changes of its folder do not
// change it. It is safe for concurrent use, also with other clients, and needs no Close.
type Program struct {
	executables []executable     // sorted by architecture
	source      *gobuild.Package // nil for the program of a ScheduleInfo
}

// executable is a program for one architecture.
type executable struct {
	arch string
	*parcel
}

// BuildOptions configure Client.Build. The zero value has the defaults.
type BuildOptions struct {
	// Archs are the architectures to compile for: "amd64", "arm64" or both. Empty: those of the workers that
	// allow programs, or this machine's if there is no such worker.
	Archs []string
	// Tags are build tags, as for go build.
	Tags []string
}

// Build compiles the Go package in a folder for the workers, with the go command of this machine and without
// cgo. It sends nothing: the first task with the program does that, unless the farm has the same bytes.
//
//	program, err := c.Build(ctx, "./model", tasks.BuildOptions{})
//	…
//	run := c.Map(tasks.Map{Program: program, Call: "Simulate"}, tasks.Values(seeds))
//
// If the package does not compile, the error has the messages of the go command.
func (c *Client) Build(ctx context.Context, dir string, o BuildOptions) (*Program, error) {
	archs, err := c.chooseArchs(ctx, o.Archs)
	if err != nil {
		return nil, fmt.Errorf("build %s: %w", dir, err)
	}
	p := &Program{source: gobuild.Loaded(ctx)}
	if p.source == nil {
		if p.source, err = gobuild.Load(ctx, dir, gobuild.Options{Tags: o.Tags}); err != nil {
			return nil, err
		}
	}
	built, err := p.source.Build(ctx, archs)
	if err != nil {
		return nil, err
	}
	for _, e := range built { // the garbage collector closes their files
		content := &parcel{what: "the program", size: e.Size, content: fileContent{e.File, e.Size}}
		if err := content.describe(ctx); err != nil {
			return nil, fmt.Errorf("build %s: %w", dir, err)
		}
		p.executables = append(p.executables, executable{e.Arch, content})
	}
	return p, nil
}

// chooseArchs returns the architectures for BuildOptions.Archs.
func (c *Client) chooseArchs(ctx context.Context, archs []string) ([]string, error) {
	if len(archs) == 0 {
		s, err := c.Status(ctx)
		if err != nil {
			return nil, err
		}
		for _, w := range s.Workers {
			if slices.Contains(kinds.Architectures, w.Arch) {
				archs = append(archs, w.Arch)
			}
		}
	}
	if len(archs) == 0 {
		archs = []string{runtime.GOARCH}
	}
	for _, arch := range archs {
		if !slices.Contains(kinds.Architectures, arch) {
			return nil, fmt.Errorf("%w: workers run no programs for the architecture %.64q: use %s", ErrInvalid, arch, strings.Join(kinds.Architectures, " or "))
		}
	}
	return archs, nil
}

// archIn returns the architecture among the capabilities of a worker, or "".
func archIn(capabilities []string) string {
	for _, c := range capabilities {
		if arch, ok := kinds.ArchOf(c); ok {
			return arch
		}
	}
	return ""
}

// fileContent writes a file from its start each time.
type fileContent struct {
	file io.ReaderAt
	size int64
}

func (f fileContent) WriteTo(w io.Writer) (int64, error) {
	return io.Copy(w, io.NewSectionReader(f.file, 0, f.size))
}

// storedProgram returns a program of which only the farm has the bytes.
func storedProgram(list []*api.Executable) *Program {
	p := &Program{}
	for _, e := range list {
		p.executables = append(p.executables, executable{e.GetArch(), &parcel{what: "the program", size: int64(e.GetContent().GetSize()), manifest: e.GetContent()}})
	}
	return p
}

// Archs returns the architectures for which the program is compiled, sorted.
func (p *Program) Archs() []string {
	var archs []string
	for _, e := range p.executables {
		archs = append(archs, e.arch)
	}
	return archs
}

// Size returns the size of the program's executables together, in bytes.
func (p *Program) Size() (bytes int64) {
	for _, e := range p.executables {
		bytes += e.size
	}
	return bytes
}

// checkCall returns an error unless a task can call this function. The empty name stands for main. p can be nil.
func (p *Program) checkCall(ctx context.Context, name string) error {
	switch {
	case p == nil:
	case len(p.executables) == 0 || len(p.executables[0].manifest.GetHashes()) == 0:
		return fmt.Errorf("%w: the Program is empty: get one from Client.Build or Client.GetSchedule", ErrInvalid)
	case p.source != nil:
		if err := p.source.CheckCall(ctx, name); err != nil {
			return invalid(err)
		}
	}
	return nil
}

// parameters returns the names of a function's parameters if it has several. p can be nil.
func (p *Program) parameters(function string) (names []string) {
	if p == nil || p.source == nil || p.source.Function(function) == nil {
		return nil
	}
	for _, field := range p.source.Function(function).Type.Params.List {
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
	}
	if len(names) < 2 {
		return nil
	}
	return names
}

// foldSource returns the cell that declares a function of the program with all that it needs.
func (p *Program) foldSource(ctx context.Context, function string) (string, error) {
	if p.source == nil {
		return "", fmt.Errorf("%w: the program of a schedule has no source for the fold %s: give it in Source", ErrInvalid, function)
	}
	return "", invalid(fmt.Errorf("later"))
}
