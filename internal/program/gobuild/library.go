package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/version"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"farm/internal/program/runtimesrc"
)

// If the user's module depends on farm's module, the plain go command finds package farm at the
// root of that module. This file calls that copy the library. But a program must have exactly one
// runtime (package farm and all that it imports), and the farm command that builds the program
// supplies it. So the go command never sees the files of the library.

// module is the path of farm's module. It differs from runtimePath after "make module-path".
const module = "farm"

// libraryPath is the import path of the library. Only tests change it.
var libraryPath = module

// findWithRuntime lists the user's package. It also chooses the import path of the runtime, and
// replaces the library.
func (p *Package) findWithRuntime(ctx context.Context) (listed, error) {
	list, err := p.find(ctx, hostArch, ".", runtimePath, libraryPath)
	if err == nil && slices.ContainsFunc(list, clashesWithRuntime) {
		list, err = p.findAfterClash(ctx)
	}
	if err != nil {
		return listed{}, err
	}
	if slices.ContainsFunc(list, isTooOldLibrary) {
		return listed{}, fmt.Errorf("the go.mod of %s requires farm 0.11 or earlier: require %s or later", p.Dir, runtimesrc.LastRelease)
	}
	for _, pkg := range list {
		if !isLibrary(pkg) {
			continue
		}
		p.isOutdated = p.isOutdated || isLaterRelease(pkg)
		if err := p.replaceLibrary(pkg); err != nil {
			return listed{}, fmt.Errorf("replace the package %s by the runtime: %w", pkg.ImportPath, err)
		}
	}
	return list[0], nil // the package for the pattern "."
}

// clashesWithRuntime reports whether a module has a package with the import path of the runtime.
func clashesWithRuntime(l listed) bool {
	return l.ImportPath == runtimePath && (!l.Standard || l.Error != nil)
}

// findAfterClash lists the packages again while the runtime has its other path. It keeps that path
// unless the clash is with the library.
func (p *Package) findAfterClash(ctx context.Context) (list []listed, err error) {
	usualRoot := p.root
	p.runtimePath = otherRuntimePath
	if p.root, err = p.cache.goroot(p.tool, p.runtime, p.runtimePath); err != nil {
		return nil, err
	}
	list, err = p.find(ctx, hostArch, ".", runtimePath, libraryPath)
	if slices.ContainsFunc(list, func(l listed) bool { return l.ImportPath == runtimePath && isLibrary(l) }) {
		p.runtimePath, p.root = runtimePath, usualRoot
	}
	return list, err
}

// programFolder has the packages host and runtimesrc. Builders look for both in a user's copy of
// the module, so later versions must keep these paths.
const programFolder = "internal/program"

// isLibrary reports whether a package is the root of farm's module, in release 0.12 or later.
func isLibrary(l listed) bool { return isRootWith(l, programFolder+"/host") }

// isTooOldLibrary reports whether a package is the root of farm's module in an earlier release.
// Its program would have two runtimes, and blame the farm command for that.
func isTooOldLibrary(l listed) bool {
	return !isLibrary(l) && isRootWith(l, "internal/run/program/host")
}

// isRootWith reports whether a package has the import path of the library, and the given folder.
func isRootWith(l listed, folder string) bool {
	hasItsPath := l.ImportPath == runtimePath || l.ImportPath == libraryPath
	if l.Module == nil || !hasItsPath {
		return false
	}
	_, err := os.Stat(filepath.Join(l.Dir, folder))
	return err == nil
}

// isLaterRelease reports whether the library is newer than this farm command. It compares the
// releases whose runtimes they archive (runtimesrc.Released).
func isLaterRelease(library listed) bool {
	archives, _ := os.ReadDir(filepath.Join(library.Dir, programFolder, "runtimesrc", "releases")) // a vendored module can lack them
	return slices.ContainsFunc(archives, func(e os.DirEntry) bool {
		// With "go", 0.12 compares like a version of Go.
		return version.Compare("go"+strings.TrimSuffix(e.Name(), ".zip"), "go"+runtimesrc.LastRelease) > 0
	})
}

// replaceLibrary hides the files of the library. If it has another import path than the runtime,
// one file takes their place, which forwards to the runtime.
func (p *Package) replaceLibrary(library listed) error {
	entries, err := os.ReadDir(library.Dir)
	if err != nil {
		return err
	}
	var replacements []rootEntry
	if library.ImportPath != p.runtimePath {
		source, err := forwardingSource(p.runtime, p.runtimePath)
		if err != nil {
			return err
		}
		replacements = append(replacements, rootEntry{path: forwardingFile, content: source})
	}
	if inCache, err := filepath.Rel(p.tool.GOMODCACHE, library.Dir); err == nil && filepath.IsLocal(inCache) {
		return p.mirrorModuleCache(inCache, replacements)
	}
	for _, e := range entries {
		if isGoFile(e.Name()) {
			p.replaced[filepath.Join(library.Dir, e.Name())] = "" // in an overlay, "" hides the file
		}
	}
	if len(replacements) == 0 {
		return nil
	}
	dir, err := p.cache.folderWith(replacements)
	p.replaced[filepath.Join(library.Dir, forwardingFile)] = filepath.Join(dir, forwardingFile)
	return err
}

func isGoFile(name string) bool { return strings.HasSuffix(name, ".go") }

// mirrorModuleCache gives the go command a module cache of links, in which one folder has the given
// files instead of its Go files. The go command refuses an overlay in that cache.
func (p *Package) mirrorModuleCache(folder string, files []rootEntry) (err error) {
	var entries []rootEntry
	for _, f := range files {
		entries = append(entries, rootEntry{path: filepath.Join(folder, f.path), content: f.content})
	}
	// Walk from the folder up to the root of the cache. At each level, link all entries except the
	// child that leads to the folder.
	for dir, child := folder, ""; child != "."; dir, child = filepath.Dir(dir), dir {
		list, err := os.ReadDir(filepath.Join(p.tool.GOMODCACHE, dir))
		if err != nil {
			return err
		}
		for _, e := range list {
			name := filepath.Join(dir, e.Name())
			if isReplaced := dir == folder && isGoFile(name); !isReplaced && name != child {
				entries = append(entries, rootEntry{path: name, target: filepath.Join(p.tool.GOMODCACHE, name)})
			}
		}
	}
	p.moduleCache, err = p.cache.folderWith(entries)
	return err
}

// forwardingFile is the name of the file with the result of forwardingSource.
const forwardingFile = "farm.go"

// forwardingSource returns a package farm that forwards to the runtime's functions and types. Each
// exported function becomes a variable, and each exported type an alias.
func forwardingSource(runtime runtimesrc.Archive, importPath string) ([]byte, error) {
	files, err := runtime.Files(importPath)
	if err != nil {
		return nil, err
	}
	code := fmt.Appendf(nil, "package farm\n\nimport runtime %q\n", importPath)
	forward := func(keyword token.Token, name *ast.Ident) {
		if name.IsExported() {
			code = fmt.Appendf(code, "\n%s %s = runtime.%[2]s\n", keyword, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if path.Dir(name) != "." { // the file belongs to another package of the runtime
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, files[name], parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv == nil {
					forward(token.VAR, n.Name)
				}
				return false
			case *ast.TypeSpec:
				if n.TypeParams == nil {
					forward(token.TYPE, n.Name)
				} else { // the runtime's generic types have one type parameter
					code = fmt.Appendf(code, "\ntype %s[T any] = runtime.%[1]s[T]\n", n.Name)
				}
			}
			return true
		})
	}
	return code, nil
}
