package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/agent/attempts"
)

// writeMapped changes the first byte of a file through a mapping.
func writeMapped(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Size() == 0 {
		return err
	}
	b, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	if b[0] != '!' {
		b[0] = '!'
	}
	return unix.Munmap(b)
}

func TestLaterCallsSeeNothingOfEarlierOnes(t *testing.T) {
	r := newRig(t, Config{})
	granted := tree{"kept": "outside"}.write(t, t.TempDir())
	shared := tree{"run*": "script", "d/a": "one", "d/e/b": "two", "empty/": ""}
	c := Contents{Shared: r.bundle(shared), Links: map[string]string{"data": granted}}
	inputs := []tree{{"d/in": "first"}, {"x/in": "second"}}
	first := r.prepared(c)
	modes := func(f *Folder) (list []fs.FileMode) {
		for _, path := range []string{f.Path(), f.Temp(), f.Path() + "/d/e", f.Path() + "/d/a"} {
			info, err := os.Stat(path)
			must(t, err)
			list = append(list, info.Mode())
		}
		return list
	}
	wantModes := modes(first)
	names := []string{"run", "d", "d/a", "d/e", "d/e/b", "d/in", "d/new", "empty", "empty/new", "x", "new"}
	random := rand.New(rand.NewPCG(7, 7))
	f := first
	for round := range 150 {
		// Calls change only what they reach without a link. Many changes fail, which does not
		// matter.
		pick := func() string {
			for {
				name := names[random.IntN(len(names))]
				top, _, _ := strings.Cut(name, "/")
				if !slices.ContainsFunc([]string{top, "d/e", name}, func(n string) bool {
					_, err := os.Readlink(f.Path() + "/" + n)
					return err == nil && strings.HasPrefix(name, n)
				}) {
					return f.Path() + "/" + name
				}
			}
		}
		for range 1 + random.IntN(3) {
			path := pick()
			_ = []func() error{
				func() error { return os.WriteFile(path, []byte("new"), 0o666) },
				func() error { return rewriteSecretly(path) },
				func() error { return writeMapped(path) },
				func() error { return os.RemoveAll(path) },
				func() error { return os.Rename(path, pick()) },
				func() error { return os.Chmod(path, fs.FileMode(random.IntN(0o1000))) },
				func() error { return errors.Join(os.RemoveAll(path), os.Symlink(granted, path)) },
				func() error { return errors.Join(os.RemoveAll(path), os.MkdirAll(path+"/sub", 0o777)) },
				func() error { return errors.Join(os.Link(path, f.Temp()+"/l"), rewriteSecretly(f.Temp()+"/l")) },
				func() error { return errors.Join(os.Chmod(f.Path(), 0o500), os.Chmod(f.Temp(), 0)) },
			}[random.IntN(10)]()
		}
		input := inputs[round%2]
		c.Input = r.bundle(input)
		if round%3 == 0 {
			old := f.Path()
			f.Release()
			if unix.Access(old, 0) == nil {
				t.Fatal("the path still exists")
			}
			f = r.prepared(c)
		} else {
			must(t, f.Prepare(t.Context(), c))
		}
		want := tree{"data@": granted}
		maps.Copy(want, shared)
		maps.Copy(want, input)
		expectTree(t, f.Path(), want)
		expectTree(t, f.Temp(), tree{})
		if got := modes(f); !slices.Equal(got, wantModes) || f != first {
			t.Fatalf("round %d: modes %v, want %v; the same folder: %v", round, got, wantModes, f == first)
		}
	}
	expectTree(t, granted, tree{"kept": "outside"})
	r.expectDownloads(1 + 150)
	if got := f.Names(); !slices.Equal(got, []string{"d", "data", "empty", "run", "x"}) {
		t.Errorf("names %q", got)
	}
	must(t, f.Prepare(t.Context(), Contents{Shared: r.bundle(tree{"d": "other"})}))
	expectTree(t, f.Path(), tree{"d": "other"})
	must(t, f.Prepare(t.Context(), Contents{}))
	expectTree(t, f.Path(), tree{})
}

func TestContentDecidesIfTimesProveNothing(t *testing.T) {
	for _, volatile := range []bool{false, true} {
		r := newRig(t, Config{})
		c := Contents{Shared: r.bundle(tree{"a": "one"})}
		f := r.prepared(c)
		must(t, writeMapped(f.Path()+"/a"))
		// The stamp stays the same, as within one tick of a coarse clock, or on tmpfs.
		s, err := stampAt(unix.AT_FDCWD, f.Path()+"/a")
		must(t, err)
		f.shared["a"].stamp, f.clockBeforeCall, r.volatile = s, s.changed, volatile
		if volatile {
			f.clockBeforeCall++
		}
		must(t, f.Prepare(t.Context(), c))
		expectTree(t, f.Path(), tree{"a": "one"})
	}
}

