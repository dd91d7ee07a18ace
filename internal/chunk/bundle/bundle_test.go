//go:build unix

package bundle

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"
)

// tree has the contents of files by name. A name ends with * for an executable, and with / for an
// empty folder.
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
			must(t, os.WriteFile(dir+"/"+plain, []byte(content), map[bool]fs.FileMode{false: 0o600, true: 0o700}[executable]))
		}
	}
	return dir
}

func readTree(t testing.TB, dir string) tree {
	t.Helper()
	files := tree{}
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		must(t, err)
		name := strings.TrimPrefix(path, dir+"/")
		if list, _ := os.ReadDir(path); info.IsDir() && len(list) == 0 && path != dir {
			files[name+"/"] = ""
		} else if info.Mode().IsRegular() {
			b, err := os.ReadFile(path)
			files[name+map[Kind]string{Executable: "*"}[KindOf(info.Mode())]] = string(b)
			return err
		}
		return nil
	}))
	return files
}

func pack(t testing.TB, sources ...Source) []byte {
	t.Helper()
	l, err := Scan(sources...)
	must(t, err)
	var b bytes.Buffer
	if n, err := l.WriteTo(&b); err != nil || n != l.Size() || n != int64(b.Len()) {
		t.Fatalf("%d bytes written, %d reported, %d announced; %v", b.Len(), n, l.Size(), err)
	}
	return b.Bytes()
}

func unpack(dir string, from io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	r, err := NewReader(from)
	if err != nil {
		return err
	}
	return r.Each(func(e Entry, content io.Reader) error { return Create(root, e, content) })
}

// forge returns a bundle without any check. Contents repeat fill.
func forge(fill string, entries ...Entry) []byte {
	b := binary.BigEndian.AppendUint32([]byte(magic), uint32(len(entries)))
	for _, e := range entries {
		b = binary.BigEndian.AppendUint64(append(b, byte(e.Kind)), uint64(e.Size))
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(e.Name))), e.Name...)
	}
	for _, e := range entries {
		b = append(b, strings.Repeat(fill, int(max(e.Size, 0)))...)
	}
	return b
}

func expectError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("error %.300v, want one with %q", err, part)
		}
	}
}

func randomTree(r *rand.Rand, prefix string, files tree) tree {
	names := []string{"a", "a.b", "a-", "a b", "b\n", "ü", "..a", `c\d`, "0", strings.Repeat("n", 200)}
	for _, i := range r.Perm(len(names))[:1+r.IntN(4)] {
		switch name, kind := prefix+names[i], r.IntN(6); {
		case kind == 0:
			files[name+"/"] = ""
		case kind < 3 && strings.Count(prefix, "/") < 3:
			randomTree(r, name+"/", files)
		default:
			files[name+[]string{"", "*"}[r.IntN(2)]] = strings.Repeat(fmt.Sprint(r.Uint64()), []int{0, 1, 300, 9000}[r.IntN(4)])
		}
	}
	return files
}

func TestRoundTrip(t *testing.T) {
	for seed := range uint64(30) {
		files := randomTree(rand.New(rand.NewPCG(seed, 0)), "", tree{})
		b := pack(t, Source{Path: files.write(t, t.TempDir()), Name: "."})
		copied := t.TempDir()
		must(t, unpack(copied, iotest.DataErrReader(iotest.HalfReader(bytes.NewReader(b)))))
		if got := readTree(t, copied); !maps.Equal(got, files) {
			t.Fatalf("seed %d: %q, want %q", seed, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(files)))
		}
		// The copy has other times and permissions, and its sources come in another order.
		top, err := os.ReadDir(copied)
		must(t, err)
		var sources []Source
		for _, e := range slices.Backward(top) {
			sources = append(sources, Source{Path: copied + "/" + e.Name(), Name: e.Name()})
		}
		if !bytes.Equal(pack(t, append(sources, sources[0])...), b) {
			t.Fatalf("seed %d: equal files give another bundle", seed)
		}
	}
}

func TestBytesStayTheSame(t *testing.T) {
	dir := tree{"a/x*": "one", "e/": ""}.write(t, t.TempDir())
	const want = "farmfiles1\x00\x00\x00\x03" + "\x01\x00\x00\x00\x00\x00\x00\x00\x03\x00\x03a/x" +
		"\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x03a.\xff" + "\x02\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01e" + "one22"
	if got := pack(t, Source{Name: "a.\xff", Content: []byte("22")}, Source{Path: dir, Name: "."}); string(got) != want {
		t.Errorf("%q", got)
	}
}

