package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// commandFarm is a farm that runs commands, and the folder of its user.
type commandFarm struct{ dir string }

// run runs a farm command. Spaces separate the words of line, and each of more is one further word.
func (f commandFarm) run(t *testing.T, stdin, line string, more ...string) commandResult {
	t.Helper()
	return runProcess(t, f.dir, stdin, append(strings.Fields(line), more...)...)
}

// has checks the exit code, and that each text is in standard error.
func (r commandResult) has(t *testing.T, code int, texts ...string) {
	t.Helper()
	for _, text := range append(texts, "") {
		if r.code != code || !strings.Contains(r.err, text) {
			t.Errorf("%.600v; want exit code %d and %q", r, code, text)
			return
		}
	}
}

// prints checks that a command has succeeded with this standard output.
func (r commandResult) prints(t *testing.T, want string) {
	t.Helper()
	if r.code != 0 || r.out != want {
		t.Errorf("exit code %d, %.300q, %.600s; want %.300q", r.code, r.out, r.err, want)
	}
}

// printsPart checks that a command has succeeded, and that each text is in standard output.
func (r commandResult) printsPart(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if r.code != 0 || !strings.Contains(r.out, text) {
			t.Errorf("%.600v; want %q", r, text)
		}
	}
}

func needTools(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil && os.Getenv("FARM_TEST_TOOLS") == "required" {
			t.Fatal(err)
		} else if err != nil {
			t.Skipf("%s is not installed", name)
		}
	}
}

const foldsOfCommands = `import "fmt"

var total int
var texts string

func Add(n int) int { total += n; return total }
func Text(s string) string { texts += fmt.Sprintf("%q", s); return texts }
func Size(b []byte) int { total += len(b); return total }
func Point(p struct{ X, Y float64 }) float64 { return p.X * p.Y }
func Pair(a, b int) int { return a - b }
`

// All cases share one farm.
func TestRun(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := commandFarm{t.TempDir()}
	startFarm(t, f.dir, "--label", "zone=west", "--cpus", "4", "--resource", "gpu=4,7")
	if !strings.Contains(f.run(t, "", "worker list -o {{.allows}}").out, "command") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine commands")
	}
	writeTree(t, f.dir, map[string]string{
		"in/a.txt": "one two\nthree\n", "in/b c.txt": "it's \"four\"\n", "in/d.e.txt": "5 6\n7 8", "folds.go": foldsOfCommands,
		"params.csv": "rate,name\n0.10,x y\n1e-3,$HOME\n", "fit.sh": `echo "$@" $OMP_NUM_THREADS`, "simulate": "#!/bin/sh\necho $(($1 * 2))\n",
	})
	if err := os.Chmod(filepath.Join(f.dir, "simulate"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]func(*testing.T){
		"Inputs": f.testInputs, "Files": f.testFiles, "Environment": f.testEnvironment, "Output": f.testOutput, "Failures": f.testFailures,
		"Folds": f.testFolds, "FollowAndCancel": f.testFollowAndCancel, "OutputLimit": f.testOutputLimit, "LikeParallel": f.testLikeParallel,
		"Tables": f.testTables, "Advice": f.testAdvice, "Limit": f.testLimit, "Timers": f.testTimers, "PrivateFolder": f.testPrivateFolder,
		"Conflicts": f.testConflicts, "Discarded": f.testDiscarded, "FailedRuns": f.testFailedRuns, "Retry": f.testRetry, "InPlace": f.testInPlace,
		"DefaultFiles": f.testDefaultFiles, "FilesOfTheUser": f.testFilesOfTheUser,
		"Shells": f.testShells, "RemainingProcesses": f.testRemainingProcesses, "SilentLosses": f.testSilentLosses,
		"Attributes": f.testAttributes, "OutFolders": f.testOutFolders, "Attach": f.testAttach,
		"Remove": f.testRemove, "WhyItWaits": f.testWhyItWaits, "ShownStages": f.testShownStages, "ReuseWithEditedTable": f.testReuseWithEditedTable,
		"Reuse": f.testReuse, "ReuseAfterEdits": f.testReuseAfterEdits, "ReuseHere": f.testReuseHere, "ReuseOfReplicates": f.testReuseOfReplicates,
		"ReuseWithChangedCommonFile": f.testReuseWithChangedCommonFile, "ReuseWithAppending": f.testReuseWithAppending, "KeptOptions": f.testKeptOptions,
		"ReuseAfterEditedModule": f.testReuseAfterEditedModule, "RepeatedCommandContinuesItsJob": f.testRepeatedCommandContinuesItsJob,
		"ReuseIsNeverStale": f.testReuseIsNeverStale, "ReuseInPipeline": f.testReuseInPipeline, "AdviceForWaitingJobs": f.testAdviceForWaitingJobs,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t) })
	}
}

