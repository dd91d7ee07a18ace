//go:build unix

package bundle

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
)

func openOut(t testing.TB, dir string) *OutDir {
	t.Helper()
	d, err := OpenOutDir(dir)
	must(t, err)
	return d
}

// writeOut writes files that repeat the name of their input.
func writeOut(d *OutDir, input string, entries ...Entry) error {
	r, err := NewReader(bytes.NewReader(forge(input, entries...)))
	if err != nil {
		return err
	}
	return d.Write(input, r)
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
				err := cmp.Or(writeOut(d, input, Entry{name, Executable, 2}, Entry{"same", Folder, 0}), d.Flush())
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
		entries, want[name] = append(entries, Entry{name, File, 1}), "A"
	}
	d := openOut(t, dir)
	must(t, writeOut(d, "A", entries...), d.Flush())
	_, err := os.Stat(dir + "/" + entries[maxSingleSyncs].Name)
	must(t, err, d.Close())
	expectTree(t, dir, want)
}

func TestOutDirNamesBothInputsOfAClash(t *testing.T) {
	dir := t.TempDir()
	d := openOut(t, dir)
	must(t, writeOut(d, "A", Entry{"d/f", File, 1}, Entry{"e", Folder, 0}))
	for e, name := range map[Entry]string{{"d/f", File, 1}: "d/f", {"d", File, 1}: "d", {"d/f/g", File, 1}: "d/f", {"d/f", Folder, 0}: "d/f", {"e", File, 1}: "e"} {
		err := writeOut(d, "B", Entry{"b", File, 1}, e)
		expectError(t, err, fmt.Sprintf("A and B have both created %q", name))
		if !errors.Is(err, ErrClash) {
			t.Errorf("%v is not ErrClash", err)
		}
	}
	must(t, d.Flush(), os.Symlink("d", dir+"/alias"), writeOut(d, "C", Entry{"alias/f", File, 1}))
	expectError(t, d.Close(), `A and C have both created "alias/f"`)
	expectTree(t, dir, tree{"d/f": "A", "e/": ""})
}

func TestOutDirHasNothingOfAnIncompleteBundle(t *testing.T) {
	dir := t.TempDir()
	d := openOut(t, dir)
	entries := []Entry{{"a", File, 1}, {"b", File, 5}}
	b := forge("x", entries...)
	r, err := NewReader(bytes.NewReader(b[:len(b)-1]))
	must(t, err)
	expectError(t, d.Write("A", r), `"b" of A`, "ends too early")
	expectError(t, writeOut(d, "B", Entry{d.staging.name + "/9", File, 1}), "reserved")
	must(t, d.Flush())
	expectTree(t, dir, tree{d.staging.name + stagingLock: ""})
	must(t, writeOut(d, "A", entries...), d.Close())
	expectTree(t, dir, tree{"a": "A", "b": "AAAAA"})
}

func TestOutDirStaysInside(t *testing.T) {
	outside, dir := tree{"file": "old"}.write(t, t.TempDir()), tree{"folder/x": ""}.write(t, t.TempDir())
	must(t, os.Symlink(outside, dir+"/out"), os.Symlink(outside+"/file", dir+"/link"), os.Link(outside+"/file", dir+"/hard"),
		os.Symlink(outside, dir+"/"+stagingPrefix+"x"), syscall.Mkfifo(dir+"/pipe", 0o600))
	for e, want := range map[Entry]string{
		{"out/file", File, 1}: "escapes", {"out/new/file", File, 1}: "escapes", {"out/new", Folder, 0}: "escapes",
		{"pipe", File, 1}: "a named pipe has that name", {"folder", File, 1}: "a folder has that name", {"folder/x/y", File, 1}: "not a directory",
	} {
		d := openOut(t, dir)
		must(t, writeOut(d, "A", e))
		expectError(t, d.Close(), want, fmt.Sprintf("%q of A", e.Name))
	}
	d := openOut(t, dir)
	must(t, writeOut(d, "A", Entry{"hard", File, 1}, Entry{"link", File, 1}), d.Close())
	expectTree(t, dir, tree{"folder/x": "", "hard": "A", "link": "A"})
	expectTree(t, outside, tree{"file": "old"})
}

const killedOutDir = "FARM_TEST_OUT_DIR"

func TestOutDirAfterAKill(t *testing.T) {
	entries := []Entry{{"big", File, 1 << 20}}
	if dir := os.Getenv(killedOutDir); dir != "" {
		d := openOut(t, dir)
		must(t, writeOut(d, "A", Entry{"first", File, 1}), d.Flush())
		half := bytes.NewReader(forge("B", entries...)[:1<<19])
		r, err := NewReader(io.MultiReader(half, announcer{}, os.Stdin))
		must(t, err)
		t.Fatal(d.Write("B", r))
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
	must(t, writeOut(d, "A", Entry{"first", File, 1}), writeOut(d, "B", entries...), d.Close())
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
		must(b, writeOut(d, "x", Entry{fmt.Sprintf("%d/%d", i/1000, i), File, 100}))
	}
	must(b, d.Close())
}
