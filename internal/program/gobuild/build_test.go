package gobuild

import (
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"farm/internal/testutil/tier"
)

// testCache is the cache of all tests. With one GOROOT, the go command indexes the standard library
// once.
var testCache string

func TestMain(m *testing.M) {
	var err error
	if testCache, err = os.MkdirTemp("", "gobuild-"); err != nil {
		panic(err)
	}
	os.Setenv("GOPROXY", "off")
	os.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -buildvcs=auto -trimpath=false")
	os.Unsetenv("GOWORK")
	m.Run()
	os.RemoveAll(testCache)
}

// tree has the contents of files by their paths.
type tree map[string]string

const goMod = "module example.com/m\n\ngo 1.26\n"

func (files tree) write(t testing.TB, dir string) string {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func readTree(t *testing.T, dir string) tree {
	t.Helper()
	files := tree{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			files[path] = ""
			return err
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func load(t testing.TB, dir string, tags ...string) *Package {
	t.Helper()
	p, err := Load(t.Context(), dir, Options{Cache: testCache, Tags: tags})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func tryBuild(t testing.TB, dir, arch string, tags ...string) ([]byte, error) {
	p, err := Load(t.Context(), dir, Options{Cache: testCache, Tags: tags})
	if err != nil {
		return nil, err
	}
	list, err := p.Build(t.Context(), []string{arch})
	if err != nil {
		return nil, err
	}
	defer list[0].File.Close()
	return io.ReadAll(io.NewSectionReader(list[0].File, 0, list[0].Size))
}

func build(t testing.TB, dir string, tags ...string) []byte {
	t.Helper()
	program, err := tryBuild(t, dir, hostArch, tags...)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// output runs a program without a worker, which runs its init functions and its main.
func output(t *testing.T, program []byte) string {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("programs run only on Linux")
	}
	path := filepath.Join(t.TempDir(), "program")
	// Another process writes the file, because a child of this one could inherit it and keep it
	// busy.
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `cat >"$0" && chmod +x "$0" && exec "$0"`, path)
	cmd.Stdin = bytes.NewReader(program)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return string(out)
}

func wantParts(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("%q is missing in:\n%s", part, got)
		}
	}
}

// awkward is a module for an old language with an embedded file, a tag, and names like those that
// farm generates.
var awkward = tree{
	"go.mod": "module example.com/m\n\ngo 1.16\n",
	"internal/app/main.go": `package main

import (
	_ "embed"
	"example.com/m/internal/dep"
)

//go:embed data.txt
var data string

type any int

var nil, farm_, farm = 1, 2, 3

func hidden(int, ...string) {}
func _()                    {}

func main() {
	println(data, dep.Word(), tag, late)
	panic("here")
}
`,
	"internal/app/data.txt":   "embedded",
	"internal/app/on.go":      "//go:build on\n\npackage main\n\nconst tag = \"on\"\n",
	"internal/app/off.go":     "//go:build !on\n\npackage main\n\nconst tag = \"off\"\n",
	"internal/app/zz_farm.go": "package main\n\nvar late string\n\nfunc init() { late = \"late\" }\n",
	"internal/dep/dep.go":     "package dep\n\nimport \"farm\"\n\nfunc Word() string { return \"dep\" + farm.Arg(\"x\") }\n",
}

func TestSameSourceGivesSameBytes(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	first := awkward.write(t, t.TempDir())
	before := readTree(t, first)
	program := build(t, filepath.Join(first, "internal/app"))
	wantParts(t, output(t, program), "embedded dep off late\n", "example.com/m/internal/app/main.go:20")
	if after := readTree(t, first); !maps.Equal(before, after) {
		t.Errorf("the module has changed from %q to %q", before, after)
	}

	second := awkward.write(t, filepath.Join(t.TempDir(), "with space"))
	tree{"other/other.go": "package other\n"}.write(t, second)
	git := exec.CommandContext(t.Context(), "sh", "-c", "git init -q . && git add . && git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false commit -qm a")
	git.Dir = second
	if out, err := git.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Join(second, "internal/app"), link); err != nil {
		t.Fatal(err)
	}
	p, err := Load(t.Context(), link, Options{Cache: filepath.Join(t.TempDir(), "other cache")})
	if err != nil {
		t.Fatal(err)
	}
	list, err := p.Build(t.Context(), []string{hostArch, hostArch})
	if err != nil || len(list) != 1 {
		t.Fatal(list, err)
	}
	defer list[0].File.Close()
	if again, err := io.ReadAll(list[0].File); err != nil || !bytes.Equal(again, program) {
		t.Errorf("another checkout gives other bytes (%v)", err)
	}
}