func (f commandFarm) testInputs(t *testing.T) {
	f.run(t, "", "run --in params.csv --file fit.sh --cpus 4 --retries 2 -- sh fit.sh --rate {rate} {name}").check(t, 0, "--rate 0.10 x y 4\n--rate 1e-3 $HOME 4\n", "")
	f.run(t, "1.0\n\"a\", b\n", "run -- echo {#}:{}").check(t, 0, "1:1.0\n2:\"a\", b\n", "")
	f.run(t, "a,b\n1,2\n", "run -- echo {b}").prints(t, "2\n")
	once := f.run(t, "a\nb\n", "run --label zone=west -- echo once")
	once.prints(t, "once\n")
	once.has(t, 0, "runs once")
	f.run(t, "", "run -- echo {}").prints(t, "")
	f.run(t, "a\x00b\n", "run -- echo {}").has(t, exitUsage, "NUL")
	f.run(t, "", "run --id typo --in params.csv -- echo {rte}").has(t, exitUsage, `no column "rte"`)
	f.run(t, "", "job show typo").has(t, exitFailed)
	f.run(t, "a.x\nb.y\n", "run -- echo {1} {1.}").prints(t, "a.x a\nb.y b\n")
	f.run(t, "", "run -- echo {2}").has(t, exitUsage, "{{2}}")
	f.run(t, "a,b\n1,2\n", "run --id piped -- echo {c}").has(t, exitUsage, `no column "c"`)
	f.run(t, "", "job show piped").has(t, exitFailed)
	f.run(t, "", "run --preview --in params.csv -- fit {name} {rate}").prints(t, "fit 'x y' 0.10\nfit '$HOME' 1e-3\n")
	f.run(t, "", "run --detach --id later --grid n=08..10 -- echo x{n}").prints(t, "later\n")
	f.run(t, "", "job results --tag later").prints(t, "08\tx08\n09\tx09\n10\tx10\n")
}

