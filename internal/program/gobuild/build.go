package gobuild

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"farm/internal/program/runtimesrc"
)

// Executable is a program for Linux on one architecture.
type Executable struct {
	Arch string
	// File is open for reading, and keeps its content whatever happens to the source or the cache.
	// Do not open it again by its name, because that path is temporary.
	File *os.File
	Size int64
}

// Build compiles the program for each architecture, and returns the executables sorted by
// architecture. The caller closes their files. The same source, Go and flags give the same bytes in
// every folder. The errors of the go command are a *CompileError, and so are the errors of
// CheckMessages.
func (p *Package) Build(ctx context.Context, archs []string) ([]Executable, error) {
	if p.hasText("To(") { // only messages that begin with farm.To can have errors
		if _, err := p.CheckMessages(ctx); err != nil {
			return nil, err
		}
	}
	var executables []Executable
	for _, arch := range slices.Compact(slices.Sorted(slices.Values(archs))) {
		executable, err := p.build(ctx, arch, allTypes)
		if err != nil {
			for _, e := range executables {
				_ = e.File.Close()
			}
			return nil, err
		}
		executables = append(executables, executable)
	}
	return executables, nil
}

// build compiles the user's package and the generated code for one architecture.
func (p *Package) build(ctx context.Context, arch string, linked linkedTypes) (Executable, error) {
	source, err := p.sourceFor(ctx, arch)
	if err != nil {
		return Executable{}, err
	}
	generated, mainDir, err := p.generate(ctx, source, arch, linked)
	if err != nil {
		return Executable{}, err
	}
	temp, err := p.cache.tempDir()
	if err != nil {
		return Executable{}, err
	}
	defer os.RemoveAll(temp)
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d %t", p.dir, arch, p.tags, linked, p.runtime == runtimesrc.Released))
	out := filepath.Join(temp, "program")
	compile := func() error {
		in := invocation{verb: "build", arch: arch, generated: generated, args: append(p.tool.linkFlags(), "-o", out, "./"+mainDir)}
		// cache.update has linked the executable of the last build to out, if there is one.
		if last, err := os.Stat(out); err == nil && last.Size() <= maxLazyBytes {
			in.env = lazyGCEnv()
		}
		_, err := p.run(ctx, in)
		if err == nil || ctx.Err() != nil {
			return err
		}
		// The user's own errors come before those of the generated code.
		if userErr := p.diagnose(ctx, arch); userErr != nil {
			return userErr
		}
		return p.compileError(err)
	}
	file, size, err := p.cache.update(p.cache.path(executablePrefix, key[:]), out, compile)
	return Executable{Arch: arch, File: file, Size: size}, err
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