func TestNoChangeIsMissed(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := awkward.write(t, t.TempDir())
	app := filepath.Join(dir, "internal/app")
	executable := func() fs.FileInfo {
		list, err := load(t, app).Build(t.Context(), []string{hostArch})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { list[0].File.Close() })
		info, err := list[0].File.Stat()
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	if !os.SameFile(executable(), executable()) {
		t.Error("an unchanged program was linked again")
	}
	tree{"data.txt": "EMBEDDED"}.write(t, app)
	wantParts(t, output(t, build(t, app)), "EMBEDDED dep off")
	tree{"internal/dep/dep.go": strings.Replace(awkward["internal/dep/dep.go"], `"dep"`, `"DEP"`, 1)}.write(t, dir)
	programs := make([][]byte, 3)
	var wg sync.WaitGroup
	for i := range programs {
		wg.Go(func() {
			var err error
			if programs[i], err = tryBuild(t, app, hostArch); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	for _, program := range programs {
		wantParts(t, output(t, program), "EMBEDDED DEP off")
	}
	wantParts(t, output(t, build(t, app, "on")), "EMBEDDED DEP on")
}

func TestLayoutsOfModules(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const (
		lib     = "package lib\n\nimport \"farm\"\n\nfunc Word() string { return \"ran\" + farm.Arg(\"x\") }\n"
		user    = "package app\n\nimport \"example.com/lib\"\n\nfunc init() { println(lib.Word()) }\n\nfunc main() {}\n\nfunc Generic[T any](T) {}\n"
		require = goMod + "\nrequire example.com/lib v1.0.0\n"
		libMod  = "module example.com/lib\n\ngo 1.26\n"
	)
	for name, files := range map[string]tree{
		"workspace":   {"go.work": "go 1.26\n\nuse ./app\nuse ./lib\n", "app/go.mod": goMod, "app/a.go": user, "lib/go.mod": libMod, "lib/a.go": lib},
		"replacement": {"app/go.mod": require + "\nreplace example.com/lib => ../lib\n", "app/a.go": user, "lib/go.mod": libMod, "lib/a.go": lib},
		"vendor": {"go.mod": require, "app/a.go": user, "vendor/example.com/lib/a.go": lib,
			"vendor/modules.txt": "# example.com/lib v1.0.0\n## explicit; go 1.26\nexample.com/lib\n"},
		"no module and no main": {"go.work": "go 1.26\n", "app/ü.go": "package main\n\nimport \"farm\"\n\nfunc init() {\n\tfor range 1 {\n\t\tprintln(\"ran\" + farm.Arg(\"x\"))\n\t}\n}\n"},
		"own package farm": {"go.mod": "module farm\n\ngo 1.26\n", "a.go": "package farm\n\nconst Word = \"ran\"\n",
			"app/a.go": "package app\n\nimport \"farm\"\n\nfunc init() { println(farm.Word) }\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := files.write(t, t.TempDir())
			before := readTree(t, dir)
			wantParts(t, output(t, build(t, filepath.Join(dir, "app"))), "ran\n", "only a worker")
			if after := readTree(t, dir); !maps.Equal(before, after) {
				t.Errorf("the module has changed from %q to %q", before, after)
			}
		})
	}
}

func TestFlagsOfTheUser(t *testing.T) {
	tier.Nightly(t)
	dir := tree{
		"go.mod":       goMod,
		"a.go":         "//go:build on\n\npackage main\n\nvar version string\n\nfunc main() { println(version, word) }\n",
		"b.go":         "package main\n\nconst word = \"disk\"\n\nfunc Gone() {}\n",
		"b.txt":        "package main\n\nconst word = \"overlay\"\n",
		"overlay.json": `{"Replace": {"b.go": "b.txt"}}`,
	}.write(t, t.TempDir())
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+` -tags=on -mod=mod -race -buildmode=pie -overlay=overlay.json "-ldflags=-X main.version=v7"`)
	t.Setenv("GOOS", "windows")
	wantParts(t, output(t, build(t, dir)), "v7 overlay")

	tree{"go.mod": goMod + "\nreplace example.com/lib => ./lib\n", "lib/go.mod": "module example.com/lib\n", "lib/a.go": "package lib\n",
		"c.go": "package main\n\nimport _ \"example.com/lib\"\n"}.write(t, dir)
	before := readTree(t, dir)
	if _, err := tryBuild(t, dir, hostArch); err == nil || !maps.Equal(before, readTree(t, dir)) {
		t.Errorf("the build has completed go.mod: %v", err)
	}
}

func TestProgramsAreForTheOldestProcessors(t *testing.T) {
	tier.Nightly(t)
	dir := tree{
		"go.mod": goMod,
		"a.go":   "package main\n\nfunc main() { println(processors) }\n",
		"old.go": "//go:build !amd64.v2 && !arm64.v8.1\n\npackage main\n\nconst processors = \"all processors\"\n",
		"new.go": "//go:build amd64.v2 || arm64.v8.1\n\npackage main\n\nconst processors = \"new processors\"\n",
	}.write(t, t.TempDir())
	t.Setenv("GOAMD64", "v3")
	t.Setenv("GOARM64", "v9.0")
	p := load(t, dir)
	for _, arch := range []string{"amd64", "arm64"} {
		list, err := p.list(t.Context(), arch, nil, "-find", ".")
		if err != nil {
			t.Fatal(err)
		}
		if ignored := strings.Join(list[0].IgnoredGoFiles, " "); ignored != "new.go" {
			t.Fatalf("a build for %s leaves out %q, want new.go", arch, ignored)
		}
	}
	wantParts(t, output(t, build(t, dir)), "all processors")
}

func TestOtherArchitecture(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	if os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("it compiles the standard library a second time; FARM_TEST_TOOLS=required runs it")
	}
	dir := tree{"go.mod": goMod, "a_amd64.go": "package m\n\nfunc OnlyAMD() {}\n", "a_arm64.go": "package m\n\nfunc OnlyARM() {}\n"}.write(t, t.TempDir())
	list, err := load(t, dir).Build(t.Context(), []string{"arm64", "amd64"})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []elf.Machine{elf.EM_X86_64, elf.EM_AARCH64} {
		if f, err := elf.NewFile(list[i].File); err != nil || f.Machine != want || f.Section(".interp") != nil {
			t.Errorf("the executable for %s is not a static one for %v (%v)", list[i].Arch, want, err)
		}
		list[i].File.Close()
	}
}