func (f commandFarm) testFiles(t *testing.T) {
	needTools(t, "gzip")
	f.run(t, "", "run --files in/*.txt --out-dir out -- gzip -k {}").has(t, 0, "wrote 3 files")
	packed, err := os.ReadFile(filepath.Join(f.dir, "out/in/b c.txt.gz"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(r); err != nil || string(text) != "it's \"four\"\n" {
		t.Errorf("%q, %v", text, err)
	}
}

func (f commandFarm) testEnvironment(t *testing.T) {
	f.run(t, "", "run --id env --resource gpu=2 --env TZ=CET --env A=b --shell --", `echo $FARM_TASK $FARM_JOB $CUDA_VISIBLE_DEVICES $HIP_VISIBLE_DEVICES $TZ $A $MKL_NUM_THREADS "[${`+farmEnv+`-}]"; ls -A; cat`).
		prints(t, "env.0 env 4,7 4,7 CET b 1 []\n")
	r := f.run(t, "", "run --shell --", `test "${CUDA_VISIBLE_DEVICES-all}" = "" && touch left && pwd`)
	if r.code != 0 || fileExists(strings.TrimSpace(r.out)) {
		t.Errorf("the folder still exists, or the command sees GPUs: %+v", r)
	}
}

func (f commandFarm) testOutput(t *testing.T) {
	data := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	writeTree(t, f.dir, map[string]string{"bytes/1": string(data), "bytes/2": "", "bytes/3": "a\r\n\x00b"})
	f.run(t, "", "run --files bytes/* -- cat").prints(t, string(data)+"a\r\n\x00b")
	f.run(t, "a\nb\n", "run --tag --shell --", "echo 1; echo 2; echo note {} >&2").check(t, 0, "a\t1\na\t2\nb\t1\nb\t2\n", "a\tnote a\nb\tnote b\n")
}

func (f commandFarm) testTables(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"year=2024/README": ""})
	f.run(t, "", "run --id table --grid n=-1,0.50,007,12e3,a --out table.csv -- echo {n}").check(t, 0, "", "")
	wantFile(t, filepath.Join(f.dir, "table.csv"), "value\n-1\n0.50\n007\n12e3\na\n")
	f.run(t, "", "job results --with-inputs --out table.xlsx table").has(t, 0, "farm wrote 1 output as text")
	f.run(t, "", "map --preview --in table.xlsx").printsPart(t, `"result":-1,`, `"result":"0.50"`, `"result":"007"`, `"result":"12e3"`)
	f.run(t, "", "job results --with-inputs table").printsPart(t, `"result":"-1\n"`)
	f.run(t, "", "run --grid n=9,10 --with-inputs --out year=2024/a.parquet -- echo {n}").has(t, 0, `"result" holds numbers`)
	f.run(t, "", "run --grid n=11 --with-inputs --out year=2024/b.parquet -- echo {n}").has(t, 0)
	years := f.run(t, "", "map --preview --in year=2024/*.parquet")
	years.printsPart(t, `"result":9,`, `"result":11,`, `"year":2024`)
	if n := strings.Count(years.err, `the further column "year"`); n != 1 {
		t.Errorf("%d notes about the folder: %s", n, years.err)
	}
	f.run(t, "", "run --out lines.parquet -- printf", `a\n\n`).has(t, 0)
	f.run(t, "", "map --preview --in lines.parquet").prints(t, `"a\n"`+"\n")
}

// A repeated ID names each option that it ignores, and no other.
func (f commandFarm) testKeptOptions(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"kept/f.go": "func F(n int) int { return n }"})
	const options = " --priority 2 --retries 2 --backoff 2s --queue kept --key a --label kept=a --keep 48h --cpus 1 --memory 1GiB --duration 1m --fail-after-losses 2"
	changes := []string{"--priority 1", "--priority 3", "--retries 1", "--backoff 3s", "--backoff-max 9m", "--queue other", "--key b", "--label other=b",
		"--keep 49h", "--cpus 2", "--memory 2GiB", "--duration 2m", "--fail-after-losses 3", "--timeout 5m"}
	all := strings.Join(changes[1:], " ")
	for id, c := range map[string]struct{ verb, work string }{
		"kept-task": {"submit --delay 1h", "-c 1"}, "kept-map": {"map --grid n=1 --call F", "kept/f.go"}, "kept-run": {"run --grid n=1", "-- echo {n}"},
	} {
		repeat := func(flags string) commandResult {
			return f.run(t, "", c.verb+" --detach --id "+id+options+" "+flags+" "+c.work)
		}
		for range 2 {
			if r := repeat(""); r.code != 0 || strings.Contains(r.err, "exists already") {
				t.Errorf("%s with the same options: %+v", id, r)
			}
		}
		lower := repeat(changes[0])
		lower.prints(t, id+"\n")
		lower.has(t, 0, "earlier --priority; a change needs a new --id")
		changed := repeat(all)
		for _, change := range changes {
			changed.has(t, 0, strings.Fields(change)[0])
		}
	}
	f.run(t, "", "submit --detach --id kept-task"+options+" --delay 2h --deadline 3h --unique u --after kept-run.0 -c 1").
		has(t, 0, "earlier --delay, --unique, --after and --deadline;")
	f.run(t, "", "task cancel kept-task").has(t, 0)
	f.run(t, "", "job cancel kept-map").has(t, 0)
	f.run(t, "", "job cancel kept-run").has(t, 0)
}

