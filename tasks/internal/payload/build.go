package payload

import (
	"context"
	"io"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/program/gobuild"
	"farm/internal/tables/records"
)

// Built returns the program with the executables that were built from a package.
func Built(ctx context.Context, source *gobuild.Package, built []gobuild.Executable) (*Program, error) {
	return loadedSource{Package: source, signatures: new(sync.Map), refusals: new(sync.Map)}.program(ctx, built)
}

// program returns the program with these executables.
func (s loadedSource) program(ctx context.Context, built []gobuild.Executable) (*Program, error) {
	p := &Program{source: s}
	for _, e := range built { // the garbage collector closes their files
		content := &Parcel{what: "the program", Size: e.Size, content: fileContent{e.File, e.Size}}
		if err := content.describe(ctx); err != nil {
			return nil, err
		}
		p.executables = append(p.executables, executable{e.Arch, content})
	}
	return p, nil
}

// fileContent writes a file from its start each time.
type fileContent struct {
	file io.ReaderAt
	size int64
}

func (f fileContent) WriteTo(w io.Writer) (int64, error) {
	return io.Copy(w, io.NewSectionReader(f.file, 0, f.size))
}

// loadedSource is the programSource of a folder.
type loadedSource struct {
	*gobuild.Package
	signatures *sync.Map // by function; each call of Signature parses packages again
	refusals   *sync.Map // likewise for CheckVariables
}

func (s loadedSource) checkVariables(ctx context.Context, function string) (*api.Finding, error) {
	if known, ok := s.refusals.Load(function); ok {
		return known.(*api.Finding), nil
	}
	refusal, err := s.CheckVariables(ctx, function)
	if err == nil {
		s.refusals.Store(function, refusal)
	}
	return refusal, err
}

func (s loadedSource) signature(ctx context.Context, function string) records.Signature {
	if known, ok := s.signatures.Load(function); ok {
		return known.(records.Signature)
	}
	signature := s.Signature
	if s.CheckMethod(function) == nil {
		signature = s.MethodSignature
	}
	sig, err := signature(ctx, function)
	if err != nil { // CheckCall or the tasks report a function that cannot be called
		return records.Signature{}
	}
	t := records.SignatureOf(sig)
	s.signatures.Store(function, t)
	return t
}

func (s loadedSource) parameters(function string) (names []string) {
	if fn := s.Function(function); fn != nil {
		for _, field := range fn.Type.Params.List {
			for _, name := range field.Names {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

func (s loadedSource) asReleased(ctx context.Context, p *Program) *Program {
	source, err := s.AsReleased(ctx)
	if err != nil {
		return nil
	}
	built, err := source.Build(ctx, p.Archs())
	if err != nil { // the package can use functions that the release lacks
		return nil
	}
	earlier, err := s.program(ctx, built)
	if err != nil || !s.stillGives(ctx, p) {
		return nil
	}
	return earlier
}

// stillGives reports whether building the folder again yields the same executables as p has.
func (s loadedSource) stillGives(ctx context.Context, p *Program) bool {
	built, err := s.Build(ctx, p.Archs())
	if err != nil {
		return false
	}
	now, err := s.program(ctx, built)
	return err == nil && slices.EqualFunc(now.executables, p.executables, func(a, b executable) bool { return proto.Equal(a.Manifest, b.Manifest) })
}
