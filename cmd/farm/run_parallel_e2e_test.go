package main

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// parallelUse is an everyday use of GNU parallel, and the same with "farm run".
type parallelUse struct{ stdin, parallel, farm string }

const awkwardPaths = "a/b.c/d.tar.gz\n/top\n.rc\nwith space/it's $HOME.txt\ndir/\n"

// readingUses only print, so they work with and without --here.
var readingUses = []parallelUse{
	{awkwardPaths, `echo`, `--in - -- echo`},
	{awkwardPaths, `echo {#} {} {.} {/} {//} {/.}`, `-- echo {#} {} {.} {/} {//} {/.}`},
	{"", `wc -l ::: in/*.txt`, `--files 'in/*.txt' -- wc -l`},
	{"", `--tag sort -r ::: in/*.txt`, `--tag --files 'in/*.txt' -- sort -r`},
	{"", `'gzip -nc < {}' ::: in/*.txt`, `--files 'in/*.txt' --shell -- 'gzip -nc < {}'`},
	{"", `'echo {/.}: $(tr a-z A-Z < {} | head -1)' ::: in/*.txt`, `--files 'in/*.txt' --shell -- 'echo {/.}: $(tr a-z A-Z < {} | head -1)'`},
	{"", `-q awk '{print $2}' {} ::: in/*.txt`, `--files 'in/*.txt' -- awk '{print $2}' {}`},
	{"", `--tag echo {2}-{1} ::: a b ::: 1 2 3`, `--tag --grid x=a,b --grid n=1..3 -- echo {n}-{x}`},
	{"", `--header : --colsep , echo {name} {rate} :::: params.csv`, `--in params.csv -- echo {name} {rate}`},
	{"a\tb c\nd\te\n", `--colsep '\t' echo {2} {1}`, `--format tsv --header none -- echo {2} {1}`},
	{"3\n4\n", `'echo $(({} * {}))'`, `--shell -- 'echo $(({} * {}))'`},
	{"echo a | tr a b\nprintf c\n", ``, `-- sh -c {}`},
}

// usesOfTheFolder need the files around them, or change them.
var usesOfTheFolder = []parallelUse{
	{"", `gzip -n ::: in/*.txt`, `--files 'in/*.txt' -- gzip -n`},
	{"", `cp {} out/{/} ::: in/*.txt`, `--files 'in/*.txt' -- cp {} out/{/}`},
	{"", `mv {} {.}.md ::: in/*.txt`, `--files 'in/*.txt' -- mv {} {.}.md`},
	{"", `rm ::: in/*.txt`, `--files 'in/*.txt' -- rm`},
	{"", `sed -i s/o/0/ {} ::: in/*.txt`, `--files 'in/*.txt' -- sed -i s/o/0/ {}`},
	{"", `chmod 750 ::: in/*.txt`, `--files 'in/*.txt' -- chmod 750`},
	{"", `ln -s ../{} out/{/} ::: in/*.txt`, `--files 'in/*.txt' -- ln -s ../{} out/{/}`},
	{"", `'wc -w < {} > {/.}.count' ::: in/*.txt`, `--files 'in/*.txt' --shell -- 'wc -w < {} > {/.}.count'`},
	{"", `mkdir -p runs/{1}/{2} ::: a b ::: 1 2`, `--grid x=a,b --grid n=1..2 -- mkdir -p runs/{x}/{n}`},
	{"", `./double ::: 1 2 3`, `--grid n=1..3 -- ./double`},
	{"", `-j1 'echo {} >> all' ::: 1 2 3`, `-j1 --grid n=1..3 --shell -- 'echo {} >> all'`},
	{"", `wc -c ::: ../work/in/*.txt`, `--files '../work/in/*.txt' -- wc -c`},
	{"", `--header : --colsep , 'sh fit.sh {rate} > {name}.fit' :::: params.csv`, `--in params.csv --shell -- 'sh fit.sh {rate} > {name}.fit'`},
	{"", `'echo {} $MODE $LC_ALL $HOME' ::: a`, `--env MODE --grid x=a --shell -- 'echo {} $MODE $LC_ALL $HOME'`},
	{"in/a.txt\nin/b c.txt\n", `head -1`, `--in - -- head -1`},
	{"in\nout\n", `ls {}`, `-- ls {}`},
}

// testLikeParallel runs each use with both programs in equal folders, and compares their output and
// the folders.
func (f commandFarm) testLikeParallel(t *testing.T) {
	needTools(t, "parallel", "awk", "gzip", "sed")
	for i, use := range append(readingUses, usesOfTheFolder...) {
		wantOut, wantFolder := f.runInNewFolder(t, use.stdin, "parallel --will-cite -k "+use.parallel)
		lines := []string{"--here " + use.farm}
		if i < len(readingUses) {
			lines = append(lines, use.farm)
		}
		for _, line := range lines {
			out, folder := f.runInNewFolder(t, use.stdin, `"$0" run `+line)
			if out != wantOut || !maps.Equal(folder, wantFolder) {
				t.Errorf("parallel %s prints %q and leaves\n%q\nfarm run %s prints %q and leaves\n%q", use.parallel, wantOut, wantFolder, line, out, folder)
			}
		}
	}
}

// runInNewFolder runs a line of the shell among some files. It returns the output, and the folder
// afterwards.
func (f commandFarm) runInNewFolder(t *testing.T, stdin, line string) (string, map[string]string) {
	t.Helper()
	parent, err := os.MkdirTemp(f.dir, "use") // commands find the farm above it
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(parent, "work")
	writeTree(t, dir, map[string]string{
		"in/a.txt": "one two\nthree\n", "in/b c.txt": "it's \"four\"\n", "in/d.e.txt": "5 6\n7 8", "out/old": "",
		"params.csv": "rate,name\n0.10,x y\n1e-3,$HOME\n", "fit.sh": `echo "$@"`, "double": "#!/bin/sh\necho $(($1 * 2)) | tee $1.out\n",
	})
	if err := os.Chmod(filepath.Join(dir, "double"), 0o755); err != nil {
		t.Fatal(err)
	}
	before := describeFolder(t, dir)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", line, os.Args[0])
	var errs strings.Builder
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, strings.NewReader(stdin), &errs
	cmd.Env = append(farmProcess(t.Context(), dir).Env, "PARALLEL_HOME="+parent, "PARALLEL_SHELL=/bin/sh", "LC_ALL=C", "MODE=fast")
	out, err := cmd.Output()
	after := describeFolder(t, dir)
	if err != nil || len(out) == 0 && maps.Equal(before, after) {
		t.Errorf("%s has failed or done nothing: %v, %s", line, err, &errs)
	}
	return string(out), after
}

// describeFolder returns the mode and the content or target of each entry, also of hidden ones.
func describeFolder(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		content, _ := os.Readlink(path) // empty for other entries
		if info.Mode().IsRegular() {
			content = readFile(t, path)
		}
		entries[strings.TrimPrefix(path, dir)] = fmt.Sprint(info.Mode(), " ", content)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return entries
}
