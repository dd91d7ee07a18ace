//go:build unix

package bundle

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"reflect"
	"strings"
	"sync"
	"syscall"
	"testing"

	"farm/internal/testutil/seeds"
)

func openOut(t testing.TB, dir string) *OutDir {
	t.Helper()
	d, err := OpenOutDir(dir)
	must(t, err)
	return d
}

func origin(input string) Origin { return Origin{Text: input, Folder: input} }

func flush(d *OutDir) error {
	_, err := d.Flush()
	return err
}

// writeOut writes files that repeat the name of their input.
func writeOut(d *OutDir, input string, entries ...Entry) error {
	r, err := NewReader(bytes.NewReader(forge(input, entries...)))
	if err != nil {
		return err
	}
	return d.Write(origin(input), r)
}

func expectTree(t *testing.T, dir string, want tree) {
	t.Helper()
	if got := readTree(t, dir); !maps.Equal(got, want) {
		t.Errorf("%.40q, want %.40q", got, want)
	}
}

func TestOutDirTakesManyInputsAtOnce(t *testing.T) {
	dir := t.TempDir() + "/new/out"
	want := tree{"same/": ""}
	for _, input := range []string{"1", "2"} { // the second run replaces the files
		d := openOut(t, dir)
		var writers sync.WaitGroup
		for i := range 40 {
			name := fmt.Sprintf("d%d/f%d", i%3, i)
			want[name+"*"] = input + input
			writers.Go(func() {
				err := cmp.Or(writeOut(d, input, Entry{Name: name, Kind: Executable, Size: 2}, Entry{Name: "same", Kind: Folder}), flush(d))
				if b, _ := os.ReadFile(dir + "/" + name); err != nil || string(b) != input+input {
					t.Errorf("after Flush %s has %q; %v", name, b, err)
				}
			})
		}
		writers.Wait()
		must(t, d.Close())
		expectTree(t, dir, want)
	}
}

func TestOutDirSyncsManyFilesTogether(t *testing.T) {
	dir, want := t.TempDir(), tree{}
	var entries []Entry
	for i := range maxSingleSyncs + 1 {
		name := fmt.Sprintf("%03d", i)
		entries, want[name] = append(entries, Entry{Name: name, Size: 1}), "A"
	}
	d := openOut(t, dir)
	must(t, writeOut(d, "A", entries...), flush(d))
	_, err := os.Stat(dir + "/" + entries[maxSingleSyncs].Name)
	must(t, err, d.Close())
	expectTree(t, dir, want)
}

func TestOutDirDeliversBothFilesOfAConflict(t *testing.T) {
	for e, moved := range map[Entry]string{
		{Name: "d/f", Size: 1}: "d/f", {Name: "d", Size: 1}: "d", {Name: "d/f/g", Size: 1}: "d/f/g", {Name: "d/f", Kind: Folder}: "d/f/", {Name: "e", Size: 1}: "e",
		{Name: "link/f", Size: 1}: "link/f", {Name: FailedFolder + "/input-1/f", Size: 1}: FailedFolder + "/input-1/f",
		{Name: FailedFolder, Size: 1}: FailedFolder,
	} {
		dir := t.TempDir()
		d := openOut(t, dir)
		must(t, os.Symlink("d", dir+"/link"), writeOut(d, "A", Entry{Name: "d/f", Size: 1}, Entry{Name: "e", Kind: Folder}), writeOut(d, "B", Entry{Name: "b", Size: 1}, e))
		done, err := d.Flush()
		must(t, err, d.Close())
		if len(done.Conflicts) != 1 || done.Conflicts[0].Name != e.Name || done.Conflicts[0].Origin.Text != "B" {
			t.Errorf("%s: %+v", e.Name, done)
		}
		expectTree(t, dir, tree{"d/f": "A", "e/": "", "b": "B", ConflictFolder + "/B/" + moved: strings.Repeat("B", int(e.Size))})
	}
}

// Each file of generated inputs is under its name or in the folder of its input, in a folder and in
// a stream alike.
func TestNoFileIsLostInAConflict(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.Chosen(), 0))
	for range 20 {
		dir, streamed, want := t.TempDir(), tree{}, map[Origin]tree{}
		d := openOut(t, dir)
		stream := NewStream(func(e Entry, content io.Reader) error {
			b, err := io.ReadAll(content)
			streamed[e.Name] = string(b)
			return err
		})
		for i := range 6 {
			o := Origin{Text: fmt.Sprint(i), Folder: fmt.Sprint(i), Failed: random.IntN(6) == 0}
			content := string("xy"[random.IntN(2)])
			entries := []Entry{{Name: []string{"a", "a/b", "a/b/c"}[random.IntN(3)], Size: 1}, {Name: "side", Size: 1}}
			want[o] = tree{entries[0].Name: content, "side": content}
			for _, write := range []func(Origin, *Reader) error{d.Write, stream.Write} {
				r, err := NewReader(bytes.NewReader(forge(content, entries...)))
				must(t, err, write(o, r))
			}
		}
		done, err := d.Flush()
		must(t, err, d.Close())
		expectTree(t, dir, streamed)
		if other, _ := stream.Flush(); !reflect.DeepEqual(done, other) || int(done.Files) != len(streamed) {
			t.Errorf("the folder reports %+v, and the stream %+v", done, other)
		}
		for o, files := range want {
			for name, content := range files {
				moved, conflict := streamed[path.Join(ConflictFolder, o.Folder, name)]
				got := cmp.Or(moved, streamed[name])
				if o.Failed {
					got = streamed[path.Join(FailedFolder, o.Folder, name)]
				}
				if got != content || conflict && moved == streamed[name] {
					t.Errorf("%s of %+v is %q in %q", name, o, content, streamed)
				}
			}
		}
	}
}

