package workdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/agent/attempts"
)

// marked returns a prepared folder with a mark.
func (r *rig) marked(c Contents) *Folder {
	r.t.Helper()
	f, err := r.Take(c.Shared)
	must(r.t, err)
	must(r.t, f.Mark(), f.Prepare(r.t.Context(), c), f.Verify())
	return f
}

func TestCleanersAreNoticed(t *testing.T) {
	r := newRig(t, Config{})
	c := Contents{Shared: r.bundle(tree{"d/s": "shared"})}
	for name, clean := range map[string]func(f *Folder) error{
		"old files":            func(f *Folder) error { return errors.Join(os.Remove(f.mark), os.Remove(f.Path()+"/d/s")) },
		"the folder":           func(f *Folder) error { return os.RemoveAll(f.Path()) },
		"the temporary folder": func(f *Folder) error { return os.Remove(f.Temp()) },
		"everything":           func(*Folder) error { return os.RemoveAll(r.cfg.Path) },
	} {
		f := r.marked(c)
		expectTree(t, f.Path(), tree{"d/s": "shared"})
		must(t, clean(f))
		if err, seen := f.Verify(), (&watch{Folder: f}).check(time.Now()); !errors.Is(err, ErrVanished) || !errors.Is(seen, ErrVanished) {
			t.Errorf("%s: %v, and the watch sees %v", name, err, seen)
		}
		f.Release()
	}
	f := r.marked(c)
	if _, err := Open(r.cfg); !errors.Is(err, ErrInUse) {
		t.Errorf("another worker gets the directory: %v", err)
	}
	f.Release()
	must(t, os.Remove(f.mark), os.Remove(f.Path()+"/d/s")) // while it is idle
	f = r.marked(c)
	expectTree(t, f.Path(), tree{"d/s": "shared"})
	f.Remove()
	expectTree(t, r.folders, tree{})
}

// A cleaner that removes a file for its age must also remove the mark.
func TestMarkIsAsOldAsTheFiles(t *testing.T) {
	r := newRig(t, Config{})
	c := Contents{Shared: r.bundle(tree{"s": "shared"})}
	r.marked(c).Release()
	c.Input = r.bundle(tree{"i": "input"})
	f := r.marked(c)
	mark, err := stampAt(unix.AT_FDCWD, f.mark)
	must(t, err)
	if shared, input := f.shared["s"].stamp, f.input["i"].stamp; mark.modified > min(shared.modified, input.modified) {
		t.Errorf("the mark is %v, the files are %v and %v", mark, shared, input)
	}
}

func TestFullDiskPassesOnlyWhileOthersHoldSpace(t *testing.T) {
	r := newRig(t, Config{})
	expect := func(own *Folder, crowded bool) {
		t.Helper()
		err := r.WithSpace(t.Context(), own, func() error { return fmt.Errorf("write: %w", unix.ENOSPC) })
		if e, ok := errors.AsType[*DiskFullError](err); !ok || e.Crowded != crowded {
			t.Errorf("%#v, want crowded: %t", err, crowded)
		}
	}
	expect(nil, false)
	f := r.prepared(Contents{})
	expect(f, false)
	expect(nil, true)
	f.Release()
	expect(nil, false)

	f = r.prepared(Contents{})
	tree{"large": strings.Repeat("x", 2*maxInMemoryBytes)}.write(t, f.Path())
	var report attempts.Report
	must(t, f.Collect(t.Context(), &report, CollectOptions{}))
	f.Remove()
	expect(nil, true)
	report.Release()
	must(t, r.spoolSpace[attempts.Small].Acquire(t.Context(), spoolBytes[attempts.Small]))
	expect(nil, false)
}

func TestUnusedFilesGiveWay(t *testing.T) {
	r := newRig(t, Config{})
	r.prepared(Contents{Shared: r.bundle(tree{"s": "shared"})}).Release()
	must(t, r.WithSpace(t.Context(), nil, func() error {
		if left, _ := filepath.Glob(r.cfg.Path + "/*/*"); len(left) > 0 {
			return unix.EDQUOT
		}
		return nil
	}))
}

func TestFullDiskIsFoundByWriting(t *testing.T) {
	r := newRig(t, Config{})
	f := r.prepared(Contents{})
	r.space = func(string) (space, error) { return space{0, 1 << 40}, nil }
	must(t, f.CheckSpace()) // as for root, or on a file system without figures
	r.writeProbe = func(string) error { return unix.ENOSPC }
	for _, err := range []error{f.CheckSpace(), r.WithSpace(t.Context(), f, func() error { return nil })} {
		if e, ok := errors.AsType[*DiskFullError](err); !ok || e.Crowded {
			t.Errorf("%#v", err)
		}
	}
	f.Remove()
	expectTree(t, r.folders, tree{})
}
