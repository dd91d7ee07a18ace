package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHints(t *testing.T) {
	p := runFolders{private: "/calls/1", home: t.TempDir(), temp: t.TempDir(), created: []string{"out"},
		isReadOnly: func(name string) bool { return name == "in/a.txt" }}
	if err := os.WriteFile(filepath.Join(p.home, "key"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for messages, want := range map[string]string{
		"sh: 1: cannot create ./in/a.txt: Permission denied":                   "in/a.txt is read-only",
		"PermissionError: [Errno 13] Permission denied: '/calls/1/in/a.txt'":   "in/a.txt is read-only",
		"./job.sh: line 2: module: command not found":                          `only "farm run --slurm --here"`,
		"in/a.txt: syntax error":                                               "",
		"sh: 1: cannot create in/b.txt: Permission denied":                     "",
		"mkdir: cannot create directory ‘out/’: File exists":                   "the run has begun with the folder out",
		"mkdir: cannot create directory ‘other’: File exists":                  "",
		"cat: " + filepath.Join(p.temp, "key") + ": No such file or directory": "HOME and TMPDIR are two folders",
		"cat: " + filepath.Join(p.temp, "x") + ": No such file or directory":   "",
		"cat: " + filepath.Join(p.home, "key") + ": invalid key":               "",
	} {
		if got := p.hint(messages); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", messages, got, want)
		}
	}
}
