package diskreplay

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Environment variables of the child process: the name of the test that records, and the
// path of the folder.
const (
	testVariable   = "DISKREPLAY_TEST"
	folderVariable = "DISKREPLAY_FOLDER"

	marksFile = "marks" // next to the folder; each mark is one write to it
)

// Record runs code in a child process and records its changes to the folder that it
// receives. prepare, if not nil, fills the folder first. The code can call mark to report its
// progress, for example after an acknowledged write; each Cut has the marks before it.
//
// The child process is this test binary, and it runs the calling test. So all code of the
// test before Record also runs in the child. A test or subtest can record only once.
func Record(t testing.TB, prepare func(dir string) error, code func(dir string, mark func(string)) error) *Recording {
	t.Helper()
	switch os.Getenv(testVariable) {
	case "": // this is the parent
	case t.Name(): // this is the child
		runRecorded(code)
	default:
		t.Skip("another test records in this process")
	}
	base, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(base, "data")
	err = os.Mkdir(dir, 0o700)
	if err == nil && prepare != nil {
		err = prepare(dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	before, err := readDisk(dir)
	if err != nil {
		t.Fatal(err)
	}
	r := &Recording{start: before.clone}
	if r.changes, err = recordChild(t.Name(), dir); err != nil {
		t.Fatal(err)
	}
	r.check(t, dir)
	return r
}

// check fails the test if the recording does not reproduce the folder.
func (r *Recording) check(t testing.TB, dir string) {
	t.Helper()
	actual, err := readDisk(dir)
	if err != nil {
		t.Fatal(err)
	}
	replayed, _ := r.start()
	for _, c := range r.changes {
		replayed.apply(c)
	}
	if diff := difference(replayed, actual); diff != "" {
		t.Fatalf("the recording is not complete: %s", diff)
	}
}

// runRecorded runs the code in the child process. It does not return.
func runRecorded(code func(string, func(string)) error) {
	dir := os.Getenv(folderVariable)
	marks, err := os.Create(filepath.Join(filepath.Dir(dir), marksFile))
	if err == nil {
		const socket = 3 // the first of the ExtraFiles that recordChild passes
		err = handOverNotifications(socket)
	}
	if err == nil {
		err = code(dir, func(text string) {
			if _, err := marks.WriteString(text); err != nil {
				panic(err)
			}
		})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// recordChild starts the child process and answers its notifications until it ends.
func recordChild(test, dir string) ([]change, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "ours"), os.NewFile(uintptr(pair[1]), "theirs")
	defer ours.Close()
	var pattern []string // selects exactly this test or subtest
	for _, name := range strings.Split(test, "/") {
		pattern = append(pattern, "^"+regexp.QuoteMeta(name)+"$")
	}
	child := exec.Command(os.Args[0], "-test.run="+strings.Join(pattern, "/"), "-test.count=1")
	// The child exits without the cleanup of its test, so its temporary folders are inside one of
	// the parent.
	child.Env = append(os.Environ(), testVariable+"="+test, folderVariable+"="+dir, "TMPDIR="+filepath.Dir(dir))
	child.ExtraFiles = []*os.File{theirs}
	var output bytes.Buffer
	child.Stdout, child.Stderr = &output, &output
	if err := errors.Join(child.Start(), theirs.Close()); err != nil {
		return nil, err
	}
	changes, err := listen(ours, &recorder{dir: dir, marks: filepath.Join(filepath.Dir(dir), marksFile)})
	if err != nil {
		_ = child.Process.Kill()
	}
	if waitErr := child.Wait(); err != nil || waitErr != nil {
		return nil, fmt.Errorf("recording: %w\n%s", errors.Join(err, waitErr), output.Bytes())
	}
	return changes, nil
}

// clone copies the folder, with all its entries as synced.
func (d *disk) clone() (*disk, error) {
	c := newDisk()
	for path, f := range d.files {
		copied := &file{isFolder: f.isFolder, data: bytes.Clone(f.data), synced: bytes.Clone(f.synced)}
		c.files[path], c.synced[path] = copied, copied
	}
	return c, nil
}
