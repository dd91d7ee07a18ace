package main

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// reuseScript prints and writes all that it can see of its files.
const reuseScript = `#!/bin/sh
grep -q fail "$1" && exit 3
echo "$@" "$COLOUR" $(cat "$1" "$1.idx" reuse/table)
{ cat "$1"; echo "$2"; } >"$1.out"
`

// filesBelow returns the contents of the files in a folder.
func filesBelow(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name] = readFileIn(t, dir, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// writeAged is like writeTree, but gives the files a time that is the given number of hours ago.
func writeAged(t *testing.T, dir string, hours int, files map[string]string) {
	t.Helper()
	writeTree(t, dir, files)
	for name := range files {
		if err := os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().Add(-time.Duration(hours)*time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
}

func writeScript(t *testing.T, dir, name, text string) {
	t.Helper()
	writeTree(t, dir, map[string]string{name: text})
	if err := os.Chmod(filepath.Join(dir, name), 0o700); err != nil {
		t.Fatal(err)
	}
}

// After each random edit, a job with --reuse has the outcome of a fresh one, and computes exactly
// the unknown inputs.
func (f commandFarm) testReuseAfterEdits(t *testing.T) {
	rnd := rand.New(rand.NewPCG(42, 3))
	data, index, known := map[string]string{"a": "0", "b": "fail", "c": "0"}, map[string]string{}, map[string]bool{}
	var shared [4]int // the versions of the script, the shared file, the argument and the variable
	for round := range 14 {
		name := string(rune('a' + rnd.IntN(6)))
		switch edit := rnd.IntN(8); {
		case round < 2:
		case edit < 3:
			data[name] = fmt.Sprint(rnd.IntN(2))
		case edit < 4:
			index[name] = fmt.Sprint(rnd.IntN(2))
		case edit < 5 && name != "c":
			delete(data, name)
		default:
			shared[rnd.IntN(len(shared))] ^= 1
		}
		if err := os.RemoveAll(filepath.Join(f.dir, "reuse")); err != nil {
			t.Fatal(err)
		}
		writeAged(t, f.dir, 9, map[string]string{"reuse/table": fmt.Sprint(shared[1])})
		writeScript(t, f.dir, "reuse/script", fmt.Sprint(reuseScript, "echo ", shared[0]))
		var reused, computed int
		for name, text := range data {
			writeAged(t, f.dir, 2, map[string]string{"reuse/" + name + ".in": text})
			writeAged(t, f.dir, 1, map[string]string{"reuse/" + name + ".in.idx": index[name]})
			switch key := fmt.Sprint(name, " ", text, " ", index[name], shared); {
			case text == "fail":
			case known[key]:
				reused++
			default:
				known[key] = true
				computed++
			}
		}
		line := fmt.Sprintf("--max-failures -1 --files reuse/*.in --attach {}.idx --file reuse/table=reuse/table --env COLOUR=%d -- reuse/script {} %d", shared[3], shared[2])
		got, want := f.run(t, "", "run --reuse --out-dir reuse/got "+line), f.run(t, "", "run --out-dir reuse/want "+line)
		got.has(t, want.code, fmt.Sprintf("reused %d input", reused), fmt.Sprintf(", computed %d", computed))
		if got.out != want.out || !maps.Equal(filesBelow(t, f.dir+"/reuse/got"), filesBelow(t, f.dir+"/reuse/want")) {
			t.Fatalf("round %d with %v: %+v; want %+v", round, slices.Sorted(maps.Keys(data)), got, want)
		}
	}
}

// One input writes a file that all inputs name. The other input reads it, and has got its earlier
// result by then.
func (f commandFarm) testReuseWithChangedCommonFile(t *testing.T) {
	f.dir = filepath.Join(f.dir, "changed-common") // the files of other tests would count as outputs
	const warning = `all inputs name "common/db"`
	writeTree(t, f.dir, map[string]string{"common/build": "echo 1 >$1", "common/report": "cat $1", "common/db": ""})
	run := func(id string, warns bool) {
		t.Helper()
		// Without the pause, the first input could change the file before the command has looked at
		// the second, which would then run again.
		f.run(t, "", "queue pause changed-common").has(t, 0)
		f.run(t, "common/build\ncommon/report\n", "run --here --reuse --detach --queue changed-common -j 1 --id "+id+" -- sh {} common/db").has(t, 0)
		f.run(t, "", "queue resume changed-common").has(t, 0)
		for _, verb := range []string{"wait", "results"} {
			if r := f.run(t, "", "job "+verb, id); r.code != 0 || strings.Contains(r.err, warning) != warns {
				t.Errorf("job %s %s: %+v; a warning is wanted: %t", verb, id, r, warns)
			}
		}
	}
	run("common-first", false)
	writeTree(t, f.dir, map[string]string{"common/report": "cat $1 $1"})
	run("common-report", false)
	writeTree(t, f.dir, map[string]string{"common/build": "echo 22 >$1"})
	run("common-build", true)
}

func (f commandFarm) testReuse(t *testing.T) {
	// Each run prints its own ID, which shows where a result comes from.
	const script = `echo $FARM_TASK; echo made >{n}.made; echo said >&2`
	run := func(flags string) commandResult { return f.run(t, "", "run "+flags+" --shell --", script) }
	run("--id plain --keep-files=false --grid n=1,2").prints(t, "plain.0\nplain.1\n")
	moved := run("--id moved --reuse --memory 1GiB --grid n=3,2,1")
	moved.prints(t, "moved.0\nplain.1\nplain.0\n")
	moved.has(t, 0, "said\nsaid\n", "discarded", "reused 2 inputs, computed 1\n")
	f.run(t, "", "job show moved").printsPart(t, "2 inputs, computed 1\n")
	f.run(t, "", "task show moved.1").printsPart(t, "plain.1")
	run("--id kept --reuse --keep-files --grid n=1").prints(t, "kept.0\n")
	run("--id away --reuse --keep-files --detach --grid n=1").has(t, 0, "reused 1 input, computed 0")
	f.run(t, "", "job remove kept").has(t, 0)
	f.run(t, "", "job results --out-dir away away").prints(t, "kept.0\n")
	wantFile(t, filepath.Join(f.dir, "away/1.made"), "made\n")
	run("--id away --reuse --keep-files --grid n=1").prints(t, "kept.0\n")

	const chain = " -- dirname {from} {to}"
	step := func(from, to string) string {
		return fmt.Sprintf(`{"from":%q,"to":%q}`+"\n", filepath.Join(f.dir, from), filepath.Join(f.dir, to))
	}
	f.run(t, step("b.txt", "c.txt"), "run"+chain).has(t, 0)
	f.run(t, step("a.txt", "b.txt")+step("b.txt", "c.txt"), "run --reuse --detach"+chain).has(t, 0, "a detached job does not notice")

	writeAged(t, f.dir, 1, map[string]string{"nest/a.txt": "a"})
	if read := f.run(t, "", "run --files nest/*.txt --out-dir nest --shell --", "cat {} >copy"); read.code != 0 || strings.Contains(read.err, "nest/nest") {
		t.Errorf("a command that only reads from --out-dir: %+v", read)
	}
	f.run(t, "", "run --files nest/*.txt --out-dir nest --shell --", "cat {} >{}.copy").has(t, 0, "have arrived in nest/nest/")

	f.run(t, "", "run --grid n=5,6 -- echo {n}0{#}").prints(t, "501\n602\n")
	f.run(t, "", "run --reuse --grid n=6,5 -- echo {n}0{#}").prints(t, "601\n502\n")
	folded := f.run(t, "", "run --reuse --grid n=5..7 --fold reused:Add --fold-source folds.go -- echo {n}0{#}")
	folded.prints(t, "1806\n")
	folded.has(t, 0, "reused 2 inputs, computed 1")

	token := strings.TrimSpace(f.run(t, "", "token create --role run --allow commands stranger").out)
	stranger := farmProcess(t.Context(), f.dir, "run", "--id", "strange", "--reuse", "--grid", "n=1", "--shell", "--", script)
	stranger.Env = append(stranger.Env, "FARM_TOKEN="+token)
	if out, err := stranger.Output(); err != nil || string(out) != "strange.0\n" {
		t.Errorf("another token gets %q, %v", out, err)
	}
	if owner := f.run(t, "", "job show --json strange").out; !strings.Contains(owner, "stranger") {
		t.Errorf("the job of the other token: %s", owner)
	}
}

// Each replicate has a run of its own, although all have the same command line.
func (f commandFarm) testReuseOfReplicates(t *testing.T) {
	f.dir = filepath.Join(f.dir, "replicates") // the files of other tests would count as changes
	writeTree(t, f.dir, map[string]string{".keep": ""})
	run := func(flags string) commandResult {
		return f.run(t, "", "run --reuse -j 1 "+flags+" --shell --", ": {size}; echo $FARM_TASK")
	}
	run("--id rep --grid size=10 --grid replicate=1..3").prints(t, "rep.0\nrep.1\nrep.2\n")
	run("--id rep-more --grid size=10 --grid replicate=2..5").prints(t, "rep.1\nrep.2\nrep-more.2\nrep-more.3\n")
	run("--id rep-equal --grid size=10 --grid replicate=1,1,1").prints(t, "rep.0\nrep-equal.1\nrep-equal.2\n")
	run("--id rep-again --grid size=10 --grid replicate=1,1,1,1").prints(t, "rep.0\nrep-equal.1\nrep-equal.2\nrep-again.3\n")
	for _, id := range []string{"rep-here", "rep-here-again"} {
		run("--here --id "+id+" --grid size=10 --grid replicate=1,2,2").prints(t, "rep-here.0\nrep-here.1\nrep-here.2\n")
	}
}

func (f commandFarm) testReuseHere(t *testing.T) {
	f.dir = filepath.Join(f.dir, "reuse-here") // the files of other tests would count as outputs
	writeTree(t, f.dir, map[string]string{"local/a.in": "a", "local/b.in": "b", "local/a.in.idx": "", "local/b.in.idx": ""})
	script := "#!/bin/sh\ncat $1 $1.idx | tee $1.out\n"
	writeScript(t, f.dir, "local/script", script)
	check := func(out, counts string) {
		t.Helper()
		r := f.run(t, "", "run --here --reuse --files local/*.in --attach {}.idx -- local/script")
		r.prints(t, out)
		r.has(t, 0, counts)
	}
	check("ab", "reused 0 inputs, computed 2")
	check("ab", "reused 2 inputs, computed 0\n")
	for _, index := range []string{"!", ""} { // the second edit undoes the first, whose output it must replace
		writeTree(t, f.dir, map[string]string{"local/b.in.idx": index})
		check("ab"+index, "reused 1 input, computed 1")
		wantFile(t, filepath.Join(f.dir, "local/b.in.out"), "b"+index)
	}
	writeScript(t, f.dir, "local/script", script+"echo\n")
	check("a\nb\n", "reused 0 inputs, computed 2")
	f.run(t, "", "run --reuse --shell --", "cat $(echo /dev/null)").has(t, 0, `farm cannot follow "$(echo /dev/null)"`)
	f.run(t, "", "run --here --reuse --file local/none -- echo").has(t, exitUsage, "local/none")
	f.run(t, "", "run --here --speculate --grid n=1 -- echo").has(t, exitUsage, "use either --here or --speculate")
	f.run(t, "", "run --here --files local/*.in --attach {}.none -- echo").has(t, exitUsage, "there is no file")
}

// An unchanged pipeline computes nothing the second time, and an edit runs only its own input
// again.
func (f commandFarm) testReuseInPipeline(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"pipe/in/a": "a", "pipe/in/b": "b", "pipe/lib/module": "", "pipe/three/.keep": ""})
	user := commandFarm{filepath.Join(f.dir, "pipe")}
	pipeline := func(computed int) {
		t.Helper()
		counts := fmt.Sprint("computed ", computed, "\n")
		user.run(t, "", "run --reuse --files in/* --out-dir one --shell --", "cp {} {/}.data; cp {} {/}.index").has(t, 0, counts)
		user.run(t, "", "run --reuse --here --files one/*.data --attach {.}.index --file lib --shell --",
			"mkdir -p two; cat {} {.}.index >two/{/.}").has(t, 0, counts)
		writeTree(t, user.dir, map[string]string{"lib/__pycache__/module.pyc": counts})
		user.run(t, "", "run --reuse --files two/* --out-dir three --shell --", "cat {} {} >{/}").has(t, 0, counts)
	}
	pipeline(2)
	pipeline(0)
	writeTree(t, f.dir, map[string]string{"pipe/in/b": "c"})
	pipeline(1)
	wantFile(t, f.dir+"/pipe/three/b", "cccc")
}

// Each input adds its rows to a common file once, until the user removes that file.
func (f commandFarm) testReuseWithAppending(t *testing.T) {
	for i, line := range []string{"echo {day} >>all", "echo {day} | tee -a all", "touch all; rows=$(cat all); printf '%s\\n' $rows {day} >all"} {
		user := commandFarm{filepath.Join(f.dir, fmt.Sprint("appending", i))}
		writeTree(t, user.dir, map[string]string{".keep": ""})
		run := func(days, want string) {
			t.Helper()
			user.run(t, "", "run --here --reuse -j 1 --grid day="+days+" --shell --", line).has(t, 0)
			wantFile(t, user.dir+"/all", want)
		}
		run("1,2", "1\n2\n")
		run("1..3", "1\n2\n3\n")
		run("1..4", "1\n2\n3\n4\n")
		if err := os.Remove(user.dir + "/all"); err != nil {
			t.Fatal(err)
		}
		run("1", "1\n")
		run("1,2", "1\n2\n")
	}
}

// A job warns exactly if it has repeated a row.
func (f commandFarm) testReuseWithEditedTable(t *testing.T) {
	user := commandFarm{filepath.Join(f.dir, "edited")}
	for _, c := range []struct{ table, flags, line, want string }{
		{table: "h\n", flags: "day=1,2", line: ">>all", want: "h\n1\n2\n"},
		{table: "day\n1\n2\n", flags: "day=1..3", line: ">>all", want: "day\n1\n2\n3\n"},
		{table: "1\n2\n", flags: "day=1,2", line: ">>all", want: "1\n2\n1\n2\n"},
		{flags: "day=1 --env A=b", line: ">>all", want: "1\n2\n1\n2\n1\n"},
		{table: "h\n1\n", flags: "day=1,2", line: "| tee -a all", want: "h\n1\n1\n2\n"},
	} {
		if c.table != "" {
			time.Sleep(20 * time.Millisecond) // the clock of a file system is coarse
			writeTree(t, user.dir, map[string]string{"all": c.table})
		}
		r := user.run(t, "", "run --here --reuse -j 1 --grid "+c.flags+" --shell --", "echo {day} "+c.line)
		wantFile(t, user.dir+"/all", c.want)
		if repeats := strings.Count(c.want, "1") > 1; r.code != 0 || strings.Contains(r.err, "twice") != repeats {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

func (f commandFarm) testReuseIsNeverStale(t *testing.T) {
	f.dir = filepath.Join(f.dir, "never-stale") // the files of other tests would count as outputs
	const run = "run --here --reuse --files stale/in "
	write := func(name, text string) { writeTree(t, f.dir, map[string]string{"stale/" + name: text}) }

	// The retry has seen another content than its submission.
	write("in", "bad")
	f.run(t, "", run+"--id mended --max-failures -1 -- grep good {}").has(t, exitFailed)
	write("in", "good")
	f.run(t, "", "job retry mended").has(t, 0)
	f.run(t, "", "job wait mended").has(t, 0)
	write("in", "bad")
	f.run(t, "", run+"-- grep good {}").has(t, exitFailed)

	// A retry must not put the results of an edited module beside older ones.
	write("lib.sh", "K=1")
	write("fit.sh", ". stale/lib.sh; test $1 -le $K && echo $K")
	f.run(t, "", "run --here --id mixed --max-failures -1 --grid n=1,2 -- sh stale/fit.sh {n}").has(t, exitFailed)
	write("lib.sh", "K=22")
	f.run(t, "", "job retry mixed").has(t, exitRefused, "--ignore-changes stale/lib.sh")
	f.run(t, "", "job retry --ignore-changes stale/lib.sh mixed").has(t, 0)
	f.run(t, "", "job results mixed").prints(t, "1\n22\n")

	for _, version := range []string{"1", "2", "1"} {
		write("undeclared.sh", "printf "+version)
		f.run(t, "", run+"-- sh stale/undeclared.sh {}").prints(t, version)
		f.run(t, "", run+"--env V="+version+" --shell --", "printf $V >{}.out").has(t, 0)
		wantFile(t, f.dir+"/stale/in.out", version)
	}

	// A later job with another option replaces an output that the line does not name.
	write("gain.sh", "printf $1 >$2.gain")
	f.run(t, "", run+"--id gain -- sh stale/gain.sh 3 {}").has(t, 0)
	f.run(t, "", run+"-- sh stale/gain.sh 6 {}").has(t, 0)
	f.run(t, "", run+"--id gain -- sh stale/gain.sh 3 {}").has(t, 0, "inputs of job gain again in a later job")
	f.run(t, "", run+"-- sh stale/gain.sh 3 {}").has(t, 0, "computed 1")
	wantFile(t, f.dir+"/stale/in.gain", "3")
	write("gain.sh", "true")
	f.run(t, "", run+"--id gain -- sh stale/gain.sh 3 {}").has(t, exitRefused, `"stale/gain.sh" has changed`)

	// An input changes a file of a later one, perhaps after farm has compared it.
	const chain = "run --here -j 1 --shell "
	const step = "cp stale/step{from} stale/step{to}"
	const steps = `{"from":0,"to":1}` + "\n" + `{"from":1,"to":2}` + "\n"
	write("step0", "first")
	f.run(t, steps, chain+"--", step).has(t, 0)
	write("step0", "second")
	if r := f.run(t, steps, chain+"--reuse --", step); readFileIn(t, f.dir, "stale/step2") != "second" {
		r.has(t, 0, `several inputs name "stale/step1"`)
	}

	// The job of a dead client ends after a later one, and replaces its output.
	const script = "until test -e stale/$V; do sleep 0.05; done; printf $V >{}.last"
	f.run(t, "", run+"--id orphan --detach --env V=old --shell --", script).has(t, 0)
	write("new", "")
	f.run(t, "", run+"--env V=new --shell --", script).has(t, 0)
	write("old", "")
	f.run(t, "", "job wait orphan").has(t, 0)
	f.run(t, "", run+"--env V=new --shell --", script).has(t, 0)
	wantFile(t, f.dir+"/stale/in.last", "new")

	// A newer result without files hides an older one with files.
	const which = " --grid n=1 --shell -- echo $FARM_TASK stale{n}; touch made"
	f.run(t, "", "run --id older --keep-files"+which).has(t, 0)
	f.run(t, "", "run --id newer --keep-files=false"+which).has(t, 0)
	f.run(t, "", "run --id newest --reuse --keep-files"+which).prints(t, "newest.0 stale1\n")
}
