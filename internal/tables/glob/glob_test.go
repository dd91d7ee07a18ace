package glob

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// makeTree fills the current folder with files, folders and symbolic links.
func makeTree(t *testing.T) {
	t.Helper()
	for _, dir := range []string{".", "a", "a/b", "a/b/a", "a-b", ".h", "a/.h", "b", "[a]", "{a}"} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"a.csv", "b.csv", "B.tsv", ".old.csv", "1.csv", "02.csv", "é.csv", "]", "-", "a,b", "*", "x"} {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	for link, to := range map[string]string{"l": "a", "a/l": "../b", "a/b/up": "..", "l.csv": "a.csv", "b/broken.csv": "nothing"} {
		if err := os.Symlink(to, link); err != nil {
			t.Fatal(err)
		}
	}
}

// files returns the paths that are not folders, each once.
func files(paths []string) (out []string) {
	for _, path := range paths {
		if st, err := os.Stat(path); path != "" && (err != nil || !st.IsDir()) && !slices.Contains(out, path) {
			out = append(out, path)
		}
	}
	return out
}

func TestPatternsSelectWhatBashSelects(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("needs bash for the comparison")
	}
	root := filepath.Join(t.TempDir(), "tree")
	if err := os.Mkdir(root, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(root)
	makeTree(t)
	folders := []string{"**", "**", "*", "a", "l", ".", "a/..", ".*", "?", "[!a]", "a*", "{a,b}", "{a/b,.h}", `\[a]`, "[[]a]", "{a}", "{**,b}"}
	pieces := []string{"*", "*", "**", "?", "a", "x", ".", ".csv", "[ab]", "[!a]", "[^.]", "[.]", "[a-c]", "[c-a]", "[]a]", "[!]]", "[a-]", "[[:digit:]]", "[![:lower:]]",
		"[[:alpha:]1]", `\*`, "{a,b}", "{.old,a}", "{,B}", "{a,{1,é}}", "{1..3}", "{03..01}", "{a..c..2}", ".{csv,tsv}", ",", `{a\,b,x}`}
	random := rand.New(rand.NewPCG(1, 2))
	patterns := []string{root + "/**/a.csv", "../tree/*/x", "*[", "[a*", "{a,*", "**/"}
	for range 400 {
		pattern := ""
		for range random.IntN(3) {
			pattern += folders[random.IntN(len(folders))] + "/"
		}
		for range 1 + random.IntN(3) {
			pattern += pieces[random.IntN(len(pieces))]
		}
		patterns = append(patterns, pattern)
	}
	script := "shopt -s globstar nullglob; GLOBIGNORE=; shopt -s globskipdots || exit 77\n"
	for _, pattern := range patterns {
		script += fmt.Sprintf("echo %s\n", pattern)
	}
	bash := exec.Command("bash")
	bash.Stdin, bash.Env = strings.NewReader(script), []string{"LC_ALL=C.UTF-8"}
	out, err := bash.Output()
	if bash.ProcessState.ExitCode() == 77 {
		t.Skip("needs bash 5.2, in which .* does not select the parent folder")
	}
	lines := strings.Split(string(out), "\n")
	if err != nil || len(lines) != len(patterns)+1 {
		t.Fatalf("bash printed %d lines for %d patterns: %v", len(lines), len(patterns), err)
	}
	for i, pattern := range patterns {
		paths, err := Expand(pattern, func(err error) { t.Error(err) })
		if got, want := files(paths), files(strings.Fields(lines[i])); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s selects %q, %v; bash selects %q", pattern, got, err, want)
		}
	}
}

func TestEscape(t *testing.T) {
	t.Chdir(t.TempDir())
	makeTree(t)
	for _, dir := range []string{"[a]", "{a}"} {
		if got, err := Expand(Escape(dir)+"/x*", nil); err != nil || !slices.Equal(got, []string{dir + "/x"}) {
			t.Errorf("%s: %q, %v", dir, got, err)
		}
	}
}

func TestLimits(t *testing.T) {
	if got, err := Expand(fmt.Sprintf("{1..%d}", MaxAlternatives), nil); len(got) != MaxAlternatives || err != nil {
		t.Errorf("%d paths at the limit: %v", len(got), err)
	}
	for _, pattern := range []string{"{0..100000}", "{1..999999999999999999}", strings.Repeat("{a,b}", 100), strings.Repeat("{", MaxPattern+1)} {
		if _, err := Expand(pattern, nil); err == nil {
			t.Errorf("%.30s is accepted", pattern)
		}
	}
}
