package datafile

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
)

func TestSelect(t *testing.T) {
	top, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"here/b.txt", "here/a.txt", "here/sub/c.txt", "here/[x].bin", "data/2024/d.txt", "data/e.txt", "here/f.xlsx", "here/~$f.xlsx"} {
		os.MkdirAll(filepath.Dir(filepath.Join(top, name)), 0o700)
		os.WriteFile(filepath.Join(top, name), nil, 0o600)
	}
	t.Chdir(filepath.Join(top, "here"))
	for patterns, want := range map[string]string{
		"**/*.txt":                 ": a.txt b.txt sub/c.txt",
		"b.txt ./*.txt sub//c.txt": ": b.txt a.txt sub/c.txt",
		"*.xlsx":                   ": f.xlsx",
		"~$*.xlsx":                 ": ~$f.xlsx",
		"[x].bin":                  ": [x].bin",
		"TOP/data/**/*.txt":        "TOP/data: 2024/d.txt e.txt",
		"../data/e.txt":            "TOP/data: e.txt",
		"../data/*/*.txt a.txt":    "TOP: data/2024/d.txt here/a.txt",
		"*.jpg":                    `no file matches "*.jpg"`,
		"c.txt":                    "no such file",
		"sub":                      "'sub/**' selects",
		"*/../a.txt":               ".. only at its beginning",
		"{..,x}/data/*.txt":        "outside the folder",
		os.DevNull:                 "not a regular file",
	} {
		base, names, err := Select(&console.Streams{Err: io.Discard}, strings.Fields(strings.ReplaceAll(patterns, "TOP", top)))
		got := strings.ReplaceAll(base, top, "TOP") + ": " + strings.Join(names, " ")
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %s, %v; want %s", patterns, got, err, want)
		}
	}
}
