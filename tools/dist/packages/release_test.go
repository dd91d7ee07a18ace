package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"farm/tools/dist/internal/testcmd"
)

func TestChecksumsAndLicenses(t *testing.T) {
	testcmd.Contains(t, testcmd.Read(t, unpacked(t, licensesFile)), "==== github.com/hashicorp/raft v", "Mozilla Public License")
	testcmd.Contains(t, testcmd.Run(t, tested.out, "sha256sum", "--check", "--strict", "SHA256SUMS"), ".deb: ", ".rpm: ", ".tar.gz: ", ".oci.tar: ")
}

func TestArchiveRunsTheJobOfTheREADME(t *testing.T) {
	t.Setenv("PATH", unpacked(t, "")+":"+os.Getenv("PATH"))
	testcmd.Contains(t, testcmd.Run(t, t.TempDir(), "sh", "-c", "farm example wordcount | sh"), "4323", "481645")
}

func TestManPage(t *testing.T) {
	testcmd.Need(t, "man")
	var warnings strings.Builder
	man := exec.Command("man", "--warnings", "--local-file", unpacked(t, "farm.1.gz"))
	man.Env, man.Stderr = append(os.Environ(), "LC_ALL=C.UTF-8", "MANWIDTH=80"), &warnings
	page, err := man.Output()
	if err != nil || warnings.Len() > 0 {
		t.Errorf("%v: %s", err, &warnings)
	}
	testcmd.Contains(t, string(page), "farm v1.2.0", "farm node recover", "--bootstrap-expect N")
}

// earlierRelease builds a small release with a script in place of the farm command.
func earlierRelease(t *testing.T) *release {
	t.Helper()
	unpacked(t, "")
	r := tested
	r.version, r.out = "1.2.0-rc.1", t.TempDir()
	err := r.build([]platform{host}, func(_ platform, binary string) error {
		return os.WriteFile(binary, []byte("#!/bin/sh\necho earlier\n"), 0o700)
	})
	if err != nil {
		t.Fatal(err)
	}
	return &r
}

func TestReleasesAreReproducible(t *testing.T) {
	first := testcmd.Read(t, filepath.Join(earlierRelease(t).out, "SHA256SUMS"))
	defer syscall.Umask(syscall.Umask(0o077))
	if second := testcmd.Read(t, filepath.Join(earlierRelease(t).out, "SHA256SUMS")); first != second {
		t.Errorf("two builds differ:\n%s\n%s", first, second)
	}
}

func TestUntrackedFilesStayOut(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		"README.md": "", "docs/install.md": "", "packaging/farm.yaml": "", ".gitignore": "local.toml",
		"go.mod": "module shop", "cmd/farm/main.go": "package main",
	} {
		testcmd.Write(t, filepath.Join(dir, name), content)
	}
	want := func(name string, shipped bool) {
		t.Helper()
		files, err := sharedFiles(dir, "true")
		if _, ok := files[name]; err != nil || ok != shipped {
			t.Errorf("%s is shipped: %v, error: %v", name, ok, err)
		}
	}
	want("packaging/farm.yaml", true) // without Git
	testcmd.Commit(t, dir)
	want("packaging/farm.yaml", true)
	for _, name := range []string{"packaging/secret.yaml", "packaging/local.toml"} {
		testcmd.Write(t, filepath.Join(dir, name), "token")
		want(name, false)
	}
}

func TestImage(t *testing.T) {
	testcmd.Need(t, "skopeo", "umoci", "chroot")
	needRoot(t)
	unpacked(t, "")
	dir, archive := t.TempDir(), tested.path(host, ".oci.tar")
	var image oci.Image
	if err := json.Unmarshal([]byte(testcmd.Run(t, dir, "skopeo", "inspect", "--config", "docker-archive:"+archive+":localhost/farm:1.2.0")), &image); err != nil {
		t.Fatal(err)
	}
	testcmd.Run(t, dir, "tar", "xf", archive)
	testcmd.Run(t, dir, "umoci", "raw", "unpack", "--image", ".:1.2.0", "root") // checks all digests
	addresses := freeAddresses(2)
	cmd := exec.Command("chroot", "--userspec", image.Config.User, "root", image.Config.Entrypoint[0], "node", "--check", "--open", "--listen", addresses[0], "--raft", addresses[1])
	cmd.Dir, cmd.Env = dir, image.Config.Env
	testcmd.Contains(t, testcmd.Output(t, cmd), "ok data=/var/lib/farm/data")
}