func (f commandFarm) testAdvice(t *testing.T) {
	f.run(t, "", "run --detach --label zone=east -- true").has(t, 0, "--allow commands --label zone=east")
	f.run(t, "", "run --id slow --timeout 50ms -- sleep 600").has(t, exitFailed, "timed out")
	f.run(t, "", "run --id slow --timeout 40ms -- sleep 600").has(t, exitFailed, "keep their earlier --timeout;", "new --id")
	f.run(t, "", "run --id slow -- true").has(t, exitRefused, "farm: job slow: ")
	f.run(t, "", "logs slow").has(t, 0, "farm has no output of job slow")
	f.run(t, "", "logs --attempt 1 slow").has(t, exitFailed, "farm task list --job slow")
	f.run(t, "", "job results slow").has(t, exitFailed, "the output of all successful inputs")
	for _, line := range []string{"run --files in/a.txt in/d.e.txt -- wc -c {}", "run --in in/a.txt in/d.e.txt echo", "map --files in/a.txt in/d.e.txt --call F ."} {
		f.run(t, "", line).has(t, exitUsage, "put quotes around the pattern")
	}
	f.run(t, "", "run --preview --files in/a.txt ./simulate").prints(t, "./simulate in/a.txt\n")
	r := f.run(t, "in/a.txt\nin/d.e.txt\n", "run --max-failures -1 -- cat {}")
	r.has(t, exitFailed)
	if strings.Count(r.err, "private folder") != 1 {
		t.Errorf("%+v", r)
	}
	f.run(t, "", "token create --allow commands").has(t, 0, "the role run and allows commands")
	if help := strings.Join(strings.Fields(f.run(t, "", "help run").out), " "); strings.Contains(help, "default: 10m") || strings.Contains(help, "cell reads") || strings.Contains(help, "of a cell") {
		t.Errorf("the help is about cells: %s", help)
	}
}

func (f commandFarm) testOutputLimit(t *testing.T) {
	f.run(t, "", "run -- head -c 67108865 /dev/zero").has(t, exitRefused, "limit of 64MiB", "--out-dir")
}

func (f commandFarm) testFailures(t *testing.T) {
	r := f.run(t, "1\n2\n3\n", "run --max-failures -1 --shell --", "echo {}; test {} != 2 || { seq 50000 >&2; exit 3; }")
	r.has(t, exitFailed, `input 1 (the 2nd), "2", failed`, "exit code 3 on worker n", "\n    50000\n")
	if r.out != "1\n3\n" {
		t.Errorf("%q", r.out)
	}
	f.run(t, "", "run --id stopped --detach --label nowhere=1 --grid n=1..3 -- echo {n}").has(t, 0)
	f.run(t, "", "job cancel stopped").has(t, 0)
	if r := f.run(t, "", "job show stopped"); !strings.Contains(r.out, "cancelled    3\n") || strings.Contains(r.out, "failed") {
		t.Errorf("%+v", r)
	}
	f.run(t, "", "run --shell --", "kill -SEGV $$").has(t, exitFailed, "signal SIGSEGV")
	f.run(t, "", "run -- no-such-program").has(t, exitFailed, `cannot start "no-such-program" on worker n`)
	f.run(t, "", "run --timeout 200ms --shell --", `trap "exit 0" TERM; sleep 600 & wait`).has(t, exitFailed, "timed out after 200ms")
	f.run(t, "", "run --retries 1 --shell --", "echo attempt $FARM_ATTEMPT; test $FARM_ATTEMPT = 2").prints(t, "attempt 2\n")
}

