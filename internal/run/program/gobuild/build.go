package gobuild

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"farm/internal/run/program/runtimesrc"
)

// Executable is a program for Linux on one architecture.
type Executable struct {
	Arch string
	// File keeps its content, whatever happens to the source or the cache. Its name may not exist.
	File *os.File
	Size int64
}

// Build compiles the program for each architecture, and returns the executables sorted by architecture.
// The caller closes their files. The same source, Go and flags give the same bytes in every folder. The
// errors of the go command are a *CompileError, and so are the errors of CheckMessages.
func (p *Package) Build(ctx context.Context, archs []string) ([]Executable, error) {
	if p.hasText("To(") { // only such messages can have errors
		if _, err := p.CheckMessages(ctx); err != nil {
			return nil, err
		}
	}
	return p.buildAll(ctx, archs, runtimeVersion{})
}

// Releases returns the names of the releases that can build programs, the newest first.
func Releases() []string { return runtimesrc.Releases() }

// BuildAs is like Build, but returns the bytes that one of Releases would build from the same source.
func (p *Package) BuildAs(ctx context.Context, release string, archs []string) ([]Executable, error) {
	files, err := runtimesrc.FilesOf(release, p.runtimePath)
	if err != nil {
		return nil, err
	}
	root, err := p.cache.gorootWith(p.tool, p.runtimePath, files)
	if err != nil {
		return nil, err
	}
	return p.buildAll(ctx, archs, runtimeVersion{release, root})
}

// runtimeVersion is the runtime of a release, with the GOROOT that has it. The zero value is that of this version.
type runtimeVersion struct{ release, root string }

func (p *Package) buildAll(ctx context.Context, archs []string, v runtimeVersion) ([]Executable, error) {
	var list []Executable
	for _, arch := range slices.Compact(slices.Sorted(slices.Values(archs))) {
		e, err := p.build(ctx, arch, v)
		if err != nil {
			for _, e := range list {
				_ = e.File.Close()
			}
			return nil, err
		}
		list = append(list, e)
	}
	return list, nil
}

func (p *Package) build(ctx context.Context, arch string, v runtimeVersion) (Executable, error) {
	source, err := p.sourceFor(ctx, arch)
	if err != nil {
		return Executable{}, err
	}
	generated, mainDir, err := p.generate(ctx, source, arch, v.release)
	if err != nil {
		return Executable{}, err
	}
	temp, err := p.cache.tempDir()
	if err != nil {
		return Executable{}, err
	}
	defer os.RemoveAll(temp)
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q%s", p.dir, arch, p.tags, v.release))
	e, out := Executable{Arch: arch}, filepath.Join(temp, "program")
	e.File, e.Size, err = p.cache.update(p.cache.path(executablePrefix, key[:]), out, func() error {
		_, err := p.run(ctx, invocation{verb: "build", arch: arch, root: v.root, generated: generated, args: append(p.tool.linkFlags(), "-o", out, "./"+mainDir)})
		if err == nil || ctx.Err() != nil {
			return err
		}
		if own := p.diagnose(ctx, arch); own != nil {
			return own
		}
		return p.compileError(err)
	})
	return e, err
}

// sourceFor returns the files that build constraints select for an architecture.
func (p *Package) sourceFor(ctx context.Context, arch string) (*Source, error) {
	if arch == hostArch {
		return p.Source, nil
	}
	list, err := p.find(ctx, arch, ".")
	if err != nil {
		return nil, p.compileError(err)
	}
	return p.ownSource(ctx, arch, list[0])
}