func TestOutDirFollowsTheLinksOfItsUser(t *testing.T) {
	targets := []string{t.TempDir()}
	if far, err := os.MkdirTemp("/dev/shm", "farm-test-"); err == nil { // another file system
		defer os.RemoveAll(far)
		targets = append(targets, far)
	}
	for _, target := range targets {
		dir := t.TempDir()
		d := openOut(t, dir)
		must(t, os.Symlink(target, dir+"/data"),
			writeOut(d, "A", Entry{Name: "data/e", Kind: Folder}, Entry{Name: "data/f", Kind: Executable, Size: 1}, Entry{Name: "data/new/g", Size: 2}),
			writeOut(d, "B", Entry{Name: "data/f", Size: 1}), d.Close())
		expectTree(t, target, tree{"e/": "", "f*": "A", "new/g": "AA"})
		expectTree(t, dir, tree{ConflictFolder + "/B/data/f": "B"})
	}
}

func TestOutDirHasNothingOfAnIncompleteBundle(t *testing.T) {
	dir := t.TempDir()
	d := openOut(t, dir)
	entries := []Entry{{Name: "a", Size: 1}, {Name: "b", Size: 5}}
	b := forge("x", entries...)
	r, err := NewReader(bytes.NewReader(b[:len(b)-1]))
	must(t, err)
	expectError(t, d.Write(origin("A"), r), `"b" of A`, "ends too early")
	expectError(t, writeOut(d, "B", Entry{Name: d.staging.name + "/9", Size: 1}), "reserved")
	must(t, flush(d))
	expectTree(t, dir, tree{d.staging.name + stagingLock: ""})
	must(t, writeOut(d, "A", entries...), d.Close())
	expectTree(t, dir, tree{"a": "A", "b": "AAAAA"})
}

func TestOutDirReplacesOnlyFiles(t *testing.T) {
	outside, dir := tree{"file": "old"}.write(t, t.TempDir()), tree{"folder/x": ""}.write(t, t.TempDir())
	must(t, os.Symlink(outside, dir+"/out"), os.Symlink("nowhere", dir+"/broken"), os.Symlink(outside+"/file", dir+"/link"), os.Link(outside+"/file", dir+"/hard"),
		os.Symlink(outside, dir+"/"+stagingPrefix+"x"), syscall.Mkfifo(dir+"/pipe", 0o600))
	for e, want := range map[Entry]string{
		{Name: "out", Size: 1}: "a folder has that name", {Name: "broken/file", Size: 1}: "leads to no folder",
		{Name: "pipe", Size: 1}: "a named pipe has that name", {Name: "folder", Size: 1}: "a folder has that name", {Name: "folder/x/y", Size: 1}: "not a directory",
	} {
		d := openOut(t, dir)
		d.Overwrite = true
		must(t, writeOut(d, "A", e))
		expectError(t, d.Close(), want, fmt.Sprintf("%q of A", e.Name))
	}
	d := openOut(t, dir)
	d.Overwrite = true
	must(t, writeOut(d, "A", Entry{Name: "hard", Size: 1}, Entry{Name: "link", Size: 1}), d.Close())
	expectTree(t, dir, tree{"folder/x": "", "hard": "A", "link": "A"})
	expectTree(t, outside, tree{"file": "old"})
}

const killedOutDir = "FARM_TEST_OUT_DIR"

func TestOutDirAfterAKill(t *testing.T) {
	entries := []Entry{{Name: "big", Size: 1 << 20}}
	if dir := os.Getenv(killedOutDir); dir != "" {
		d := openOut(t, dir)
		must(t, writeOut(d, "A", Entry{Name: "first", Size: 1}), flush(d))
		half := bytes.NewReader(forge("B", entries...)[:1<<19])
		r, err := NewReader(io.MultiReader(half, announcer{}, os.Stdin))
		must(t, err)
		t.Fatal(d.Write(origin("B"), r))
	}
	dir := t.TempDir()
	cmd := exec.Command(os.Args[0], "-test.run=^TestOutDirAfterAKill$")
	cmd.Env = append(os.Environ(), killedOutDir+"="+dir)
	_, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	must(t, inErr, outErr, cmd.Start())
	line, _ := bufio.NewReader(out).ReadString('\n')
	before := readTree(t, dir)
	must(t, openOut(t, dir).Close())
	expectTree(t, dir, before) // the files of a living process stay
	must(t, cmd.Process.Kill())
	_ = cmd.Wait()
	if _, visible := before["big"]; line != "half\n" || visible || len(before) != 3 {
		t.Fatalf("the child said %q, and has written %.10q", line, before)
	}
	d := openOut(t, dir)
	must(t, writeOut(d, "A", Entry{Name: "first", Size: 1}), writeOut(d, "B", entries...), d.Close())
	expectTree(t, dir, tree{"first": "A", "big": strings.Repeat("B", 1<<20)})
}

type announcer struct{}

func (announcer) Read([]byte) (int, error) {
	fmt.Println("half")
	return 0, io.EOF
}

func BenchmarkOutDirWithTinyFiles(b *testing.B) {
	d := openOut(b, b.TempDir())
	for i := range b.N {
		must(b, writeOut(d, "x", Entry{Name: fmt.Sprintf("%d/%d", i/1000, i), Size: 100}))
	}
	must(b, d.Close())
}
