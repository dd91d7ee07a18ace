package main

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// wantTree checks the names and contents of all files in a folder of the user.
func (f commandFarm) wantTree(t *testing.T, folder string, want map[string]string) {
	t.Helper()
	got, root := map[string]string{}, os.DirFS(filepath.Join(f.dir, folder))
	err := fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := fs.ReadFile(root, name)
		got[name] = string(b)
		return err
	})
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%s has %q, want %q; %v", folder, got, want, err)
	}
}

func (f commandFarm) testConflicts(t *testing.T) {
	want := map[string]string{"own-a": "", "own-b": "", "own-c": "", "equal": "=", "side": "a", "farm-conflicts/input-1/side": "b", "farm-conflicts/input-2/side/c": "c"}
	const script = `touch own-{}; printf = >equal; if [ {} = c ]; then mkdir side; printf c >side/c; else printf {} >side; fi; echo {}`
	f.run(t, "a\nb\nc\n", "run --id sides --out sides.txt --out-dir sides --shell --", script).has(t, exitRefused, "sides/farm-conflicts/input-1/side", "wrote 7 files")
	f.wantTree(t, "sides", want)
	wantFile(t, filepath.Join(f.dir, "sides.txt"), "a\nb\nc\n")
	f.run(t, "", "job show -o {{.state}} sides").prints(t, "succeeded\n")
	f.run(t, "", "job results --out-dir sides-later sides").has(t, exitRefused, "has 2 files")
	f.wantTree(t, "sides-later", want)
}

func (f commandFarm) testDiscarded(t *testing.T) {
	// Each attempt of the second input creates files, but only that of the job's retry has a
	// result.
	const script = `mkdir d; touch a d/b; test $FARM_TASK != waste.1 -a {n}`
	f.run(t, "", "run --id waste --keep-files=false --detach --retries 1 --backoff 1ms --max-failures -1 --grid n=1..3 --shell --", script).has(t, 0)
	f.run(t, "", "job wait waste").has(t, exitFailed, "has discarded 4 created files")
	f.run(t, "", "job retry waste").has(t, 0)
	f.run(t, "", "job wait waste").has(t, 0, "has discarded 6 created files")
	f.run(t, "", "job show waste").printsPart(t, "discarded    6 created files")
	f.run(t, "", "job show -o {{.discarded_files}} waste").prints(t, "6\n")
}

func (f commandFarm) testFailedRuns(t *testing.T) {
	const script = `printf {} >part; echo note {} >&2; [ {} = good ] && exit; seq 40000; echo singular; seq 40000 >&2; echo last words >&2; exit 1`
	want := map[string]string{"part": "good", "farm-failed/input-0/part": "bad"}
	f.run(t, "bad\ngood\n", "run --id solver --max-failures -1 --keep-failed-files --out-dir solver --shell --", script).has(t, exitFailed, "solver/farm-failed/input-0")
	f.wantTree(t, "solver", want)
	logs := f.run(t, "", "logs solver.0")
	logs.has(t, 0, "note bad\n1\n", "missing here", "40000\nlast words\n")
	if !strings.HasPrefix(logs.out, "1\n2\n") || !strings.HasSuffix(logs.out, "40000\nsingular\n") {
		t.Errorf("the log has %d bytes, and begins with %.20q", len(logs.out), logs.out)
	}
	f.run(t, "", "job results --stderr --max-failures -1 --out-dir solver-later solver").has(t, exitFailed, "note bad\n1\n", "40000\nlast words\n", "note good\n")
	f.wantTree(t, "solver-later", want)

	f.run(t, "", "task wait --out-dir half solver.0").has(t, exitFailed, "half/farm-failed")
	f.wantTree(t, "half", map[string]string{"farm-failed/task-solver.0/part": "bad"})
}

func (f commandFarm) testRetry(t *testing.T) {
	f.run(t, "", "run --id tardy --max-failures -1 --timeout 200ms --keep-failed-files --out-dir tardy --shell --", `test $FARM_TASK != tardy.0 || sleep 600; echo done`).has(t, exitFailed, "timed out")
	f.run(t, "", "job wait tardy").has(t, exitFailed)
	f.run(t, "", "job retry --timeout 1h tardy").has(t, 0)
	f.run(t, "", "job results tardy").prints(t, "done\n")
	f.run(t, "", "task show -o {{.timeout}} tardy.0/r1").prints(t, "1h0m0s\n")

	// --timeout only raises a limit, also one that an earlier retry has set.
	limitAfter := func(job, flags, message, want string, round int) {
		t.Helper()
		f.run(t, "", "job retry "+flags+" "+job).has(t, 0, message)
		f.run(t, "", "job wait "+job).has(t, exitFailed)
		task := fmt.Sprintf("%s.0/r%d", job, round)
		if got := f.run(t, "", "task show --json "+task).out; strings.Contains(got, `"timeout"`) != (want != "") || !strings.Contains(got, want) {
			t.Errorf("after job retry %s, the task is %s; want the timeout %q", flags, got, want)
		}
	}
	// Only a detached job is sure to get the end of its input although it stops, and a retry needs
	// that.
	startFailing := func(job, flags string) {
		t.Helper()
		f.run(t, "", "run --detach --max-failures 0 --id "+job+" "+flags+" -- false").has(t, 0)
		f.run(t, "", "job wait "+job).has(t, exitFailed)
	}
	startFailing("limits", "")
	limitAfter("limits", "--timeout 2s", "still have no time limit", "", 1)
	limitAfter("limits", "--attempt-timeout 2d", "--max-failures -1 runs all inputs", "48h0m0s", 2)
	startFailing("raised", "--timeout 1h")
	limitAfter("raised", "--timeout 3h", "", "3h0m0s", 1)
	limitAfter("raised", "--timeout 2h", "keep their time limit of 3h0m0s", "3h0m0s", 2)

	f.run(t, "", "run --id tidied --max-failures -1 --grid n=1,2 -- false {n}").has(t, exitFailed)
	f.run(t, "", "task remove tidied.0").has(t, 0, "a job keeps")
	f.run(t, "", "job retry tidied").has(t, 0)
	f.run(t, "", "job wait tidied").has(t, exitFailed)
}

