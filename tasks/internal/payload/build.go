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
		if err := content.computeManifest(ctx); err != nil {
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

// loadedSource is the programSource of a folder. It caches the answers that are slow.
type loadedSource struct {
	*gobuild.Package
	signatures *sync.Map // records.Signature by function; each call of Package.Signature parses packages again
	refusals   *sync.Map // *api.Finding of Package.CheckVariables by function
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
	lookUp := s.Signature
	if isMethod := s.CheckMethod(function) == nil; isMethod {
		lookUp = s.MethodSignature
	}
	sig, err := lookUp(ctx, function)
	if err != nil { // CheckCall or the tasks report a function that cannot be called
		return records.Signature{}
	}
	converted := records.SignatureOf(sig)
	s.signatures.Store(function, converted)
	return converted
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

// asReleased builds the source again as the last release of farm would. It returns nil if that
// fails, or if the folder has changed since p was built.
func (s loadedSource) asReleased(ctx context.Context, p *Program) *Program {
	source, err := s.AsReleased(ctx)
	if err != nil {
		return nil
	}
	built, err := source.Build(ctx, p.Archs())
	if err != nil { // the package can use functions that the release lacks
		return nil
	}
	released, err := s.program(ctx, built)
	if err != nil || !s.buildsSame(ctx, p) {
		return nil
	}
	return released
}

// buildsSame reports whether building the folder again yields the same executables as p has.
func (s loadedSource) buildsSame(ctx context.Context, p *Program) bool {
	built, err := s.Build(ctx, p.Archs())
	if err != nil {
		return false
	}
	rebuilt, err := s.program(ctx, built)
	return err == nil && slices.EqualFunc(rebuilt.executables, p.executables, func(a, b executable) bool { return proto.Equal(a.Manifest, b.Manifest) })
}
