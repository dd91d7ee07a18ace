package main

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"

	"farm/tools/dist/internal/testcmd"
)

// The go command compiles all of farm again for each new module path or version. So without -full
// these tests let it fetch and resolve all packages, but only print the steps of the build.

// copyOfFarm returns a new repository with the files of the checkout, and the path of its module.
func copyOfFarm(t *testing.T) (dir, path string) {
	files, err := readCheckout(testcmd.Checkout)
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	for name, data := range files {
		testcmd.Write(t, filepath.Join(dir, name), string(data))
	}
	testcmd.Commit(t, dir)
	return dir, modfile.ModulePath(files["go.mod"])
}

// newHost returns a host name that is not in the module cache. The test removes its modules at the
// end. A module cache of its own would make the go command compile all dependencies again.
func newHost(t *testing.T) (host, cache string) {
	host, cache = strings.ToLower(rand.Text())+".invalid", testcmd.Run(t, "", "go", "env", "GOMODCACHE")
	t.Setenv("GOFLAGS", testcmd.Run(t, "", "go", "env", "GOFLAGS")+" -modcacherw")
	t.Cleanup(func() {
		os.RemoveAll(filepath.Join(cache, host))
		os.RemoveAll(filepath.Join(cache, "cache/download", host))
		clones, _ := filepath.Glob(filepath.Join(cache, "cache/vcs/*.info"))
		for _, info := range clones {
			if origin, _ := os.ReadFile(info); strings.Contains(string(origin), host) {
				for _, suffix := range []string{"", ".lock", ".info"} {
					os.RemoveAll(strings.TrimSuffix(info, ".info") + suffix)
				}
			}
		}
	})
	return host, cache
}

const userProgram = `package main

import (
	"fmt"

	"farm/tasks"
)

func main() { fmt.Println(tasks.Succeeded) }
`

func TestUseFromAGitHost(t *testing.T) {
	source, path := copyOfFarm(t)
	host, _ := newHost(t)
	server, user := t.TempDir(), t.TempDir()
	testcmd.Run(t, source, "git", "tag", "v0.1.0")
	testcmd.Run(t, server, "git", "clone", "--bare", source, "team/farm.git")
	testcmd.Write(t, server+"/config", "[protocol]\nallow = never\n[protocol \"file\"]\nallow = always\n[url \"file://"+server+"/\"]\ninsteadOf = https://"+host+"/\n")
	t.Setenv("GIT_CONFIG_GLOBAL", server+"/config")
	t.Setenv("GOPRIVATE", host)
	t.Setenv("GONOPROXY", host)
	t.Setenv("GONOSUMDB", host)

	testcmd.Write(t, user+"/main.go", userProgram)
	testcmd.Write(t, user+"/go.sum", testcmd.Read(t, source+"/go.sum")) // saves requests to the checksum database
	testcmd.Run(t, user, "go", "mod", "init", "shop")
	testcmd.Run(t, user, "go", "mod", "edit", "-replace", path+"="+host+"/team/farm.git@v0.1.0")
	testcmd.Run(t, user, "go", "mod", "tidy")
	testcmd.Run(t, user, "go", "build", "-n", ".")
	testcmd.Run(t, user, "go", "get", "-tool", "farm/cmd/farm")
	testcmd.Contains(t, testcmd.Run(t, user, "go", "tool"), "farm/cmd/farm")
	testcmd.Run(t, user, "go", "build", "-n", "tool")
	if *testcmd.Full {
		testcmd.Contains(t, testcmd.Run(t, user, "go", "run", "."), "succeeded")
		testcmd.Contains(t, testcmd.Run(t, user, "go", "tool", "farm", "version"), "farm v0.1.0 ")
	}
}

func TestInstallRenamedModule(t *testing.T) {
	testcmd.Need(t, "make")
	source, _ := copyOfFarm(t)
	host, cache := newHost(t)
	renamed := module.Version{Path: host + "/team/farm", Version: "v0.1.0"}
	testcmd.Run(t, source, "make", "module-path", "MODULE="+renamed.Path)
	testcmd.Run(t, source, "go", "list", "-deps", "-test", "./...")
	testcmd.Run(t, source, "go", "mod", "graph") // puts all go.mod files into the cache

	proxy, bin := t.TempDir(), t.TempDir()
	var archive strings.Builder
	if err := zip.CreateFromDir(&archive, renamed, source); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"list": "v0.1.0\n", "v0.1.0.info": `{"Version":"v0.1.0"}`, "v0.1.0.mod": testcmd.Read(t, source+"/go.mod"), "v0.1.0.zip": archive.String(),
	} {
		testcmd.Write(t, filepath.Join(proxy, renamed.Path, "@v", name), content)
	}
	t.Setenv("GOPROXY", "file://"+proxy+",file://"+cache+"/cache/download")
	t.Setenv("GONOSUMDB", "*")
	t.Setenv("GOBIN", bin)
	command := renamed.Path + "/cmd/farm@v0.1.0"
	if !*testcmd.Full {
		testcmd.Run(t, bin, "go", "install", "-n", command)
		return
	}
	testcmd.Run(t, bin, "go", "install", command)
	testcmd.Contains(t, testcmd.Run(t, bin, "./farm", "version"), "farm v0.1.0 ")

	// The renamed program reads the data of this one, including types of the packages for cells.
	t.Setenv("FARM_ADDR", "")
	t.Setenv("FARM_CONFIG_DIR", t.TempDir())
	testcmd.Run(t, testcmd.Checkout, "go", "build", "-o", bin+"/before", "./cmd/farm")
	testcmd.Run(t, bin, "./before", "exec", "c0", `import "farm"; a := farm.Task{ID: "kept"}`)
	testcmd.Run(t, bin, "./before", "exec", "desk", `import "farm/coord"; var Inbox coord.Mailbox[string]; Inbox.Put("letter")`)
	testcmd.Contains(t, testcmd.Run(t, bin, "./farm", "exec", "c0", "a.ID"), "kept")
	testcmd.Contains(t, testcmd.Run(t, bin, "./farm", "exec", "desk", "Inbox.Take()"), "letter")
}

// The tests of package compat open the data and the backups of all releases, and continue their
// work.
func TestRenamedModuleOpensTheDataOfAllReleases(t *testing.T) {
	if !*testcmd.Full {
		t.Skip("it compiles all of farm again, so it needs -full")
	}
	testcmd.Need(t, "make")
	source, _ := copyOfFarm(t)
	testcmd.Run(t, source, "make", "module-path", "MODULE=example.com/team/farm")
	if changed := testcmd.Run(t, source, "git", "status", "--short", "chaos/compat/testdata/stored"); changed != "" {
		t.Fatalf("the rename has changed the data of releases:\n%s", changed)
	}
	const tests = "^Test(ReleasedData|ReleasedBackups|SecuredData|Stored.*|ArchiveIsCurrent)$"
	out := testcmd.Run(t, source, "go", "test", "-tags=slow", "-vet=off", "-v", "-timeout=30m", "-run", tests, "./chaos/compat", "./internal/program/runtimesrc/generate")
	for _, name := range []string{"TestReleasedData", "TestReleasedBackups", "TestStoredWork", "TestStoredState"} {
		testcmd.Contains(t, out, "--- PASS: "+name+" ")
	}
}
