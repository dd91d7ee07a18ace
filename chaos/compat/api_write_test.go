package compat

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"farm/internal/released"
)

var writeAPI = flag.Bool("write-api", false, "write "+apiFile+" from the source of the last release")

// TestWriteAPI derives the guarded names from the manual and the examples of the last release. It
// logs the file that shows each name, and the deprecated names that it leaves out.
func TestWriteAPI(t *testing.T) {
	if !*writeAPI {
		t.Skip("a new release runs this test with -write-api")
	}
	dir := t.TempDir()
	needHistory(t, released.Last.Export(t.Context(), dir))
	api := describeAPI(loadSource(t, dir, false, publicPackages...))
	shown := namesInExamples(t, dir, api)
	for path, code := range codeOfFiles(t, dir) {
		for name := range api.namesIn(code) {
			shown[name] = append(shown[name], path)
		}
	}
	text := apiHeader() + "\n"
	for _, name := range slices.Sorted(maps.Keys(shown)) {
		files := slices.Compact(slices.Sorted(slices.Values(shown[name])))
		if api[name].deprecated {
			t.Logf("%s is deprecated, and perhaps in %s", name, files)
			continue
		}
		t.Logf("%s is in %s", name, files[0])
		text += name + " " + api[name].declaration + "\n"
	}
	if err := os.WriteFile(apiFile, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// loadSource checks the types of packages from their source, which is faster than compiling them.
// Only the examples keep the bodies of their functions.
func loadSource(t *testing.T, dir string, withTests bool, patterns ...string) []*packages.Package {
	t.Helper()
	examples, err := filepath.Abs(filepath.Join(dir, "examples"))
	if err != nil {
		t.Fatal(err)
	}
	parse := func(files *token.FileSet, name string, source []byte) (*ast.File, error) {
		f, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil || strings.HasPrefix(name, examples) {
			return f, err
		}
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok {
				fn.Body = nil
			}
		}
		return f, nil
	}
	config := &packages.Config{
		Context: t.Context(), Dir: dir, Env: append(os.Environ(), "CGO_ENABLED=0"), Tests: withTests, ParseFile: parse,
		Mode: packages.NeedName | packages.NeedTypes | packages.NeedSyntax | packages.NeedImports | packages.NeedDeps | packages.NeedTypesInfo,
	}
	loaded, err := packages.Load(config, patterns...)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range loaded {
		for _, err := range p.Errors {
			// Imports are unused without the bodies of functions.
			if !strings.HasSuffix(err.Msg, "and not used") && !strings.Contains(err.Msg, "body") {
				t.Fatalf("%s: %v", p.PkgPath, err)
			}
		}
	}
	return loaded
}

// isForUsers reports whether a file belongs to the manual or to an example. The Go files at the top
// of examples and those in examples/internal only test the pages.
func isForUsers(path string) bool {
	switch {
	case strings.HasPrefix(path, "docs/develop/"), strings.HasPrefix(path, "examples/internal/"):
		return false
	case filepath.Dir(path) == "examples":
		return filepath.Ext(path) == ".md"
	}
	return path == "README.md" || strings.HasPrefix(path, "docs/") || strings.HasPrefix(path, "examples/")
}

// namesInExamples returns the names that the compiled examples and their tests use, each with its
// files.
func namesInExamples(t *testing.T, dir string, api library) map[string][]string {
	names := map[token.Position][]string{} // a promoted field or method has several names
	for name, e := range api {
		names[e.place] = append(names[e.place], name)
	}
	shown := map[string][]string{}
	for _, p := range loadSource(t, dir, true, "./examples/...") {
		for use, o := range p.TypesInfo.Uses {
			path := strings.TrimPrefix(p.Fset.Position(use.Pos()).Filename, dir+"/")
			if !o.Exported() || !isForUsers(path) {
				continue
			}
			for _, name := range names[p.Fset.Position(o.Pos())] {
				shown[name] = append(shown[name], path)
			}
		}
	}
	return shown
}

var (
	codeOfPage = regexp.MustCompile("(?ms)^ *```[^\n]*\n.*?^ *```$|``[^\n]+?``|`[^`]+`")
	stringOfGo = regexp.MustCompile("`[^`]*`|\"(?:[^\"\\\\\n]|\\\\.)*\"")
)

// codeOfFiles returns the code that no compiler sees, by the path of its file: the blocks and
// quoted words of pages, scripts, notebooks, sources of cells, and the cells in the strings of
// programs.
func codeOfFiles(t *testing.T, dir string) map[string]string {
	code := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !isForUsers(path) {
			return err
		}
		text := readText(t, dir, path)
		switch filepath.Ext(path) {
		case ".md":
			code[path] = strings.Join(codeOfPage.FindAllString(text, -1), "\n")
		case ".sh", ".ipynb":
			code[path] = text
		case ".go":
			_, err := os.Stat(filepath.Join(dir, filepath.Dir(path), "go.mod"))
			if isCompiled := err != nil && !strings.Contains(text, "//go:build"); isCompiled {
				text = strings.Join(stringOfGo.FindAllString(text, -1), "\n")
			}
			code[path] = text
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return code
}

var (
	// qualified matches "tasks.Submit", "c.Submit" and "Client.Submit", and ".Submit" after a call.
	qualified = regexp.MustCompile(`(\w*)((?:\.[A-Z]\w*)+)`)
	// unqualified matches the key of a struct literal, and a name at the beginning of a quotation.
	unqualified = regexp.MustCompile("\\b([A-Z]\\w*):|`\\*?([A-Z]\\w*)[`({\\[.]")
	// importPath matches the quoted path of a package, such as "farm/tasks/export".
	importPath = regexp.MustCompile("`[\\w./]+/(\\w+)`")
)

// namesIn returns the names that some code shows. Its types are unknown, so these rules decide:
//
//   - "tasks.Task" shows that name, and so does a quoted "Task" if the code mentions the package.
//   - A type in the declaration of a shown name is shown too, because a variable can have it.
//   - "x.Retries", "Retries:" and a quoted "Retries" show that member of each shown type.
//
// So a common word such as Get can guard a method too many, but a shown name is rarely missed.
func (l library) namesIn(code string) map[string]bool {
	shown, members := map[string]bool{}, map[string]bool{}
	var show func(name string)
	show = func(name string) {
		if l[name] == nil || shown[name] {
			return
		}
		shown[name] = true
		if l[name].deprecated {
			return
		}
		for _, typ := range qualified.FindAllString(l[name].declaration, -1) {
			show(typ)
		}
		for member := range members {
			show(name + "." + member)
		}
	}
	// The manual of the library leaves out the package, and its fragments begin with a client c.
	packages, names := map[string]bool{"tasks": true}, []string{"tasks.Client"}
	for _, match := range qualified.FindAllStringSubmatch(code, -1) {
		words := strings.Split(match[2], ".")[1:]
		if name := match[1] + "." + words[0]; l[name] != nil {
			packages[match[1]], names, words = true, append(names, name), words[1:]
		}
		for _, word := range words {
			members[word] = true
		}
	}
	for _, match := range importPath.FindAllStringSubmatch(code, -1) {
		packages[match[1]] = true
	}
	for _, match := range unqualified.FindAllStringSubmatch(code, -1) {
		key, quoted := match[1], match[2]
		members[key+quoted] = true
		for p := range packages {
			names = append(names, p+"."+quoted)
		}
	}
	for _, name := range names {
		show(name)
	}
	return shown
}

func TestNamesInCode(t *testing.T) {
	api := library{
		"tasks.Client": {}, "tasks.Client.Run": {declaration: "func(tasks.Task)"}, "tasks.Client.Purge": {},
		"tasks.Task": {}, "tasks.Task.Retries": {}, "tasks.Task.Keep": {}, "tasks.ErrLimit": {},
		"tasks.Map": {}, "tasks.Map.Retries": {}, "farm.Send": {}, "farm.Run": {}, "export.Get": {},
	}
	got := slices.Sorted(maps.Keys(api.namesIn("c.Run(T{Retries: 1}); farm.Send() `ErrLimit` `farm/tasks/export` `Get`")))
	want := []string{"export.Get", "farm.Send", "tasks.Client", "tasks.Client.Run", "tasks.ErrLimit", "tasks.Task", "tasks.Task.Retries"}
	if !slices.Equal(got, want) {
		t.Errorf("the code shows %q, want %q", got, want)
	}
}
