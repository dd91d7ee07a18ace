package gobuild

import (
	"archive/zip"
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/program/runtimesrc"
	"farm/internal/testutil/tier"
)

// library returns a small version of farm's module. Its function Attempt differs from the runtime's
// Attempt, which returns 1.
func library(path string) tree {
	return tree{
		"go.mod":                        "module " + path + "\n\ngo 1.26\n",
		"farm.go":                       "package farm\n\nimport _ \"" + path + "/internal/program/host\"\n\nfunc Attempt() int { return 99 }\n",
		"submit.go":                     "package farm\n\ntype Task struct{ ID string }\n",
		"farm_test.go":                  "package farm\n",
		"internal/program/host/host.go": "package host\n",
		"tasks/tasks.go":                "package tasks\n\nconst Word = \"linked\"\n",
	}
}

// modelOf returns a program that imports the library. The package service imports another package
// of that module too.
func modelOf(path string) tree {
	return tree{
		"model/a.go":   "package model\n\nimport \"" + path + "\"\n\nfunc init() { println(\"attempt\", farm.Attempt(), farm.Task{ID: \"a\"}.ID) }\n",
		"service/a.go": "package main\n\nimport (\n\t_ \"example.com/m/model\"\n\t\"" + path + "/tasks\"\n)\n\nfunc main() { println(tasks.Word) }\n",
	}
}

func plainGo(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("go %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// requirements has the ways in which the module in dir can get the library with the given path.
var requirements = map[string]func(t *testing.T, dir, path string){
	"workspace": func(t *testing.T, dir, path string) {
		plainGo(t, dir, "work", "init", ".", library(path).write(t, t.TempDir()))
		plainGo(t, dir, "work", "edit", "-go=1.26") // as in goMod, because this line selects the program's GODEBUG
	},
	"vendor": func(t *testing.T, dir, path string) {
		library(path).write(t, filepath.Join(dir, "checkout"))
		plainGo(t, dir, "mod", "edit", "-require", path+"@v0.0.0", "-replace", path+"=./checkout")
		plainGo(t, dir, "mod", "vendor")
	},
	"module cache": func(t *testing.T, dir, path string) {
		var archive bytes.Buffer
		w := zip.NewWriter(&archive)
		for name, content := range library(path) {
			f, err := w.Create("example.com/team/farm@v0.1.0/" + name)
			if err == nil {
				_, err = f.Write([]byte(content))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		const versions = "example.com/team/farm/@v/v0.1.0"
		proxy := tree{versions + ".info": `{"Version":"v0.1.0"}`, versions + ".mod": library(path)["go.mod"], versions + ".zip": archive.String()}
		t.Setenv("GOPROXY", "file://"+proxy.write(t, t.TempDir()))
		t.Setenv("GOSUMDB", "off")
		t.Setenv("GOMODCACHE", t.TempDir())
		t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -modcacherw")
		plainGo(t, dir, "mod", "edit", "-require", path+"@v0.1.0", "-replace", path+"=example.com/team/farm@v0.1.0")
		plainGo(t, dir, "mod", "tidy")
	},
}

func TestProgramsGetTheRuntimeInsteadOfTheLibrary(t *testing.T) {
	tier.Gate(t)
	t.Setenv("GOCACHE", strings.TrimSpace(plainGo(t, ".", "env", "GOCACHE"))) // it stays in the usual folder
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Cleanup(func() { libraryPath = module })
	without := modelOf(runtimePath)
	without["go.mod"] = goMod
	usual := build(t, filepath.Join(without.write(t, t.TempDir()), "model"))

	for _, path := range []string{runtimePath, "example.com/team/farm"} {
		for way, require := range requirements {
			t.Run(filepath.Dir(path)+" "+way, func(t *testing.T) {
				libraryPath = path
				dir := modelOf(path).write(t, tree{"go.mod": goMod}.write(t, t.TempDir()))
				require(t, dir, path)
				before := readTree(t, dir)
				wantParts(t, output(t, build(t, filepath.Join(dir, "service"))), "attempt 1 a\nlinked\n")
				if path == runtimePath && !bytes.Equal(build(t, filepath.Join(dir, "model")), usual) {
					t.Error("the requirement changes the bytes of the program, so its jobs and schedules would not continue")
				}
				if !maps.Equal(before, readTree(t, dir)) {
					t.Error("the build has changed the module")
				}
				wantLibraryInCommand(t, dir, path)
			})
		}
	}
}

// wantLibraryInCommand checks that "farm go" finds the library without an ambiguity.
func wantLibraryInCommand(t *testing.T, dir, path string) {
	for start, args := range map[string][]string{dir: {"list"}, t.TempDir(): {"-C", dir, "list"}, t.TempDir(): {"list", "-C=" + dir}} {
		t.Chdir(start)
		cmd, err := Command(t.Context(), append(args, "-deps", "./model")...)
		if err != nil {
			t.Fatal(err)
		}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), path+"/internal/program/host\n") {
			t.Errorf("go %q: %v: %s", args, err, out)
		}
	}
}

func TestTooOldLibraryIsRefused(t *testing.T) {
	tier.Gate(t)
	dir := modelOf(runtimePath).write(t, tree{"go.mod": goMod}.write(t, t.TempDir()))
	old := tree{"go.mod": library(runtimePath)["go.mod"], "farm.go": "package farm\n", "internal/run/program/host/host.go": "package host\n"}
	plainGo(t, dir, "work", "init", ".", old.write(t, t.TempDir()))
	_, err := Load(t.Context(), filepath.Join(dir, "model"), Options{})
	wantParts(t, fmt.Sprint(err), "requires farm 0.11 or earlier")
}

func TestProgramInsideTheLibrarysModule(t *testing.T) {
	tier.Nightly(t)
	wantParts(t, output(t, build(t, "../../testutil/till")), "only a worker")
}

func TestLibraryOfALaterRelease(t *testing.T) {
	tier.Nightly(t)
	for release, isLater := range map[string]bool{"0.11": false, runtimesrc.LastRelease: false, "0.100": true, "1.0": true} {
		dir := tree{"go.mod": goMod, "a.go": "package model\n\nimport \"farm\"\n\nvar _ = farm.NewName\n"}.write(t, t.TempDir())
		files := library(runtimePath)
		files["internal/program/runtimesrc/releases/"+release+".zip"] = ""
		plainGo(t, dir, "work", "init", ".", files.write(t, t.TempDir()))
		p, err := Load(t.Context(), dir, Options{})
		if err == nil {
			err = p.Check(t.Context())
		}
		if err == nil || strings.Contains(err.Error(), "upgrade the command") != isLater {
			t.Errorf("with the release %s, the error is %v", release, err)
		}
	}
}

// Package farm of a renamed module is a part of the bytes, so it must have the names of the runtime
// in use.
func TestLibraryForwardsToTheReleasedRuntime(t *testing.T) {
	tier.Gate(t)
	const path = "example.com/team/farm"
	libraryPath = path
	t.Cleanup(func() { libraryPath = module })
	dir := modelOf(path).write(t, tree{"go.mod": goMod}.write(t, t.TempDir()))
	requirements["workspace"](t, dir, path)
	p, err := load(t, filepath.Join(dir, "model")).AsReleased(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	want, err := forwardingSource(runtimesrc.Released, runtimePath)
	if err != nil {
		t.Fatal(err)
	}
	var got []byte
	for name, replacement := range p.replaced {
		if filepath.Base(name) == forwardingFile {
			got, err = os.ReadFile(replacement)
		}
	}
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("the library is %s: %v", got, err)
	}
}
