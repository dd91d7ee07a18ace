package gobuild

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"farm/internal/program/runtimesrc"
)

// This file loads the user's package, and runs the go command for it. That command sees a GOROOT
// with farm's runtime (goroot.go), and an overlay: its flag -overlay adds, replaces and hides files
// without changing the user's folders.

// implicitModule is the path of the module that a folder without go.mod gets.
const implicitModule = "program"

// Options configure Load. The zero value has the defaults.
type Options struct {
	// Tags are build tags. As for go build, they replace those of GOFLAGS.
	Tags []string
	// Cache is the folder of the cache. Empty: farm/build in the user's cache folder.
	Cache string
}

// Package is the user's package, with the go command that compiles it. It is safe for concurrent
// use.
type Package struct {
	// Source has the files for Linux on this machine's architecture.
	*Source
	// Dir is the folder as the user has named it.
	Dir string

	dir         string // absolute
	tags        []string
	tool        *toolchain
	cache       cache
	runtime     runtimesrc.Archive // source of package farm and its imports
	root        string             // the GOROOT in the cache, which contains the runtime
	runtimePath string             // import path of the runtime
	replaced    map[string]string  // overlay from path to path: that of GOFLAGS, and the hidden files of farm's module
	moduleCache string             // replaces GOMODCACHE unless it is empty
	added       map[string][]byte  // files that every go command gets through the overlay
	fset        *token.FileSet
	isOutdated  bool // the user's module requires a later release of farm than this builder

	methodsOnce sync.Once
	methods     []string // the sorted methods that tasks can call

	builtImports atomic.Pointer[[]*Source]         // the user's imported packages, as the first build has read them
	onceFaults   atomic.Pointer[map[string]string] // the harmful sync.Once of each receiver

	mu      sync.Mutex
	imports map[string]listed // by import path
}

// Source is the syntax of a package.
type Source struct {
	Path, Name string // import path and package name
	Fset       *token.FileSet
	Files      []*File // in the order in which Go initializes them

	listed listed
}

// File is a file of a package. A function has no body in it if farm cannot parse the body, which
// happens if the user's Go is newer than farm's.
type File struct {
	Syntax *ast.File
	Text   []byte

	err error // the first syntax error
}

// listed is the output of "go list" for a package.
type listed struct {
	Dir, ImportPath, Name                                    string
	Standard                                                 bool
	GoFiles, CgoFiles, SFiles, IgnoredGoFiles, EmbedPatterns []string
	Error                                                    *struct{ Err string }
	Module                                                   *listedModule
}

// listedModule is the module of a listed package.
type listedModule struct {
	GoVersion string
	Main      bool // it is the user's module, or one of the workspace
}

const listedFields = "-json=Dir,ImportPath,Name,Standard,GoFiles,CgoFiles,SFiles,IgnoredGoFiles,EmbedPatterns,Error,Module"

// Load reads the package in a folder. It compiles nothing unless it finds an error, so the package
// can have further errors. The errors of the go command are a *CompileError.
func Load(ctx context.Context, dir string, o Options) (*Package, error) {
	return loadWith(ctx, dir, o, runtimesrc.Current)
}

// AsReleased reads the folder again, and returns a package whose Build gives the bytes that the
// last release would build from it. So the generated code and the flags of the go command must stay
// as that release had them.
func (p *Package) AsReleased(ctx context.Context) (*Package, error) {
	return loadWith(ctx, p.dir, Options{Tags: p.tags, Cache: p.cache.dir}, runtimesrc.Released)
}

func loadWith(ctx context.Context, dir string, options Options, archive runtimesrc.Archive) (*Package, error) {
	p := &Package{Dir: dir, tags: options.Tags, runtime: archive, runtimePath: runtimePath, replaced: map[string]string{}, added: map[string][]byte{},
		fset: token.NewFileSet(), imports: map[string]listed{}}
	err := p.locate(ctx)
	if err != nil {
		return nil, p.compileError(err)
	}
	if p.cache, err = openCache(options.Cache, p.tool); err != nil {
		return nil, err
	}
	if p.root, err = p.cache.goroot(p.tool, p.runtime, p.runtimePath); err != nil {
		return nil, err
	}
	if err := p.prepareOverlay(); err != nil {
		return nil, err
	}
	userPkg, err := p.findWithRuntime(ctx)
	if err != nil {
		return nil, p.compileError(err)
	}
	if p.Source, err = p.ownSource(ctx, hostArch, userPkg); err != nil {
		return nil, err
	}
	return p, nil
}

