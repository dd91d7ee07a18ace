package chaos

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestFileChecksFindFaults(t *testing.T) {
	lines := []string{"0 a\n", "1 b\n"}
	for says, change := range map[string]map[string]string{
		"":                         {},
		"not whole":                {"1.out": "begun\n"},
		"it has 14 bytes":          {"1.out": "begun\n1 b\n1 b\n"},
		"from another attempt":     {"1.out": "begun\n1 c\n"},
		"1 of 2 outputs":           {"1.out": ""},
		"not an output of the job": {"2.out": "begun\n2 c\n"},
	} {
		dir, files := t.TempDir(), map[string][]byte{"0.out": []byte("begun\n0 a\n"), "1.out": []byte("begun\n1 b\n")}
		for name, content := range change {
			files[name] = []byte(content)
			if content == "" {
				delete(files, name)
			}
		}
		if err := writeFiles(dir, files); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(commandJobSpec.outputProblems(dir, lines), "; "); !strings.Contains(got, says) || (got == "") != (says == "") {
			t.Errorf("%q: got %q, want %q", change, got, says)
		}
		if got := taskFilesIn(dir); len(got) != len(files) {
			t.Errorf("leftovers: %q", got)
		}
	}
}

func TestStrayProcessesAreFound(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.Command("sleep", "600")
	cmd.Dir = filepath.Join(dir, "task")
	if err := os.Mkdir(cmd.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	p, err := startProcess(cmd)
	if err != nil {
		t.Skip(err)
	}
	if err := os.Remove(cmd.Dir); err != nil {
		t.Error(err)
	}
	if found := processesIn(dir, ""); len(found) != 1 {
		t.Errorf("a process in a removed folder: %q", found)
	}
	if err := p.terminate(syscall.SIGKILL, stopTimeout); err != nil || len(processesIn(dir, "")) > 0 {
		t.Errorf("after its end: %q, %v", processesIn(dir, ""), err)
	}
}
