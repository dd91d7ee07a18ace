package gobuild

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// maxErrorLines is the number of lines of the go command that an error keeps.
const maxErrorLines = 100

// CompileError means that the go command has refused the program.
type CompileError struct {
	// Output has the messages of the go command, with the paths that the user would write.
	Output string
	// Advice is farm's explanation, if it has one.
	Advice string
}

func (e *CompileError) Error() string { return strings.TrimSpace(e.Output + "\n" + e.Advice) }

// leadingPath matches a line such as "\tmain.go:3:7: undefined: x". Its groups are the indentation,
// the path and the rest.
var leadingPath = regexp.MustCompile(`^(\s*)([^\s:][^:]*\.(?:go|s|mod|work))(:\d+.*)`)

// compileError turns the output of a failed go command into a *CompileError. It returns other
// errors as they are.
func (p *Package) compileError(err error) error {
	output, ok := errors.AsType[goError](err)
	if !ok {
		return err
	}
	var lines []string
	for line := range strings.SplitSeq(string(output), "\n") {
		if strings.HasPrefix(line, "# ") || strings.HasPrefix(line, "go: downloading ") {
			continue
		}
		if p.root != "" { // name the real GOROOT, and not the one in the cache
			line = strings.ReplaceAll(line, p.root, p.tool.GOROOT)
		}
		if m := leadingPath.FindStringSubmatch(line); m != nil {
			indent, path, rest := m[1], m[2], m[3]
			if _, err := os.Stat(p.absolute(path)); err == nil {
				line = indent + p.userPath(path) + rest
			}
		}
		lines = append(lines, line)
		if len(lines) == maxErrorLines {
			lines = append(lines, "(there are more errors)")
			break
		}
	}
	e := &CompileError{Output: strings.Join(lines, "\n")}
	switch {
	case strings.Contains(e.Output, "is part of the overlay"): // go has tried to write go.work.sum; see prepareOverlay
		e.Output = ""
		e.Advice = fmt.Sprintf("%s.sum lacks checksums, and farm writes nothing into your module: run \"go list -deps\" in %s once", p.userPath(p.tool.GOWORK), p.Dir)
	case p.tool != nil && !p.tool.hasModule() && (strings.Contains(e.Output, "no required module provides") || strings.Contains(e.Output, "is not in std")):
		e.Advice = fmt.Sprintf("%s has no go.mod, so it can import only the standard library and \"farm\": run \"go mod init NAME\" and \"go mod tidy\" there", p.Dir)
	case p.isOutdated:
		e.Advice = "this farm command is older than the version of farm in go.mod, and compiles programs with its own package farm: " +
			"if that package lacks a name, upgrade the command"
	}
	return e
}

// diagnose compiles the package without the generated code, so that its errors are only about the
// user's code. It returns nil if there are none.
func (p *Package) diagnose(ctx context.Context, arch string) error {
	_, err := p.run(ctx, invocation{verb: "build", arch: arch, args: []string{"-o", os.DevNull, "."}})
	// A missing function main is no error, because the generated code supplies it.
	if err == nil || strings.Contains(err.Error(), "function main is undeclared") {
		return nil
	}
	err = p.compileError(err)
	if e, ok := errors.AsType[*CompileError](err); ok && e.Advice == "" {
		e.Advice = p.explainCgo(ctx, arch, e.Output)
		if e.Advice == "" && arch != hostArch {
			e.Advice = "these errors are those for linux/" + arch
		}
	}
	return err
}

const cgoAdvice = "needs cgo, but a program must run on workers without C libraries: use a package in pure Go, or compile it yourself and run it as a command with \"farm run\""

var missingName = regexp.MustCompile(`undefined: (?:\w+\.)?(\w+)|has no field or method (\w+)`)

// explainCgo names the package whose need for cgo has caused the errors. It returns "" if there is
// none.
func (p *Package) explainCgo(ctx context.Context, arch, output string) string {
	list, _ := p.list(ctx, arch, []string{"CGO_ENABLED=1"}, "-deps", ".") // the errors stand without an explanation
	for _, pkg := range list {
		if pkg.Standard || len(pkg.CgoFiles) == 0 {
			continue
		}
		// The package is the cause if it has no files without cgo, or if a file for cgo declares a
		// name that the compiler has missed.
		blamed := slices.Contains(excludedDirs(output), pkg.Dir)
		for _, m := range missingName.FindAllStringSubmatch(output, -1) {
			// One of m[1] and m[2] is the missing name, and the other one is empty.
			blamed = blamed || pkg.cgoFileWith(`(?m)^(?:func (?:\(.*?\) )?|type |var |const |\t)`+m[1]+m[2]+`\b`) != ""
		}
		if blamed && pkg.Dir == p.dir {
			return p.Dir + " " + cgoAdvice
		}
		if blamed {
			return "the package " + pkg.ImportPath + " " + cgoAdvice
		}
	}
	return ""
}

// excludedDirs returns the folders in which build constraints exclude all files, from the output of
// the go command.
func excludedDirs(output string) (dirs []string) {
	for line := range strings.SplitSeq(output, "\n") {
		if _, dir, ok := strings.Cut(line, "build constraints exclude all Go files in "); ok {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// cgoFileWith returns the path of a file for cgo whose text matches a pattern, or "".
func (l listed) cgoFileWith(pattern string) string {
	re := regexp.MustCompile(pattern)
	for _, name := range l.CgoFiles {
		path := filepath.Join(l.Dir, name)
		if text, err := os.ReadFile(path); err == nil && re.Match(text) {
			return path
		}
	}
	return ""
}

// errIfNeedsCgo returns an error if a function is missing because its file needs cgo.
func (p *Package) errIfNeedsCgo(ctx context.Context, name string) error {
	if len(p.listed.IgnoredGoFiles) == 0 {
		return nil
	}
	list, _ := p.list(ctx, hostArch, []string{"CGO_ENABLED=1"}, "-find", ".") // the function is missing in any case
	for _, l := range list {
		if path := l.cgoFileWith(`(?m)^func ` + regexp.QuoteMeta(strings.ToValidUTF8(name, "?")) + `\(`); path != "" {
			return fmt.Errorf("%s declares %s, and %s", p.userPath(path), name, cgoAdvice)
		}
	}
	return nil
}

// Check compiles the package for this machine's architecture, and returns its errors.
func (p *Package) Check(ctx context.Context) error { return p.diagnose(ctx, hostArch) }