// Tags returns Options.Tags.
func (p *Package) Tags() []string { return p.tags }

const hostArch = runtime.GOARCH

// locate sets p.dir and p.tool. If the path has symbolic links, it prefers the module that contains
// their target, and falls back on the module that contains the path as the user has named it.
func (p *Package) locate(ctx context.Context) error {
	unresolved, err := filepath.Abs(p.Dir)
	if err != nil {
		return err
	}
	info, err := os.Stat(p.Dir)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return fmt.Errorf("%s is a file, but a program is a folder with a Go package", p.Dir)
	}
	if p.dir, err = filepath.EvalSymlinks(unresolved); err != nil {
		return err
	}
	if p.tool, err = findToolchain(ctx, p.dir); err != nil {
		return err
	}
	if p.tool.hasModule() || unresolved == p.dir {
		return nil
	}
	if tool, err := findToolchain(ctx, unresolved); err == nil && tool.hasModule() {
		p.dir, p.tool = unresolved, tool
	}
	return nil
}

// prepareOverlay collects the overlay that every go command needs. The go command takes only one,
// so it includes the user's overlay from GOFLAGS.
func (p *Package) prepareOverlay() error {
	if path := p.tool.lastFlag("overlay"); path != "" {
		var overlay struct{ Replace map[string]string }
		text, err := os.ReadFile(p.absolute(path))
		if err == nil {
			err = json.Unmarshal(text, &overlay)
		}
		if err != nil {
			return fmt.Errorf("read the overlay of GOFLAGS: %w", err)
		}
		for from, to := range overlay.Replace {
			if to != "" { // "" hides the file
				to = p.absolute(to)
			}
			p.replaced[p.absolute(from)] = to
		}
	}
	switch work := p.tool.GOWORK; {
	case !p.tool.hasModule():
		// The slice [2:] drops the prefix "go" of a version.
		p.added[filepath.Join(p.dir, "go.mod")] = fmt.Appendf(nil, "module %s\n\ngo %s\n", implicitModule, p.tool.language()[2:])
	case work != "" && work != "off":
		// The go command adds missing checksums to go.work.sum, unless the file is in the overlay.
		sums, err := os.ReadFile(work + ".sum")
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		p.added[work+".sum"] = sums
	}
	return nil
}

func (p *Package) absolute(path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(p.dir, path)
}

// invocation describes a run of the go command, whose target is a worker: Linux without cgo.
type invocation struct {
	verb      string // "build" or "list"
	arch      string
	env, args []string
	generated map[string][]byte // further files of the overlay
}

// run runs the go command in the package's folder, and returns its standard output.
func (p *Package) run(ctx context.Context, in invocation) ([]byte, error) {
	args := []string{in.verb, "-trimpath", "-buildvcs=false", "-buildmode=default", "-race=false"}
	if len(p.tags) > 0 {
		args = append(args, "-tags="+strings.Join(p.tags, ","))
	}
	// -mod=mod would let the go command change go.mod.
	if p.tool.lastFlag("mod") == "mod" {
		args = append(args, "-mod=readonly")
	}
	if len(p.replaced)+len(p.added)+len(in.generated) > 0 {
		temp, err := p.cache.tempDir()
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(temp)
		overlay, err := p.writeOverlay(temp, in.generated)
		if err != nil {
			return nil, fmt.Errorf("write to the cache of programs: %w", err)
		}
		args = append(args, "-overlay="+overlay)
	}
	env := append(rootEnv(p.root), "GOOS=linux", "GOARCH="+in.arch, "CGO_ENABLED=0")
	env = append(env, oldestProcessors...)
	if p.moduleCache != "" {
		env = append(env, "GOMODCACHE="+p.moduleCache)
	}
	if !p.tool.hasModule() {
		env = append(env, "GOWORK=off")
	}
	return p.tool.run(ctx, p.dir, append(env, in.env...), append(args, in.args...)...)
}