func (f commandFarm) testInPlace(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"bed/1": "1", "bed/2": "2", "bed/3": "3"})
	const line, script = "run --id chr --max-failures -1 --files bed/* --out-dir . --shell", `test $FARM_TASK != chr.1 && printf chr$(cat {}) >{}`
	f.run(t, "", line+" --", script).has(t, exitFailed)
	f.wantTree(t, "bed", map[string]string{"1": "chr1", "2": "2", "3": "chr3"})
	f.run(t, "", "job wait chr").has(t, exitFailed)
	f.run(t, "", "job retry chr").has(t, 0)
	for range 2 {
		f.run(t, "", line+" --", script).has(t, 0, "wrote 3 files")
		f.wantTree(t, "bed", map[string]string{"1": "chr1", "2": "chr2", "3": "chr3"})
	}
	f.run(t, "", line+" --env A=b --", script).has(t, exitRefused, "environment")
	writeTree(t, f.dir, map[string]string{"bed/2": "chr9"})
	f.run(t, "", line+" --", script).has(t, exitRefused, "input 1", "farm job retry chr")
}

func (f commandFarm) testDefaultFiles(t *testing.T) {
	const line, script = "--grid n=1,2 --shell --", `printf {n} >unasked{n}; ln -s /bin/sh link; mkfifo pipe; touch $TMPDIR/scratch`
	want := map[string]string{"unasked1": "1", "unasked2": "2"}
	f.run(t, "", "run --id unasked "+line, script).has(t, 0, `"farm job results --out-dir FOLDER unasked"`, `lack "link"`)
	f.run(t, "", "job results --out-dir unasked unasked").has(t, 0)
	f.wantTree(t, "unasked", want)
	f.run(t, "", "run --id unasked --out-dir unasked-again "+line, script).has(t, 0, "keeps 2 earlier results")
	f.wantTree(t, "unasked-again", want)
	f.run(t, "", "run --id unasked --keep-files=false "+line, script).has(t, exitRefused, "choice of keeping")
	f.run(t, "", "run --reuse --out-dir unasked-reused "+line, script).has(t, 0, "reused 2 inputs")
	f.wantTree(t, "unasked-reused", want)

	f.run(t, "", "run --keep-files=false -- touch unwanted").prints(t, "")
	f.run(t, "", "run --reuse -- touch unwanted").has(t, 0, "reused 1 input")
	f.run(t, "", "run --id wanted --reuse --out-dir wanted -- touch unwanted").has(t, 0, "wrote 1 file ")
	f.run(t, "", "run --id wanted --reuse -- touch unwanted").has(t, 0, "keeps 1 earlier result")
}

func (f commandFarm) testFilesOfTheUser(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"mine/rows": "monday", "mine/copy": "product"})
	f.run(t, "", "run --shell --", "printf product >copy").has(t, 0)
	f.run(t, "", "run --id mine --out mine.txt --out-dir mine --shell --", "printf new | tee rows copy").has(t, exitRefused, "farm job results --out-dir mine --overwrite mine")
	f.wantTree(t, "mine", map[string]string{"rows": "monday", "copy": "new", "farm-conflicts/input-0/rows": "new"})
	wantFile(t, filepath.Join(f.dir, "mine.txt"), "new")
	f.run(t, "", "job results --out-dir mine --overwrite mine").prints(t, "new")
	wantFile(t, filepath.Join(f.dir, "mine/rows"), "new")

	f.run(t, "", "run --out-dir mine -- sh -c", "printf more >>rows").has(t, exitUsage, `appends to "mine/rows"`)
	for range 2 {
		f.run(t, "", "run --id appends --out-dir mine --shell --", "printf first >>log").has(t, 0)
	}
	f.run(t, "", "run --file mine/rows --out-dir mine --shell --", "printf er >>rows").has(t, 0)
	wantFile(t, filepath.Join(f.dir, "mine/rows"), "newer")
}
