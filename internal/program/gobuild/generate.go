package gobuild

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"farm/internal/value/schema"
)

// generate returns the files that turn the package into a program, and the folder of its package
// main. The files are keyed by their paths, and exist only in the go command's overlay. An init
// function in them registers the user's functions and methods with the runtime.
//
// The code is valid in every version of the language, and uses no predeclared name, which the
// package could declare again. AsReleased needs exactly the code that the last release has
// generated.
func (p *Package) generate(ctx context.Context, source *Source, arch string, linked linkedTypes) (files map[string][]byte, mainDir string, err error) {
	farm := source.runtimeName() // the local name of the runtime's import
	code := fmt.Appendf(nil, "package %s\n\nimport %s %q\n\nvar _ = %[2]s.InternalServe\n\nfunc init() {\n", source.Name, farm, p.runtimePath)
	for fn := range source.functions() {
		if source.callable(fn) {
			code = fmt.Appendf(code, "\t%s.InternalRegister(%q, %[2]s)\n", farm, fn.Name.Name)
		}
	}
	code = source.appendMethods(code, farm, linked)
	if len(source.Methods()) > 0 {
		code = fmt.Appendf(code, "\t%s.InternalRegister(%q, %[1]s.InternalDescribe)\n", farm, schema.DescribeCall)
	}
	if source.onlyComputes() {
		code = fmt.Appendf(code, "\t%s.InternalOnlyComputes()\n", farm)
	}
	files, mainDir = map[string][]byte{}, "."
	switch {
	case source.HasMain(): // this init function is the last one, so the runtime starts just before main
		code = fmt.Appendf(code, "\t%s.InternalServe(main)\n}\n", farm)
	case source.Name == "main":
		// main is a nil function, which tells the runtime that the package has none.
		code = fmt.Appendf(code, "}\n\nfunc main() {\n\tvar %[1]smain func()\n\t%[1]s.InternalServe(%[1]smain)\n}\n", farm)
	// The package is no package main, so a generated one imports it. That one lies below it, and so
	// can import it also if it is internal.
	default:
		code = append(code, "}\n"...)
		mainDir = unusedName(p.dir, "_farm", "main")
		files[filepath.Join(p.dir, mainDir, "main.go")] = fmt.Appendf(nil, "package main\n\nimport (\n\t_ %q\n\tfarm %q\n)\n\nfunc main() { farm.InternalServe(nil) }\n", source.Path, p.runtimePath)
	}
	name := unusedName(p.dir, stemAfter(slices.Max(source.listed.GoFiles)), "farm.go")
	files[filepath.Join(p.dir, name)] = code
	if pattern := source.embedPatternFor(name); pattern != "" {
		return nil, "", fmt.Errorf("%s embeds %q, which would include the Go file that farm adds to the package: use a pattern that matches no Go files, such as *.txt or a folder", p.Dir, pattern)
	}
	return files, mainDir, p.addFilesForFields(ctx, source, arch, linked, files)
}

// runtimeName returns a name for the import of the runtime that the package does not use.
func (s *Source) runtimeName() string {
	farm := "farm_"
	for slices.ContainsFunc(s.Files, func(f *File) bool { return bytes.Contains(f.Text, []byte(farm)) }) {
		farm += "_"
	}
	return farm
}

// embedPatternFor returns a //go:embed pattern of the package that matches a file name, or "".
func (s *Source) embedPatternFor(name string) string {
	for _, pattern := range s.listed.EmbedPatterns {
		if matches, _ := path.Match(strings.TrimPrefix(pattern, "all:"), name); matches { // the compiler reports a bad pattern
			return pattern
		}
	}
	return ""
}

// stemAfter returns the beginning of a file name that sorts after the given name, so that Go runs
// the init function of that file last. The go command accepts letters, and all characters beyond
// ASCII.
func stemAfter(last string) string {
	if last < "zz" {
		return "zz"
	}
	first, _ := utf8.DecodeRuneInString(last)
	return string(max(first+1, 'à'))
}

// unusedName returns a name that a folder does not have, with underscores between prefix and
// suffix.
func unusedName(dir, prefix, suffix string) string {
	for {
		prefix += "_"
		if _, err := os.Lstat(filepath.Join(dir, prefix+suffix)); err != nil {
			return prefix + suffix
		}
	}
}