// writeOverlay writes an overlay and its files into temp, and returns its path.
func (p *Package) writeOverlay(temp string, generated map[string][]byte) (string, error) {
	replace := map[string]string{}
	maps.Copy(replace, p.replaced)
	written := 0 // files of different folders can have the same name
	for _, files := range []map[string][]byte{p.added, generated} {
		for path, content := range files {
			written++
			actual := filepath.Join(temp, fmt.Sprintf("%d-%s", written, filepath.Base(path)))
			if err := os.WriteFile(actual, content, 0o600); err != nil {
				return "", err
			}
			replace[path] = actual
		}
	}
	text, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(temp, "overlay.json")
	return path, os.WriteFile(path, text, 0o600)
}

// list runs "go list", and returns at least one package.
func (p *Package) list(ctx context.Context, arch string, env []string, args ...string) ([]listed, error) {
	return p.listWith(ctx, invocation{arch: arch, env: env, args: args})
}

// find is list for the user's own package. Even with -find, the go command reads all imported
// packages, and the runtime imports half of the standard library. So the go command gets empty
// files in place of the runtime's.
func (p *Package) find(ctx context.Context, arch string, patterns ...string) ([]listed, error) {
	dir := filepath.Join(p.root, "src", p.runtimePath)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read the cache of programs: %w", err)
	}
	empty := map[string][]byte{}
	for _, e := range entries {
		if !e.IsDir() {
			empty[filepath.Join(dir, e.Name())] = []byte("package farm\n")
		}
	}
	return p.listWith(ctx, invocation{arch: arch, env: lazyGCEnv(), generated: empty, args: append([]string{"-find"}, patterns...)})
}

func (p *Package) listWith(ctx context.Context, in invocation) ([]listed, error) {
	in.verb, in.args = "list", append([]string{"-e", listedFields}, in.args...)
	out, err := p.run(ctx, in)
	if err != nil {
		return nil, err
	}
	var list []listed
	// The first package is always decoded, so an empty output is an error.
	for d := json.NewDecoder(bytes.NewReader(out)); len(list) == 0 || d.More(); {
		var l listed
		if err := d.Decode(&l); err != nil {
			return nil, fmt.Errorf("read the output of \"go list\": %w", err)
		}
		list = append(list, l)
	}
	return list, nil
}

// ownSource parses the user's package. After an error it asks the compiler, because the user's Go
// can know syntax that farm's parser lacks.
func (p *Package) ownSource(ctx context.Context, arch string, l listed) (*Source, error) {
	s, err := p.parse(l)
	if err != nil {
		return nil, err
	}
	hasSyntaxError := slices.ContainsFunc(s.Files, func(f *File) bool { return f.err != nil })
	if l.Error != nil || len(s.Files) == 0 || hasSyntaxError {
		if err := p.diagnose(ctx, arch); err != nil {
			return nil, err
		}
	}
	if len(s.Files) == 0 {
		return nil, fmt.Errorf("%s has no Go files other than tests", p.Dir)
	}
	return s, nil
}

// imported returns the output of "go list" for the packages with these import paths. A package that
// it cannot find has no name and no files. The result also has the packages of earlier calls.
func (p *Package) imported(ctx context.Context, paths []string) (map[string]listed, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	unknown := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return p.imports[path].ImportPath != "" })
	if len(unknown) > 0 {
		list, err := p.list(ctx, hostArch, nil, append([]string{"-find", "--"}, unknown...)...)
		if err != nil {
			return nil, p.compileError(err)
		}
		for _, l := range list {
			p.imports[l.ImportPath] = l
		}
	}
	return maps.Clone(p.imports), nil
}

// userPath returns the path of a file as the user would write it.
func (p *Package) userPath(path string) string {
	path = p.absolute(path)
	if rel, err := filepath.Rel(p.dir, path); err == nil && filepath.IsLocal(rel) {
		return filepath.Join(p.Dir, rel)
	}
	if here, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(here, path); err == nil && filepath.IsLocal(rel) {
			return rel
		}
	}
	return path
}