func TestOnlyChangedSharedFilesAreCopiedAgain(t *testing.T) {
	r := newRig(t, Config{})
	c := Contents{Shared: r.bundle(tree{"d/large": "stays", "d/small": "changes"})}
	f := r.prepared(c)
	before, err := stampAt(unix.AT_FDCWD, f.Path()+"/d/large")
	must(t, err, os.WriteFile(f.Path()+"/d/small", nil, 0))
	marked := unix.Setxattr(f.Path()+"/d", "user.note", []byte("x"), 0) == nil
	f.Release()
	f = r.prepared(c)
	if after, err := stampAt(unix.AT_FDCWD, f.Path()+"/d/large"); err != nil || after != before {
		t.Errorf("the file was %v, and is %v; %v", before, after, err)
	}
	if _, err := unix.Getxattr(f.Path()+"/d", "user.note", nil); marked && err == nil {
		t.Error("the attribute has stayed")
	}

	for _, f := range []*Folder{f, r.prepared(c), r.prepared(c), r.prepared(Contents{})} {
		f.Release()
	}
	if list, _ := os.ReadDir(r.folders); len(list) != 2*(r.cfg.Slots+1) {
		t.Errorf("%d directories for %d slots", len(list), r.cfg.Slots)
	}
	r.expire(f.idleSince.Add(60 * folderLifetime))
	expectTree(t, r.folders, tree{})
	r.expectDownloads(1)
}

func TestPrepareRefuses(t *testing.T) {
	r := newRig(t, Config{})
	shared := r.bundle(tree{"d/a": "1"})
	escaping := r.store([]byte("farmfiles1\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x04../x"))
	for want, c := range map[string]Contents{
		`input file "d/a" and the shared file "d/a"`: {Shared: shared, Input: r.bundle(tree{"d/a": "2"})},
		`the granted folder "d"`:                     {Shared: shared, Links: map[string]string{"d": t.TempDir()}},
		`input files: invalid bundle`:                {Input: escaping},
		`shared files: invalid bundle`:               {Shared: escaping},
	} {
		f, err := r.Take(c.Shared)
		must(t, err)
		expectTaskError(t, f.Prepare(t.Context(), c), true, want)
		must(t, f.Prepare(t.Context(), Contents{}))
		expectTree(t, f.Path(), tree{})
		f.Remove()
		expectTree(t, r.folders, tree{})
	}
}

func TestCollectTakesWhatTheCallHasCreatedOrChanged(t *testing.T) {
	r := newRig(t, Config{})
	f := r.prepared(Contents{Shared: r.bundle(tree{"s/same": "1", "s/changed": "2", "s/empty/": ""}), Links: map[string]string{"data": tree{"g": ""}.write(t, t.TempDir())},
		Input: r.bundle(tree{"same": "3", "secret": "44", "rewritten": "5", "moved": "6", "gone/f": "7", "linked": "8", "mode": "9"})})
	var report attempts.Report
	must(t, f.Collect(t.Context(), &report, CollectOptions{}))
	if report.Files != nil {
		t.Fatalf("outputs before the call: %q", outputs(t, report))
	}
	want := tree{"s/changed": "new", "rewritten": "5", "a/b/c*": "x", "a.b": "", "new/": "", "large": strings.Repeat("x", 3*bufferBytes)}
	want.write(t, f.Path())
	tree{"scratch": ""}.write(t, f.Temp())
	at := func(name string) string { return f.Path() + "/" + name }
	must(t, rewriteSecretly(at("secret")), os.Rename(at("moved"), at("to")), os.Remove(at("gone/f")), os.Link(at("linked"), at("link")),
		os.Chmod(at("mode"), 0o700), os.Chmod(at("a.b"), 0), os.Chmod(at("a/b"), 0o300), os.Chmod(at("a"), 0))
	maps.Copy(want, tree{"secret": "!4", "to": "6", "link": "8", "mode*": "9"})
	must(t, f.Collect(t.Context(), &report, CollectOptions{}))
	f.Remove()
	expectTree(t, r.folders, tree{})
	if got := outputs(t, report); !maps.Equal(got, want) {
		t.Errorf("%.20q, want %.20q", got, want)
	}
	must(t, r.spoolSpace[attempts.Small].Acquire(t.Context(), spoolBytes[attempts.Small]))
}

