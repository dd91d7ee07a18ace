//go:build linux || darwin

package here

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func create(t *testing.T, folder string) *api.Here {
	t.Helper()
	h, err := Create(folder, Owner{Token: "me.1", Job: "job"})
	must(t, err)
	return h
}

func opened(t *testing.T, h *api.Here) *os.File {
	t.Helper()
	f, err := Open(h)
	must(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestOnlyTheSameFolderOpens(t *testing.T) {
	move := func(t *testing.T, h *api.Here) string {
		moved := t.TempDir() + "/moved"
		must(t, os.Rename(h.Folder.Path, moved))
		return moved
	}
	for want, change := range map[string]func(*testing.T, *api.Here){
		"no such file": func(t *testing.T, h *api.Here) { move(t, h) },
		"another folder with that path": func(t *testing.T, h *api.Here) {
			move(t, h)
			must(t, os.Mkdir(h.Folder.Path, 0o700))
		},
		"a copy":          func(t *testing.T, h *api.Here) { must(t, os.CopyFS(h.Folder.Path, os.DirFS(move(t, h)))) },
		"mark was remov":  func(_ *testing.T, h *api.Here) { Remove(h.Mark.Path) },
		"only workers on": func(_ *testing.T, h *api.Here) { h.Host = "another machine" },
		"not a mark":      func(t *testing.T, h *api.Here) { must(t, os.WriteFile(h.Mark.Path, []byte("a\nprivate\nkey\n"), 0)) },
		"symbolic link": func(t *testing.T, h *api.Here) {
			target := t.TempDir() + "/target"
			must(t, os.Rename(h.Mark.Path, target), os.Symlink(target, h.Mark.Path))
		},
	} {
		t.Run(want, func(t *testing.T) {
			h := create(t, t.TempDir())
			opened(t, h)
			change(t, h)
			if _, err := Open(h); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// A clone of a disk has the same inodes, and the marks of earlier jobs.
func TestEachJobHasItsOwnMark(t *testing.T) {
	dir := t.TempDir()
	first, second := create(t, dir), create(t, dir)
	if first.Mark.Path == second.Mark.Path || Need("job", first) == Need("job", second) || Need("job", first) == Need("other", first) {
		t.Errorf("%v and %v", first, second)
	}
	later := proto.CloneOf(first.Mark)
	first.Mark.Created, later.Created = 1, 2
	if isSameFile(first.Mark, later) {
		t.Error("a later file with the same inode counts as the same")
	}
}

func TestTheLastMarkTakesItsFolder(t *testing.T) {
	dir := t.TempDir()
	first, second := create(t, dir), create(t, dir)
	Remove(first.Mark.Path)
	if left := MarksBeside(first.Mark.Path); len(left) != 1 || left[0].Path != second.Mark.Path || left[0].Owner != (Owner{"me.1", "job"}) {
		t.Errorf("%v are left", left)
	}
	if rule, _ := os.ReadFile(filepath.Join(dir, MarksName, ignoreName)); string(rule) != "*\n" {
		t.Errorf("git ignores %q", rule)
	}
	Remove(second.Mark.Path)
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		t.Errorf("%v are left", entries)
	}
}

func TestFolderThatTakesNoMark(t *testing.T) {
	dir, home := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	must(t, os.WriteFile(filepath.Join(dir, MarksName), nil, 0o600)) // unlike a mode, it also stops root
	h := create(t, dir)
	if !strings.HasPrefix(h.Mark.Path, home) {
		t.Fatal(h)
	}
	opened(t, h)
	if storageOf(dir) == localDisk {
		h.Host = "" // another machine with the same home and a clone of the disk
		if _, err := Open(h); err == nil {
			t.Error("a local folder counts as the same")
		}
	}
}

func TestClaim(t *testing.T) {
	h := create(t, t.TempDir())
	claim := func(want error, a Attempt) *os.File {
		t.Helper()
		f := opened(t, h)
		if err := Claim(f, a); !errors.Is(err, want) {
			t.Fatalf("%+v: got %v, want %v", a, err, want)
		}
		return f
	}
	first := claim(nil, Attempt{Input: 0, Order: 5, Number: 1})
	claim(nil, Attempt{Input: 1, Order: 6, Number: 1})
	claim(ErrBusy, Attempt{Input: 0, Order: 5, Number: 3})
	must(t, first.Close())
	must(t, claim(nil, Attempt{Input: 0, Order: 5, Number: 3}).Close())
	must(t, claim(ErrSuperseded, Attempt{Input: 0, Order: 5, Number: 2}).Close())
	must(t, claim(nil, Attempt{Input: 0, Order: 256, Number: 1}).Close())
	must(t, claim(ErrSuperseded, Attempt{Input: 0, Order: 5, Number: 4}).Close())
	claim(ErrPosition, Attempt{Input: 1 << 60})
}

func TestClaimLine(t *testing.T) {
	dir := t.TempDir()
	first, second := create(t, dir), create(t, dir)
	claim := func(want error, h *api.Here, w *api.Work) *os.File {
		t.Helper()
		f, err := ClaimLine(h, w)
		if !errors.Is(err, want) {
			t.Fatalf("%v: got %v, want %v", w, err, want)
		}
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	line := []string{"fit", "a"}
	running, replicate := claim(nil, first, &api.Work{Argv: line}), claim(nil, first, &api.Work{Argv: line})
	claim(nil, second, &api.Work{Argv: []string{"fit", "b"}})
	claim(nil, second, &api.Work{Argv: line, Env: []string{"K=1"}})
	claim(nil, second, &api.Work{Argv: line, Args: map[string]string{"k": "1"}})
	claim(nil, create(t, t.TempDir()), &api.Work{Argv: line})
	for _, f := range []*os.File{running, replicate} {
		claim(ErrOtherJob, second, &api.Work{Argv: line})
		must(t, f.Close())
	}
	claim(nil, second, &api.Work{Argv: line})
	claim(ErrOtherJob, first, &api.Work{Argv: line})
}

func TestClassifyDevice(t *testing.T) {
	for mount, want := range map[string]storage{
		"ext4 /dev/sda1 rw":                             localDisk,
		"nfs4 server:/home rw,vers=4.2,local_lock=none": sharedLocks,
		"nfs server:/home rw,nolock,local_lock=all":     unsharedLocks,
		"nfs server:/home rw,local_lock=flock":          sharedLocks,
		"lustre 10.0.0.1@o2ib:/fs rw,flock":             sharedLocks,
		"lustre 10.0.0.1@o2ib:/fs rw,localflock":        unsharedLocks,
		"fuse.sshfs me@lab: rw":                         unsharedLocks,
		"fuse.glusterfs server:/v rw":                   sharedLocks,
	} {
		mounts := "20 1 0:5 / /x rw - fuse.other x rw\n36 35 0:52 / /my\\040home rw shared:1 - " + mount + "\n"
		if got := classifyDevice(mounts, "0:52"); got != want {
			t.Errorf("%s: class %d, want %d", mount, got, want)
		}
	}
}