func TestScanFollowsLinks(t *testing.T) {
	other := tree{"file": "1", "folder/x": "2"}.write(t, t.TempDir())
	dir, copied := tree{"empty/": ""}.write(t, t.TempDir()), t.TempDir()
	must(t, os.Symlink(other+"/file", dir+"/a"), os.Symlink(other+"/folder", dir+"/b"))
	must(t, unpack(copied, bytes.NewReader(pack(t, Source{Path: dir, Name: "in"}, Source{Name: "in/empty/filled"}))))
	if got := readTree(t, copied); !maps.Equal(got, tree{"in/a": "1", "in/b/x": "2", "in/empty/filled": ""}) {
		t.Errorf("%q", got)
	}
}

func TestScanRefuses(t *testing.T) {
	dir := tree{"a": "1", "b": "1", "loop/x": "", "huge": ""}.write(t, t.TempDir())
	must(t, os.Symlink(".", dir+"/loop/self"), os.Symlink("nowhere", dir+"/dangling"), syscall.Mkfifo(dir+"/pipe", 0o600), os.Truncate(dir+"/huge", MaxBytes))
	at := func(file, name string) Source { return Source{Path: dir + "/" + file, Name: name} }
	if _, err := Scan(at("huge", "huge")); err != nil {
		t.Errorf("the largest file: %v", err)
	}
	for want, sources := range map[string][]Source{
		`loop/self" is a link to a folder that contains it`: {at("loop", "loop")},
		"dangling: no such file":                            {at("dangling", "x")},
		`pipe" is a named pipe`:                             {at("pipe", "x")},
		`invalid file name "../a"`:                          {at("a", "../a")},
		`invalid file name "."`:                             {at("a", ".")},
		`invalid file name "/m"`:                            {{Name: "/m"}},
		`would both have the name "x"`:                      {at("a", "x"), at("b", "x")},
		`would both have the name "m"`:                      {{Name: "m", Content: []byte("1")}, {Name: "m", Content: []byte("2")}},
		`"x" is both a file and the folder of "x/y"`:        {at("a", "x"), at("a", "x.y"), at("b", "x/y")},
		`with "z" there are more than 16384 MiB`:            {at("huge", "huge"), at("a", "z")},
	} {
		_, err := Scan(sources...)
		expectError(t, err, want)
	}
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

func TestChangedFileIsAnError(t *testing.T) {
	content := strings.Repeat("x", 3*bufferBytes)
	for name, change := range map[string]func(string) error{
		"longer":    func(f string) error { return os.Truncate(f, int64(len(content))+1) },
		"shorter":   func(f string) error { return os.Truncate(f, 1) },
		"rewritten": func(f string) error { return os.WriteFile(f, []byte(strings.ToUpper(content)), 0) },
		"a pipe":    func(f string) error { return errors.Join(os.Remove(f), syscall.Mkfifo(f, 0o600)) },
	} {
		for _, during := range []bool{false, name != "a pipe"} {
			file := tree{"f": content}.write(t, t.TempDir()) + "/f"
			must(t, os.Chtimes(file, time.Time{}, time.Unix(1e9, 0)))
			l, err := Scan(Source{Path: file, Name: "f"})
			must(t, err)
			before, _ := l.Stamp()
			if !during {
				must(t, change(file))
			}
			_, err = l.WriteTo(writerFunc(func([]byte) {
				if during {
					must(t, change(file))
				}
			}))
			if changed, ok := errors.AsType[*ChangedError](err); !ok || changed.Path != file {
				t.Errorf("%s, during the read %v: %v", name, during, err)
			}
			if l, err := Scan(Source{Path: file, Name: "f"}); err == nil {
				if after, _ := l.Stamp(); after == before {
					t.Errorf("%s: the same stamp", name)
				}
			}
		}
	}
}

func faultyBundles() map[string][]byte {
	good := forge("x", Entry{Name: "a", Size: 3})
	return map[string][]byte{
		`"../x"`:                     forge("x", Entry{Name: "../x", Size: 1}),
		`"a/../../x"`:                forge("x", Entry{Name: "a/../../x", Kind: Folder}),
		`"/x"`:                       forge("x", Entry{Name: "/x", Size: 1}),
		`"a//b"`:                     forge("x", Entry{Name: "a//b", Size: 1}),
		`name ""`:                    forge("x", Entry{Name: "", Size: 1}),
		`"a\x00"`:                    forge("x", Entry{Name: "a\x00", Size: 1}),
		"256 bytes; the limit":       forge("x", Entry{Name: strings.Repeat("n", 256), Size: 1}),
		"1201 bytes; the limit":      forge("x", Entry{Name: strings.Repeat("n/", 600) + "n", Size: 1}),
		`"a" occurs twice`:           forge("x", Entry{Name: "a", Size: 1}, Entry{Name: "a", Size: 1}),
		`"a" is both a file`:         forge("x", Entry{Name: "a", Size: 1}, Entry{Name: "a/b", Size: 1}),
		`"a/b" is not in the order`:  forge("x", Entry{Name: "a", Size: 1}, Entry{Name: "a.b", Size: 1}, Entry{Name: "a/b", Size: 1}),
		`"device" is neither`:        forge("x", Entry{Name: "device", Kind: 3}),
		`"negative" is neither`:      forge("x", Entry{Name: "negative", Size: -1}),
		`"full" is neither`:          forge("x", Entry{Name: "full", Kind: Folder, Size: 1}),
		`"b" there are more than 16`: forge("", Entry{Name: "a", Size: 1}, Entry{Name: "b", Size: 1<<63 - 1}),
		"ends too early":             good[:len(good)-1],
		"it ends too":                good[:headBytes+3],
		"bytes after its last":       append(slices.Clone(good), 0),
		"it starts with":             []byte("something else entirely"),
	}
}

func TestFaultyBundlesAreRefused(t *testing.T) {
	for want, b := range faultyBundles() {
		dir := tree{"in/": ""}.write(t, t.TempDir())
		err := unpack(dir+"/in", bytes.NewReader(b))
		expectError(t, err, want)
		if list, _ := os.ReadDir(dir); !errors.Is(err, ErrInvalid) || len(list) != 1 {
			t.Errorf("%s: %v, and %v beside the folder", want, err, list)
		}
	}
	broken := fmt.Errorf("the connection: %w", io.EOF)
	if err := unpack(t.TempDir(), io.MultiReader(bytes.NewReader(forge("x", Entry{Name: "a", Size: 1})), iotest.ErrReader(broken))); !errors.Is(err, broken) {
		t.Errorf("a broken stream: %v", err)
	}
}

func TestLimitsOfTheIndex(t *testing.T) {
	long := strings.Repeat(strings.Repeat("n", 246)+"/", 4)
	for _, c := range []struct {
		pattern string
		fit     int
		want    string
	}{
		{"%06d/f", MaxFiles, "100000 files"},
		{"%06d/d/f", MaxFolders / 2, "100000 folders"},
		{long + "%012d", (MaxIndexBytes - headBytes) / (entryHeadBytes + MaxNameBytes), "32 MiB of names"},
	} {
		var x Index
		for i := range c.fit {
			if err := x.Add(Entry{Name: fmt.Sprintf(c.pattern, i)}); err != nil {
				t.Fatal(err)
			}
		}
		err := x.Add(Entry{Name: fmt.Sprintf(c.pattern, c.fit)})
		expectError(t, err, c.want)
		if !errors.Is(err, ErrLimit) {
			t.Errorf("%v is not ErrLimit", err)
		}
	}
}

func TestCheckApart(t *testing.T) {
	shared := []Entry{{Name: "a/b"}, {Name: "a.b"}, {Name: "e", Kind: Folder}, {Name: "f"}}
	for input, clash := range map[Entry]string{
		{Name: "a/c"}: "", {Name: "a", Kind: Folder}: "", {Name: "e/x"}: "", {Name: "e", Kind: Folder}: "", {Name: "ff"}: "",
		{Name: "a"}: "a/b", {Name: "a/b"}: "a/b", {Name: "a/b/c"}: "a/b", {Name: "e"}: "e", {Name: "f", Kind: Folder}: "f",
	} {
		if err := CheckApart([]Entry{input}, shared); clash != "" {
			expectError(t, err, fmt.Sprintf("input file %q and the shared file %q", input.Name, clash))
		} else if err != nil {
			t.Error(err)
		}
	}
}

// FuzzReader checks that each accepted bundle has only local names, and is the only encoding of its
// files.
func FuzzReader(f *testing.F) {
	f.Add(forge("x", Entry{Name: "a/b", Kind: Executable, Size: 2}, Entry{Name: "a.b"}, Entry{Name: "c", Kind: Folder}))
	for _, b := range faultyBundles() {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := NewReader(bytes.NewReader(b))
		var x Index
		var contents [][]byte
		if err == nil {
			err = r.Each(func(e Entry, content io.Reader) error {
				if !filepath.IsLocal(e.Name) || filepath.Clean(e.Name) != e.Name {
					t.Fatalf("the name %q", e.Name)
				}
				for _, earlier := range x.Entries() {
					if earlier.Name == e.Name || inside(e.Name, earlier.Name) || inside(earlier.Name, e.Name) {
						t.Fatalf("both %q and %q", earlier.Name, e.Name)
					}
				}
				c, err := io.ReadAll(content)
				contents = append(contents, c)
				return errors.Join(err, x.Add(e))
			})
		}
		if err != nil {
			if !errors.Is(err, ErrInvalid) {
				t.Fatal(err)
			}
			return
		}
		var again bytes.Buffer
		_, err = x.Write(&again, func(i int, w io.Writer) error {
			_, err := w.Write(contents[i])
			return err
		})
		if err != nil || !bytes.Equal(again.Bytes(), b) {
			t.Fatalf("written again: %q, %v", again.Bytes(), err)
		}
	})
}