func TestCreatedFindsOnlyRegularFiles(t *testing.T) {
	f := newRig(t, Config{}).prepared(Contents{})
	must(t, os.MkdirAll(f.Path()+"/a/empty", 0o700), os.Symlink("a", f.Path()+"/link"), os.WriteFile(f.Temp()+"/scratch", nil, 0o600))
	var files Created
	f.Count(t.Context(), &files)
	if files != (Created{}) {
		t.Errorf("found %+v", files)
	}
	must(t, os.WriteFile(f.Path()+"/a/file", nil, 0o600), os.WriteFile(f.Path()+"/a/file2", nil, 0o600))
	f.Count(t.Context(), &files)
	if files.Count != 2 || files.Example != "a/file" && files.Example != "a/file2" {
		t.Errorf("found %+v", files)
	}
}

func TestCollectRefuses(t *testing.T) {
	r := newRig(t, Config{})
	outside := tree{"file": "outside"}.write(t, t.TempDir())
	for want, call := range map[string]func(dir string) error{
		`"l", because it is a symbolic link`: func(dir string) error { return os.Symlink(outside+"/file", dir+"/l") },
		`"p", because it is a named pipe`:    func(dir string) error { return unix.Mkfifo(dir+"/p", 0o600) },
		`"huge" there are more than 1024 MiB`: func(dir string) error {
			return os.Truncate(tree{"huge": ""}.write(t, dir)+"/huge", 1<<30+1)
		},
		"bytes; the limit is 1000": func(dir string) error { nest(t, dir, 250); return nil },
		"replaced its folder":      func(dir string) error { return errors.Join(os.Remove(dir), os.Symlink(outside, dir)) },
	} {
		f := r.prepared(Contents{})
		must(t, call(f.Path()))
		expectTaskError(t, f.Collect(t.Context(), &attempts.Report{}, CollectOptions{}), false, want)
		f.Release()
		expectTree(t, r.prepared(Contents{}).Path(), tree{})
	}
	expectTree(t, outside, tree{"file": "outside"})
}

func TestCollectNoticesChangesAfterItsListing(t *testing.T) {
	r := newRig(t, Config{})
	outside := tree{"f": "not for tasks"}.write(t, t.TempDir())
	for name, change := range map[string]func(dir string) error{
		"longer":  func(dir string) error { return os.Truncate(dir+"/d/f", 100) },
		"removed": func(dir string) error { return os.Remove(dir + "/d/f") },
		"a pipe":  func(dir string) error { return errors.Join(os.Remove(dir+"/d/f"), unix.Mkfifo(dir+"/d/f", 0o600)) },
		"a link": func(dir string) error {
			return errors.Join(os.Remove(dir+"/d/f"), os.Symlink(outside+"/f", dir+"/d/f"))
		},
		"below a link": func(dir string) error { return errors.Join(os.RemoveAll(dir+"/d"), os.Symlink(outside, dir+"/d")) },
	} {
		f := r.prepared(Contents{})
		tree{"d/f": "for the user."}.write(t, f.Path())
		c := collector{Folder: f, ctx: t.Context()}
		must(t, c.list(), change(f.Path()))
		var written strings.Builder
		expectTaskError(t, c.write(&written), false, `"d/f" changed while farm read it`)
		if strings.Contains(written.String(), "not for") {
			t.Errorf("%s: the bundle has a file from outside", name)
		}
	}
}

func TestRemoveCopesWithDepthAndPermissions(t *testing.T) {
	r := newRig(t, Config{})
	f := r.prepared(Contents{})
	nest(t, f.Path(), 1100) // its path is longer than system calls allow
	nest(t, f.Temp(), removeDepth+5)
	for depth := removeDepth + 5; depth >= 0; depth-- {
		must(t, os.Chmod(f.Temp()+strings.Repeat("/deep", depth), []fs.FileMode{0, 0o500, 0o300}[depth%3]))
	}
	f.Remove()
	expectTree(t, r.folders, tree{})
}

// incompressible returns text that needs its size on every file system.
func incompressible(n int) string {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return string(b)
}