func (f commandFarm) testFolds(t *testing.T) {
	f.run(t, "", "run --grid seed=1..20 --fold stats:Add -- ./simulate {seed}").has(t, exitUsage, "has no function Add")
	f.run(t, "", "submit --ns stats folds.go").has(t, 0)
	f.run(t, "", "run --grid seed=1..20 --fold stats:Add -- ./simulate {seed}").prints(t, "420\n")
	const fold = "run --fold-source folds.go --fold fresh:"
	f.run(t, "a\n\\377\n", fold+"Text -- printf {}").prints(t, `"\"a\"\"\\xff\""`+"\n")
	f.run(t, "", fold+"Size -- head -c 1000000 /dev/zero").prints(t, "1000000\n")
	f.run(t, "", fold+"Point -- echo", `{"X": 1.5, "Y": 2}`).prints(t, "3\n")
	f.run(t, "", fold+"Pair -- echo [5,3]").prints(t, "2\n")
	f.run(t, "", fold+"Add -- echo five").has(t, exitFailed, `the command printed "five\n"`)

	f.run(t, "", "run --id first -- echo 21").prints(t, "21\n")
	f.run(t, "", "submit --after first.0 -c", `import "farm"; var n int; var b []byte; farm.Result("first.0", &n); farm.Result("first.0", &b); 2*n + len(b)`).prints(t, "45\n")
}

func (f commandFarm) testFollowAndCancel(t *testing.T) {
	f.run(t, "", "run --detach --id long --shell --", `trap "echo bye; exit" TERM; while :; do echo running; sleep 0.1; done`).has(t, 0)
	logs := farmProcess(t.Context(), f.dir, "logs", "-f", "long.0")
	pipe, err := logs.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := logs.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = logs.Wait() }() // the task does not succeed
	out := bufio.NewReader(pipe)
	if line, err := out.ReadString('\n'); line != "running\n" {
		t.Errorf("%q, %v", line, err)
	}
	f.run(t, "", "job cancel long").has(t, 0)
	_, _ = io.Copy(io.Discard, out)
	await(t, "the answer of the command to SIGTERM", func() bool { return strings.Contains(f.run(t, "", "logs long.0").out, "bye") })
}

func (f commandFarm) testAdviceForWaitingJobs(t *testing.T) {
	f.run(t, "", "run --id unlicensed --detach --resource licence=2 -- true").has(t, 0, `"--resource licence=2"`)
	f.run(t, "", "job retry --cpus 1 unlicensed").has(t, 0, "nothing runs again", "farm job cancel unlicensed")
	f.run(t, "", "job cancel unlicensed").has(t, 0)
}

// A run in a private folder says when that folder is the cause of a surprise.
func (f commandFarm) testPrivateFolder(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"kept/1": "", "kept/2": "", "thumbs/old": ""})
	r := f.run(t, "", "run --files kept/* -- rm {}")
	r.has(t, 0, `removed only its private copy of "kept/1"`, "--here")
	if strings.Count(r.err, "private copy") != 1 || !fileExists(f.dir+"/kept/1") {
		t.Errorf("%+v", r)
	}
	f.run(t, "", "run --files kept/1 --out-dir moved -- mv {} other").has(t, 0, "wrote 1 file")
	f.run(t, "", "run --shell --", "sh fit.sh 2>&-").has(t, exitFailed, `"fit.sh" exists here`, "--here", "--file fit.sh sends")
	f.run(t, "", "run --files kept/1 -- cp {} thumbs/{/}").has(t, exitFailed, `"thumbs" exists here`, "--here")
	writeTree(t, f.dir, map[string]string{"read.sh": "cat kept/2"})
	f.run(t, "", "run --file read.sh -- sh read.sh").has(t, exitFailed, "--here", "--file kept/2=kept/2")
	writeTree(t, f.dir, map[string]string{"reads.bam": "", "reads.bam.bai": ""})
	f.run(t, "", "run --files reads.bam --shell --", "echo no index for {} >&2; false").has(t, exitFailed, `"reads.bam.bai" exists here`)
	if r := f.run(t, "", "run --files kept/1 -- grep word {}"); strings.Contains(r.err, "--here") {
		t.Errorf("%+v", r)
	}
	f.run(t, "", "run --here --files kept/* -- rm {}").has(t, 0)
	if fileExists(f.dir + "/kept/1") {
		t.Error("the file remains")
	}
}
