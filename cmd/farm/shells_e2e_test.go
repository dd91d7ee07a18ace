package main

import (
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func (f commandFarm) testShells(t *testing.T) {
	needTools(t, "bash")
	outside := t.TempDir()
	writeTree(t, outside, map[string]string{"upper": "#!/bin/sh\ntr a-z A-Z\n"})
	writeTree(t, f.dir, map[string]string{"tools/filter": "#!/bin/sh\ngrep 7\n", "venv/bin/python": "", "venv/bin/activate": "", "venv/pyvenv.cfg": ""})
	for _, program := range []string{outside + "/upper", f.dir + "/tools/filter", f.dir + "/venv/bin/python"} {
		if err := os.Chmod(program, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	upper, err := filepath.Rel(f.dir, outside+"/upper")
	if err != nil {
		t.Fatal(err)
	}

	f.run(t, "it's $HOME\n", "run --bash --", "yes {} | head -1 >$TMPDIR/x; cat <(cat $TMPDIR/x) | "+upper).check(t, 0, "IT'S $HOME\n", "")
	f.run(t, "", "run --bash --", "(exit 3) | yes | head -1; echo next").has(t, exitFailed, "exit code 3")
	f.run(t, "a\n", "run --bash --", "echo $(({}))").has(t, exitUsage, "not a whole number")
	f.run(t, "", "run --bash --shell -- true").has(t, exitUsage, "either")
	f.run(t, "", "run --shell --", "true &> /dev/null").has(t, exitUsage, "uses &>", "--bash")

	f.run(t, "100\n", "run --shell --", "seq {} | tools/filter | wc -l").check(t, 0, "19\n", "")
	f.run(t, "", "run --shell --", "seq 9 | ./absent | wc -l").has(t, 0, "this machine lacks the program ./absent")
	f.run(t, "", "run --shell --", "cp /bin/echo $TMPDIR/say && cd $TMPDIR && ./say made").prints(t, "made\n")
	f.run(t, "", "run -- venv/bin/python fit.py").has(t, exitUsage, "virtual environment venv", "--here")
	f.run(t, "", "run --bash --", "source venv/bin/activate; python fit.py").has(t, exitUsage, "virtual environment venv")

	f.run(t, "id,n\ns1,1\n", "run -- bash -c", `id={id}; echo "${id}_R1"`).check(t, 0, "s1_R1\n", "")
	f.run(t, "id,n\ns1,1\n", "run --bash --", `echo {n} "${id}"`).has(t, exitUsage, "write {id} for the column")

	f.run(t, "a; echo more\n", "run -- timeout 60 sh -ec", "echo {}").check(t, 0, "a; echo more\n", "")
	f.run(t, "", "run --id spelt --grid seed=1 --bash --", "echo $seed").has(t, exitUsage, "write {seed} for the column")
	f.run(t, "", "run --id spelt --grid seed=1 --bash --", "echo {SEED}").prints(t, "1\n")

	f.run(t, "", "cron add --shell pipes @yearly --", "true &>log").has(t, exitUsage, "--bash")
	f.run(t, "", "cron add --bash pipes @yearly --", "seq 9 | tools/filter").has(t, 0)
	f.run(t, "", "cron show pipes").printsPart(t, "pipefail", "shared")
}

func (f commandFarm) testRemainingProcesses(t *testing.T) {
	// The writer begins only when the first process is gone.
	f.run(t, "late\n", "run --shell --", "(while kill -0 $$ 2>&-; do sleep 0.05; done; sleep 0.2; echo {}) &").check(t, 0, "late\n", "")
	f.run(t, "up\n", "run --timeout 3s --shell --", "sleep 1000 & echo {}").prints(t, "up\n")
	f.run(t, "up\n", "run --shell --", "sleep 1000 & echo {}; kill $!").check(t, 0, "up\n", "")
}

func (f commandFarm) testSilentLosses(t *testing.T) {
	needTools(t, "gzip")
	writeTree(t, f.dir, map[string]string{"project/a": "", "project/.git/HEAD": "", "project/sub/.farm/secret": "", "project/sub/.git/HEAD": "",
		"stars/a.txt": "", "stars/*.txt": ""})
	const list = "find project -type f | sort | xargs"
	sent := f.run(t, "", "run --file project --shell --", list)
	sent.prints(t, "project/a project/sub/.git/HEAD\n")
	sent.has(t, 0, "leaves out project/.git and project/sub/.farm;")
	sent = f.run(t, "", "run --file project --file project/.git=project/.git --shell --", list)
	sent.prints(t, "project/.git/HEAD project/a project/sub/.git/HEAD\n")
	sent.has(t, 0, "leaves out project/sub/.farm;")

	const caches = "mkdir ~/.cache ~/results; touch ~/.cache/a ~/.history $TMPDIR/scratch"
	f.run(t, "a\n", "run --shell --", caches+"; : {}").check(t, 0, "", "")
	for _, flags := range []string{"", "--keep-files"} {
		f.run(t, "a\na\n", "run --shell "+flags+" --", caches+" ~/results/{}").has(t, 0, `such as "$HOME/results/a"`, "--here")
	}

	f.run(t, "", "run --preview --files stars/*.txt -- cat").has(t, 0, "not others such as stars/a.txt")
	f.run(t, "", "run --preview --grid i=0-20:5 -- echo").has(t, 2, "write 0..20..5 for the range")
	f.run(t, "", `run --preview --grid i=2024-01,"1-10" -- echo`).check(t, 0, "echo 2024-01\necho 1-10\n", "farm: the job has 2 inputs\n")

	f.run(t, "", "run --grid filter=gzip,cat,gzip,gzip --out all.gz --shell --", "echo {#} | {filter}").has(t, 0)
	file, err := os.Open(filepath.Join(f.dir, "all.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	r, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || string(got) != "1\n2\n3\n4\n" {
		t.Errorf("the file has %q: %v", got, err)
	}
}
