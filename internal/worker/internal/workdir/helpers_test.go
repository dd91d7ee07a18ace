package workdir

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
)

// tree has the contents of files by name. A name ends with * for an executable, with / for an empty
// folder, and with @ for a link.
type tree map[string]string

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func (files tree) write(t testing.TB, dir string) string {
	t.Helper()
	for name, content := range files {
		plain, executable := strings.CutSuffix(name, "*")
		must(t, os.MkdirAll(filepath.Dir(dir+"/"+plain), 0o777))
		if !strings.HasSuffix(name, "/") {
			must(t, os.WriteFile(dir+"/"+plain, []byte(content), map[bool]fs.FileMode{false: 0o666, true: 0o777}[executable]))
		}
	}
	return dir
}

func expectTree(t *testing.T, dir string, want tree) {
	t.Helper()
	got := tree{}
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		must(t, err)
		switch name := strings.TrimPrefix(path, dir+"/"); {
		case info.Mode()&fs.ModeSymlink != 0:
			got[name+"@"], err = os.Readlink(path)
		case info.Mode().IsRegular():
			var b []byte
			b, err = os.ReadFile(path)
			got[name+suffixes[bundle.KindOf(info.Mode())]] = string(b)
		case path != dir:
			if list, _ := os.ReadDir(path); len(list) == 0 {
				got[name+"/"] = ""
			}
		}
		return err
	}))
	if !maps.Equal(got, want) {
		t.Fatalf("the folder has %.30q, want %.30q", got, want)
	}
}

var suffixes = map[bundle.Kind]string{bundle.Executable: "*", bundle.Folder: "/"}

func expectTaskError(t *testing.T, err error, permanent bool, part string) {
	t.Helper()
	if e, ok := errors.AsType[*TaskError](err); !ok || e.Permanent != permanent || !strings.Contains(err.Error(), part) {
		t.Errorf("error %.300v, want one of the task with %q", err, part)
	}
}

// rig is a Dir with a fake farm.
type rig struct {
	*Dir
	t testing.TB

	farm      sync.Mutex
	values    map[string][]byte
	downloads int
	delay     func(context.Context) error // runs before a download; can be nil
}

func newRig(t testing.TB, cfg Config) *rig {
	r := &rig{t: t, values: map[string][]byte{}}
	cfg.Path, cfg.Slots, cfg.Download = t.TempDir(), 2, r.download
	var err error
	r.Dir, err = Open(cfg)
	must(t, err)
	t.Cleanup(func() { must(t, r.Close()) })
	return r
}

func (r *rig) restart(meanwhile func()) {
	must(r.t, r.Close())
	meanwhile()
	var err error
	r.Dir, err = Open(r.cfg)
	must(r.t, err)
}

func (r *rig) download(ctx context.Context, m *api.Manifest) io.ReadCloser {
	r.farm.Lock()
	r.downloads++
	value, delay := r.values[keyOf(m)], r.delay
	r.farm.Unlock()
	pr, pw := io.Pipe()
	go func() {
		var err error
		_, _ = pw.Write(value[:1])
		if delay != nil {
			err = delay(ctx)
		}
		if err == nil {
			_, err = pw.Write(value[1:])
		}
		pw.CloseWithError(err)
	}()
	return pr
}

func (r *rig) expectDownloads(n int) {
	r.t.Helper()
	r.farm.Lock()
	defer r.farm.Unlock()
	if r.downloads != n {
		r.t.Fatalf("%d downloads, want %d", r.downloads, n)
	}
}

func (r *rig) store(value []byte) *api.Manifest {
	m, err := transfer.Describe(bytes.NewReader(value))
	must(r.t, err)
	r.farm.Lock()
	defer r.farm.Unlock()
	r.values[keyOf(m)] = value
	return m
}

func (r *rig) bundle(files tree) *api.Manifest {
	l, err := bundle.Scan(bundle.Source{Path: files.write(r.t, r.t.TempDir()), Name: "."})
	must(r.t, err)
	var b bytes.Buffer
	_, err = l.WriteTo(&b)
	must(r.t, err)
	return r.store(b.Bytes())
}

func (r *rig) prepared(c Contents) *Folder {
	r.t.Helper()
	f, err := r.Take(c.Shared)
	must(r.t, err)
	must(r.t, f.Prepare(r.t.Context(), c))
	return f
}

// outputs returns the files of a report, and releases it.
func outputs(t *testing.T, report attempts.Report) tree {
	t.Helper()
	files := tree{}
	if report.Release != nil {
		defer report.Release()
	}
	if report.Files == nil {
		return files
	}
	r, err := bundle.NewReader(report.Files)
	must(t, err)
	must(t, r.Each(func(e bundle.Entry, content io.Reader) error {
		b, err := io.ReadAll(content)
		files[e.Name+suffixes[e.Kind]] = string(b)
		return err
	}))
	return files
}

func soon[T any](t *testing.T, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(time.Minute):
		t.Fatal("not in time")
	}
	return v
}

// rewriteSecretly changes the first byte of a file, and restores its modification time.
func rewriteSecretly(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode()&0o200 == 0 {
		defer os.Chmod(path, info.Mode()) // the open below shows whether chmod works
		_ = os.Chmod(path, 0o700)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString("!")
	return errors.Join(err, f.Close(), os.Chtimes(path, time.Time{}, info.ModTime()))
}

// nest creates folders inside each other, and a file in the last one.
func nest(t *testing.T, dir string, depth int) {
	t.Helper()
	root, err := os.OpenRoot(dir)
	must(t, err)
	for range depth {
		must(t, root.Mkdir("deep", 0o777))
		child, err := root.OpenRoot("deep")
		must(t, err, root.Close())
		root = child
	}
	must(t, root.WriteFile("f", nil, 0o666), root.Close())
}