// A Go that the go command has downloaded lies in the module cache, where it accepts no overlay.
func TestToolchainInModuleCache(t *testing.T) {
	tier.Nightly(t)
	dir := tree{"go.mod": goMod, "a.go": "package main\n\nimport \"farm\"\n\nfunc main() { println(\"ran\" + farm.Arg(\"x\")) }\n"}.write(t, t.TempDir())
	modules := t.TempDir()
	root := filepath.Join(modules, "toolchain")
	if err := os.Symlink(load(t, dir).tool.GOROOT, root); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOMODCACHE", modules)
	t.Setenv("GOROOT", root)
	wantParts(t, output(t, build(t, dir)), "ran\n")
}

func TestCommandFindsPackageFarm(t *testing.T) {
	tier.Nightly(t)
	t.Chdir(awkward.write(t, t.TempDir()))
	t.Setenv("GOCACHE", load(t, "internal/dep").tool.GOCACHE)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	cmd, err := Command(t.Context(), "list", "-deps", "./...")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "\nfarm\n") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestErrorsNameTheUsersCode(t *testing.T) {
	tier.Gate(t)
	const cgo = "\n\nimport \"C\"\n\nfunc Fast() {}\n"
	t.Chdir(t.TempDir())
	for name, c := range map[string]struct {
		files tree
		want  string
	}{
		"type":       {tree{"a.go": "package m\n\nfunc F() int { return \"\" }\n"}, "type/a.go:3:23: cannot use"},
		"syntax":     {tree{"a.go": "package m\n\nfunc F() {\n\tif {\n}\n"}, "syntax/a.go:4:5: syntax error"},
		"twice":      {tree{"a.go": "package main\n\nfunc F() {}\nfunc F[T any]() {}\n"}, "twice/a.go:4:6: F redeclared in this block\n\ttwice/a.go:3:6"},
		"dependency": {tree{"a.go": "package m\n\nimport _ \"example.com/m/d\"\n", "d/d.go": "package d\n\nvar _ = x\n"}, "dependency/d/d.go:3:9: undefined: x"},
		"import":     {tree{"a.go": "package m\n\nimport _ \"example.com/x\"\n"}, "import/a.go:3:8: "},
		"empty":      {tree{}, "no Go files"},
		"tests":      {tree{"a_test.go": "package m\n"}, "tests"},
		"cgo":        {tree{"a.go": "package m" + cgo}, "cgo needs cgo"},
		"cgo-name":   {tree{"a.go": "package m\n\nimport \"example.com/m/d\"\n\nvar _ = d.Fast\n", "d/c.go": "package d" + cgo, "d/d.go": "package d\n"}, "example.com/m/d needs cgo"},
		"cgo-all":    {tree{"a.go": "package m\n\nimport _ \"example.com/m/d\"\n", "d/c.go": "package d" + cgo}, "example.com/m/d needs cgo"},
		"embed":      {tree{"a.go": "package m\n\nimport \"embed\"\n\n//go:embed *\nvar f embed.FS\n"}, `embeds "*"`},
	} {
		c.files["go.mod"] = goMod
		_, err := tryBuild(t, c.files.write(t, name), hostArch)
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "_farm") || strings.Contains(text, "cgo") != strings.HasPrefix(name, "cgo") {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
	_, err := tryBuild(t, tree{"a.go": "package m\n\nimport _ \"example.com/x\"\n"}.write(t, "plain"), hostArch)
	wantParts(t, fmt.Sprint(err), "plain has no go.mod")
}

// Reading the imports of the runtime would take a sixth of the start of an unchanged program.
func TestLoadSkipsTheImportsOfTheRuntime(t *testing.T) {
	tier.Nightly(t)
	p := load(t, tree{"go.mod": goMod, "a.go": "package a\n\nimport _ \"farm\"\n"}.write(t, t.TempDir()))
	if list, err := p.find(t.Context(), hostArch, "-find=false", "-deps", "."); err != nil || len(list) != 2 {
		t.Errorf("the go command has read %d packages; %v", len(list), err)
	}
}

func TestCheckCall(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	p := load(t, tree{"go.mod": goMod, "c.go": "package main\n\nimport \"C\"\n\nfunc Fast() {}\n",
		"a.go": "package main\n\nfunc Count() {}\nfunc lower() {}\nfunc Map[T any]() {}\nfunc init() {}\n\ntype T int\n\nfunc (T) Method() {}\n"}.write(t, t.TempDir()))
	for name, want := range map[string]string{"Count": "<nil>", "lower": "<nil>", "count": "did you mean Count?", "Method": "it has Count, lower", "init": "no function init",
		"Map": "a.go:5:6: Map is generic", "": "no function main", "Fast": "c.go declares Fast, and needs cgo"} {
		wantParts(t, fmt.Sprint(p.CheckCall(t.Context(), name)), want)
	}
}

func TestMissingOrOldGo(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if _, err := Load(t.Context(), dir, Options{}); !errors.Is(err, ErrNoGo) {
		t.Errorf("without go: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte("#!/bin/sh\necho '{\"GOVERSION\": \"go1.21.3\"}'\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(t.Context(), dir, Options{}); !errors.Is(err, ErrNoGo) || !strings.Contains(err.Error(), "go1.21.3") {
		t.Errorf("with an old go: %v", err)
	}
}