func TestWatchLimitsWhatACallWrites(t *testing.T) {
	r := newRig(t, Config{FolderBytes: 1 << 20})
	r.space = func(string) (space, error) { return space{1 << 40, 1 << 40}, nil }
	part := incompressible(600 << 10)
	c := Contents{Shared: r.bundle(tree{"s": part}), Input: r.bundle(tree{"i": part}), Links: map[string]string{"g": tree{"a": part, "b": part}.write(t, t.TempDir())}}
	f := r.prepared(c)
	tree{"out": part}.write(t, f.Path())
	must(t, os.Link(f.Path()+"/out", f.Path()+"/again"))
	if used, err := (&watch{Folder: f}).measure(); err != nil || used > 700<<10 {
		t.Errorf("%d bytes count; %v", used, err)
	}
	exceeded := make(chan error, 1)
	var hidden atomic.Int64
	for name, call := range map[string]func(){
		"files": func() { must(t, os.Chmod(tree{"d/a": part, "d/b": part}.write(t, f.Temp())+"/d", 0)) },
		"inodes": func() {
			for i := range 300 {
				tree{fmt.Sprint(i): ""}.write(t, f.Path())
			}
		},
		"deleted files": func() { hidden.Store(2 << 20) },
	} {
		hidden.Store(0)
		must(t, f.Prepare(t.Context(), c))
		call()
		stop := f.Watch(hidden.Load, func(err error) { exceeded <- fmt.Errorf("%s: %w", name, err) })
		expectTaskError(t, soon(t, exceeded), false, "more than 1 MiB")
		stop()
	}

	f = newRig(t, Config{}).prepared(Contents{})
	nest(t, f.Temp(), MaxDepth+1)
	_, err := (&watch{Folder: f}).measure()
	expectTaskError(t, err, false, "512 folders inside each other")
}

func TestOnlyTheLargestWriterIsBlamedForAFullDisk(t *testing.T) {
	r := newRig(t, Config{})
	free := int64(2 * ReserveBytes)
	r.space = func(string) (space, error) { return space{free, 1 << 40}, nil }
	used := []int64{100 << 20, 50 << 20, 1 << 20}
	var watches []*watch
	for i := range used {
		watches = append(watches, &watch{Folder: r.prepared(Contents{}), hidden: func() int64 { return used[i] }})
	}
	check := func(i int, growth int64) error {
		used[i] += growth
		return watches[i].check(time.Now())
	}
	must(t, check(0, 0), check(1, 0), check(2, 0))
	free = ReserveBytes - 1
	must(t, check(1, 1), check(2, 1), check(0, 0))
	expectTaskError(t, check(0, 1), false, "written 100 MiB into its folder, and the worker's disk has only 1023 MiB left")
	watches[0].Release()
	expectTaskError(t, check(1, 1), false, "written 50 MiB")
	watches[1].Release()
	must(t, check(2, 1))
}

// BenchmarkCall measures what a folder adds to a short command.
func BenchmarkCall(b *testing.B) {
	for _, n := range []int{0, 1, 10_000} {
		b.Run(fmt.Sprint(n, " shared files"), func(b *testing.B) {
			r := newRig(b, Config{})
			var c Contents
			if files := (tree{}); n > 0 {
				for i := range n {
					files[fmt.Sprintf("%d/%d", i/100, i)] = "x"
				}
				c.Shared = r.bundle(files)
			}
			r.prepared(c).Release()
			for b.Loop() {
				f := r.prepared(c)
				f.Watch(nil, func(error) {})()
				f.Release()
			}
		})
	}
}

func TestKeptTemporaryFilesCountUntilRelease(t *testing.T) {
	r := newRig(t, Config{FolderBytes: 1 << 20})
	f := r.prepared(Contents{})
	f.KeepTemp()
	tree{"a": incompressible(2 << 20)}.write(t, f.Temp())
	must(t, f.Prepare(t.Context(), Contents{}))
	f.keptTemp.checked = time.Time{}
	expectTaskError(t, f.CheckUse(nil), false, "more than 1 MiB")
	f.Release()
	expectTree(t, r.prepared(Contents{}).Temp(), tree{})
}

// fallocate takes gigabytes in no processor time.
func TestWatchMeasuresACalmCallWhenTheDiskFills(t *testing.T) {
	r := newRig(t, Config{FolderBytes: 1 << 20})
	var taken atomic.Int64
	r.space = func(string) (space, error) { return space{1<<40 - taken.Load(), 1 << 40}, nil }
	ticks := 0
	isCalm := func() bool {
		ticks++
		if ticks == 2 {
			taken.Store(2 << 20)
		}
		return ticks > 1
	}
	exceeded := make(chan error, 1)
	stop := r.prepared(Contents{}).WatchUnless(isCalm, taken.Load, func(err error) { exceeded <- err })
	defer stop()
	expectTaskError(t, soon(t, exceeded), false, "more than 1 MiB")
}
