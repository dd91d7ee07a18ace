package main

import (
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
	f.run(t, "", "run --bash --", "(exit 3) | yes | head -1; echo next").has(t, 1, "exit code 3")
	f.run(t, "a\n", "run --bash --", "echo $(({}))").has(t, exitUsage, "not a whole number")
	f.run(t, "", "run --bash --shell -- true").has(t, exitUsage, "either")
	f.run(t, "", "run --shell --", "true &> /dev/null").has(t, 0, "uses &>", "--bash")

	f.run(t, "100\n", "run --shell --", "seq {} | tools/filter | wc -l").check(t, 0, "19\n", "")
	f.run(t, "", "run --shell --", "seq 9 | ./absent | wc -l").has(t, 0, "this machine lacks the program ./absent")
	f.run(t, "", "run --shell --", "cp /bin/echo $TMPDIR/say && cd $TMPDIR && ./say made").prints(t, "made\n")
	f.run(t, "", "run -- venv/bin/python fit.py").has(t, exitUsage, "virtual environment venv", "--here")
	f.run(t, "", "run --bash --", "source venv/bin/activate; python fit.py").has(t, exitUsage, "virtual environment venv")

	f.run(t, "id,n\ns1,1\n", "run -- bash -c", `id={id}; echo "${id}_R1"`).check(t, 0, "s1_R1\n", "")
	f.run(t, "id,n\ns1,1\n", "run --bash --", `echo {n} "${id}"`).has(t, 0, "write {id} for the column")

	f.run(t, "", "cron add --bash pipes @yearly --", "seq 9 | tools/filter").has(t, 0)
	f.run(t, "", "cron show pipes").printsPart(t, "pipefail", "shared")
}
