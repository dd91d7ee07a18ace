package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// shell runs a script in which farm is this command. A pipe fails if any of its commands does.
func (f commandFarm) shell(t *testing.T, script string) commandResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	bin := f.dir + ".bin" // another PATH would end the reuse of --here
	if !fileExists(bin) {
		for _, name := range []string{"ssh", "sbatch", "srun"} { // no test may reach another machine
			writeScript(t, bin, name, "#!/bin/sh\nexit 1\n")
		}
		if err := os.Symlink(os.Args[0], filepath.Join(bin, "farm")); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", script)
	cmd.Dir, cmd.WaitDelay = f.dir, 10*time.Second
	cmd.Env = append(os.Environ(), farmEnv+"=1", "FARM_ADDR=", "PATH="+bin+":"+os.Getenv("PATH"))
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return commandResult{cmd.ProcessState.ExitCode(), out.String(), errs.String()}
}

// lacks checks that no text is in standard error.
func (r commandResult) lacks(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(r.err, text) {
			t.Errorf("%.1000v; want no %q", r, text)
		}
	}
}

const threeStages = `farm run --detach --reuse --files 'raw/*.csv' -- ./clean {} |
	farm run --detach --reuse --from - -- ./analyse |
	farm run --reuse --from-all - -- ./total`

func writeThreeStages(t *testing.T, dir string) {
	writeTree(t, dir, map[string]string{"raw/a.csv": "#\n1\n", "raw/b.csv": "#\n2\n", "raw/c.csv": "#\n3\n"})
	writeScript(t, dir, "clean", "#!/bin/sh\ngrep -q bad $1 && { echo half; echo spoiled >&2; exit 3; }\ngrep -v '#' $1\n")
	writeScript(t, dir, "analyse", "#!/bin/sh\necho $# $(cat)\n")
	writeScript(t, dir, "total", "#!/bin/sh\necho $(cat)\n")
}

func TestPipelineOnAFarmOfItsOwn(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	needTools(t, "bash")
	f := commandFarm{t.TempDir()}
	writeThreeStages(t, f.dir)
	r := f.shell(t, threeStages)
	r.prints(t, "0 1 0 2 0 3\n")
	r.lacks(t, "the local farm stops", "warning")

	// The workers have the environment of the pipe, and end with it.
	writeScript(t, f.dir, "env/bin/own", "#!/bin/sh\ncat\n")
	writeTree(t, f.dir, map[string]string{"env/pyvenv.cfg": ""})
	r = f.shell(t, `PATH=$PWD/env/bin:$PATH; farm run --detach -- true | farm run --detach --from - -- own`)
	r.has(t, 0, "the local farm stops")
	r.lacks(t, "warning")

	// The subshell keeps the pipe open, and the variable has no command that could take the farm
	// over.
	f.shell(t, `A=$(farm run --detach --grid n=1,2 -- echo {n}) && (farm run --detach --from $A -- cat; true) | farm run --from-all - -- cat`).prints(t, "1\n2\n")
}

// The earlier jobs would otherwise run ahead of a repeated pipe, at the next start of the farm.
func TestFailedPipeLeavesNoWorkInAFarmOfItsOwn(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	needTools(t, "bash")
	f := commandFarm{t.TempDir()}
	const slow = `farm run --detach --id first --grid n=0,x,1000 -- sleep {n} | farm run --detach --id second --from - -- cat | `
	const states = "for j in first second; do farm job wait $j; farm job show -o {{.state}} $j; done"
	f.shell(t, slow+"farm run --from - -- cat").has(t, 1, "has failed in job first (sleep '{n}')", "cancelled the earlier jobs first, second of the pipe")
	f.shell(t, states).prints(t, "cancelled\ncancelled\n")
	withNewIDs := strings.NewReplacer("first", "one", "second", "two").Replace(slow)
	f.shell(t, withNewIDs+"farm run --from - -- echo {misspelt}").has(t, exitUsage, "cancelled the earlier jobs one, two of the pipe")
	f.shell(t, "{ sleep 1; farm run --detach --id unread -- true; } | true; farm job show unread").has(t, 1, "submits no job", "there is no job unread")

	// A job in a variable is the user's to cancel.
	f.shell(t, `farm run --from $(farm run --detach --id third --grid n=1000 -- sleep {n}) -- echo {misspelt}`).has(t, exitUsage, `"farm job cancel third"`)
}

func TestStageContinuesAHeldJob(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	u := killedRun(t)
	u.want(0, "is unfinished, and waits", "run", "--here", "--", "touch", "open")
	u.want(0, "done 1\ndone 2", "run", "--here", "--from", "killed", "--", "cat")
}

// All cases share one farm. Each has a folder of its own below that of the farm.
func TestPipelines(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needSandbox(t)
	needTools(t, "bash")
	dir := t.TempDir()
	startFarm(t, dir)
	for name, test := range map[string]func(commandFarm, *testing.T){
		"Repair": commandFarm.testRepairOfPipeline, "Inputs": commandFarm.testInputsOfStages, "Functions": commandFarm.testFunctionStages,
		"Refusals": commandFarm.testRefusedStages, "Retry": commandFarm.testRetryOfPipeline, "Interrupt": commandFarm.testInterruptedPipeline,
		"Here": commandFarm.testPipelineHere, "OtherStageHere": commandFarm.testOtherStageHere, "ReturningID": commandFarm.testReturningID,
		"SparedJobs": commandFarm.testFailedPipeSparesOtherJobs, "Groups": commandFarm.testGroupsEqualShellLoops,
		"TaskRetry": commandFarm.testTaskRetryFinishesThePipeline, "Preview": commandFarm.testPreviewOfAPipe,
		"IgnoredInput": commandFarm.testIgnoredStandardInput, "Reach": commandFarm.testReuseWatchesWhatRunsReach,
		"Outputs": commandFarm.testReuseRebuildsOutputs, "Discard": commandFarm.testDiscardedFilesAreNotReused,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := commandFarm{filepath.Join(dir, name)}
			writeThreeStages(t, f.dir)
			test(f, t)
		})
	}
}

func (f commandFarm) testRepairOfPipeline(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"raw/b.csv": "bad"})
	r := f.shell(t, threeStages)
	r.has(t, 1, `"raw/b.csv", has failed in job`, "spoiled", "farm job retry")
	if r.out != "" {
		t.Errorf("a partial total: %q", r.out)
	}
	writeTree(t, f.dir, map[string]string{"raw/b.csv": "7\n"})
	r = f.shell(t, threeStages)
	r.prints(t, "0 1 0 7 0 3\n")
	r.lacks(t, "warning")
	if n := strings.Count(r.err, "reused 2 inputs, computed 1"); n != 2 {
		t.Errorf("%d stages have computed only the repaired input: %s", n, r.err)
	}
	writeTree(t, f.dir, map[string]string{"raw/b.csv": "# a comment\n7\n"})
	f.shell(t, threeStages).has(t, 0, "reused 2 inputs, computed 1", "reused 3 inputs, computed 0", "reused 1 input, computed 0")
}

func (f commandFarm) testInputsOfStages(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"sheet.csv": "sample,n\nx,1\ny,2\n", "out/sub/old": ""})
	f.shell(t, `farm run --detach --id sheet --in sheet.csv --shell -- 'echo {n} | tee {n}.made'`).prints(t, "sheet\n")
	const stage = `farm run --id copies --from sheet --tag --out-dir out --shell -- 'cp {n}.made sub/{sample}; echo {#} $(cat); echo said >&2'`
	for range 2 {
		r := f.shell(t, stage)
		r.prints(t, "x 1\t1 1\ny 2\t2 2\n")
		r.has(t, 0, "y 2\tsaid")
	}
	if got := readFileIn(t, f.dir, "out/sub/y"); got != "2\n" {
		t.Errorf("out/sub/y has %q", got)
	}
	const build = `farm run --detach --shell -- '{ echo "#!/bin/sh"; echo "echo \$1"; } >tool; chmod +x tool' | farm run --from-all - --grid k=a,b -- %s {k}`
	f.shell(t, fmt.Sprintf(build, "./tool")).prints(t, "a\nb\n")
	f.shell(t, fmt.Sprintf(build, "./misspelt")).has(t, 1, "./misspelt", "no earlier job has created it")
	const ownFile = `farm run --detach --files 'raw/*' -- true {} | farm run --from - %s -- tail -n 1 {}`
	f.shell(t, fmt.Sprintf(ownFile, "")).has(t, 1, "--attach {}")
	f.shell(t, fmt.Sprintf(ownFile, "--attach {}")).prints(t, "1\n2\n3\n")
	f.shell(t, `farm run --from sheet --preview -- plot {sample}`).prints(t, "plot x\nplot y\n")
	f.shell(t, `farm run --from-all sheet --grid k=a,b --shell -- 'echo {k} $(cat *.made -)'`).prints(t, "a 1 2 1 2\nb 1 2 1 2\n")
	f.shell(t, `echo sheet | farm run --after - --shell -- 'ls; cat; echo once'`).prints(t, "once\n")
}

const stageFunctions = `type Celsius struct{ Celsius float64 }
type Temp struct{ Temp float64 }
var total float64

func Measure(day, hour int) Celsius { return Celsius{float64(day * hour)} }
func Warmer(c Celsius) float64 { return c.Celsius + 1 }
func Other(t Temp) float64 { return t.Temp }
func Add(x float64) float64 { total += x; return total }
func Count(all []float64) int { return len(all) }
`

func (f commandFarm) testFunctionStages(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"f.go": stageFunctions})
	f.shell(t, `farm map --detach --id days --grid day=1,2 --grid hour=3 --call Measure f.go`).prints(t, "days\n")
	f.shell(t, `farm map --from days --call Other f.go`).has(t, exitUsage, "the results of job days do not fit Other", "field Temp")
	f.shell(t, `farm map --from-all days --call Warmer f.go`).has(t, exitUsage, "[]Celsius does not fit Celsius")
	f.shell(t, `farm map --from days --call Measure f.go`).has(t, exitUsage, "Celsius does not fit a function of several parameters")
	f.shell(t, `farm map --id warm --from days --call Warmer --fold sum:Add --with-inputs --out warm.csv f.go && cat warm.csv`).
		prints(t, "11\nday,hour,result,error\n1,3,4,\n2,3,7,\n")
	f.shell(t, `farm job results --with-inputs --out again.csv warm && cmp warm.csv again.csv`).prints(t, "")
	f.shell(t, `echo warm | farm map --from-all - --call Count f.go`).prints(t, "2\n")
	f.shell(t, `farm run --from warm --shell -- 'echo {day}: $(cat)'`).prints(t, "1: 4\n2: 7\n")
}

func (f commandFarm) testRefusedStages(t *testing.T) {
	f.shell(t, `farm queue pause never && farm run --detach --id waits --queue never --grid n=1 -- true &&
		farm run --detach --id stays --queue never --here -- true && farm run --id tidy --keep-files=false -- echo tidy`).has(t, 0)
	for script, text := range map[string]string{
		"farm run --detach --files 'none/*' -- cat {} | farm run --from - -- echo ran": "no ID of a job",
		"printf 'waits\ntidy\n' | farm run --from - -- echo ran":                       "only the ID of one job",
		"echo waits | farm run --after - -- echo {}":                                   "name the inputs with --in",
		`farm run --from "$UNSET" -- echo ran`:                                         "is empty",
		"farm run --from waits --grid n=1 -- echo ran":                                 `already have the column "n"`,
		"farm run --from waits --files 'raw/*' -- echo ran":                            "leave out --in",
		"farm run --from-all waits --group-by {n} -- echo ran":                         "needs --from",
		"farm run --pass-files -- echo ran":                                            "gets the files of an earlier job",
		"farm run --from waits -- echo {sample}":                                       "{sample}",
		"farm run --after waits.0 -- echo ran":                                         "name its job waits",
		"farm run --here --from waits -- echo ran":                                     "--here to both jobs",
		"farm run --from stays -- echo ran":                                            "--here to both jobs",
		"farm run --ssh lab --from waits -- echo ran":                                  `"farm worker --ssh"`,
		"farm run --slurm '-c 1' --after waits -- echo ran":                            `"farm worker --slurm"`,
	} {
		r := f.shell(t, script)
		r.has(t, exitUsage, text)
		if r.out != "" {
			t.Errorf("%s prints %q", script, r.out)
		}
	}
	f.shell(t, "farm run --from tidy -- cat && farm run --here --from tidy -- echo here && farm run --after tidy -- echo after").prints(t, "tidy\nhere\nafter\n")
}

func (f commandFarm) testRetryOfPipeline(t *testing.T) {
	// Input 2 is slow in its first task. The last stage stops at that input, and yet has all its
	// inputs.
	const pipeline = `farm run --detach --id slow --timeout 5s --grid n=1,2,3 --shell -- 'case $FARM_TASK in slow.1) exit 1;; esac; echo {n}' |
		farm run --detach --id middle --from - -- cat | farm run --id end --from - -- cat`
	f.shell(t, pipeline).has(t, 1, "has failed in job slow", `"farm job retry end"`)
	f.shell(t, "farm job wait middle; farm job wait end; farm job results --max-failures -1 middle").has(t, 1, "has failed in job slow")
	f.shell(t, "farm job remove slow").has(t, exitRefused, "middle")
	f.shell(t, "farm job retry --timeout 1h end").has(t, 0, "job slow ", "job middle ", "job end ")
	f.shell(t, "farm job wait end && farm job results end").prints(t, "1\n2\n3\n")
	f.shell(t, "farm task show slow.1/r1").printsPart(t, "1h")
	f.shell(t, pipeline).prints(t, "1\n2\n3\n")
	f.shell(t, "farm job retry slow").has(t, 0, "nothing runs again")
}

func (f commandFarm) testInterruptedPipeline(t *testing.T) {
	f.shell(t, "farm queue pause later && farm run --detach --id early --queue later --grid n=1,2 -- echo {n}").has(t, 0)
	cmd := farmProcess(t.Context(), f.dir, "run", "--id", "late", "--from", "early", "--", "cat")
	var errs bytes.Buffer
	cmd.Stderr = &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, "the stage has all inputs", func() bool { return f.run(t, "", "job show -o {{.state}} late").out == "running\n" })
	_ = cmd.Process.Signal(os.Interrupt)
	_ = cmd.Wait()
	commandResult{err: errs.String()}.has(t, 0, `"farm job retry late"`, `"farm job cancel early"`)
	f.shell(t, "farm job wait late; farm queue resume later >&2 && farm job retry late && farm job results late").prints(t, "1\n2\n")
}

// The stages write files that their lines do not name, while the next command looks through the
// folder.
func (f commandFarm) testPipelineHere(t *testing.T) {
	writeScript(t, f.dir, "first", "#!/bin/sh\ntail -n 1 $1 >$(basename $1).1\n")
	writeScript(t, f.dir, "second", "#!/bin/sh\ncat $1.1 $1.1 >$1.2\n")
	writeScript(t, f.dir, "third", "#!/bin/sh\necho $(cat *.2)\n")
	const pipeline = `farm run --here --detach --reuse --ignore-changes second --files 'raw/*' -- ./first {} |
		farm run --here --detach --reuse --from - -- ./second {/} | farm run --here --reuse --from-all - -- ./third`
	run := func(want, reused string) {
		t.Helper()
		r := f.shell(t, pipeline)
		r.prints(t, want)
		r.has(t, 0, reused)
		r.lacks(t, "warning", "farm does not", "farm takes")
	}
	run("1 1 2 2 3 3\n", "computed 3")
	writeTree(t, f.dir, map[string]string{"raw/b.csv": "7\n"})
	run("1 1 7 7 3 3\n", "reused 2 inputs, computed 1")
	writeScript(t, f.dir, "second", "#!/bin/sh\ncat $1.1 >$1.2\n")
	run("1 7 3\n", "reused 3 inputs, computed 0")
	run("1 7 3\n", "reused 1 input, computed 0")

	// The first stage has ended, so its repetition is a new job. The second one would then write
	// its files twice at once.
	const waiting = `farm run --here --detach --reuse --files 'raw/*' -- ./first {} | farm run --here --detach --queue twice --from - -- cat`
	old := strings.TrimSpace(f.shell(t, "farm queue pause twice >&2 && "+waiting).out)
	f.shell(t, waiting).has(t, exitRefused, `"farm job cancel `+old+`"`)
	f.shell(t, "farm run --here --detach --queue twice --from "+old+" -- cat").has(t, 0)
	f.shell(t, "farm job cancel "+old+" && "+waiting).has(t, 0)
}

// Two scripts for the second stage write the same files, which their lines do not name.
func (f commandFarm) testOtherStageHere(t *testing.T) {
	writeScript(t, f.dir, "up", "#!/bin/sh\necho +$(cat) >$1.out\n")
	writeScript(t, f.dir, "down", "#!/bin/sh\necho -$(cat) >$1.out\n")
	writeScript(t, f.dir, "sum", "#!/bin/sh\necho $1 $(cat *.out)\n")
	for i, c := range []struct{ script, want, reused string }{
		{"up", "+1 +2 +3", "computed 3"}, {"down", "-1 -2 -3", "reused 3 inputs"}, {"up", "+1 +2 +3", "reused 3 inputs"},
	} {
		r := f.shell(t, fmt.Sprintf(`farm run --here --detach --reuse --files 'raw/*' -- ./clean {} |
			farm run --here --detach --reuse --from - -- ./%s {/} | farm run --here --reuse --from-all - -- ./sum %d`, c.script, i))
		r.prints(t, fmt.Sprintln(i, c.want))
		r.has(t, 0, c.reused)
	}

	// A job that nobody waits for would write its files beside those of a repeated pipe.
	const waiting = `farm queue pause idle >&2; farm run --here --detach --id idle --queue idle --grid n=1 -- touch {n} | `
	f.shell(t, waiting+"farm run --from - -- cat").has(t, exitUsage, "cancelled the earlier job idle")
	f.shell(t, waiting+"farm run --here --detach --from - -- cat").has(t, 0)
	f.shell(t, "echo idle | farm run --from - -- cat").has(t, exitUsage, `"farm job cancel idle"`)
}

// A failed pipe cancels neither a job that its repetition needs, nor one for which another branch
// waits.
func (f commandFarm) testFailedPipeSparesOtherJobs(t *testing.T) {
	const stage, refused = "farm run --here --detach --queue spared ", " -- true | farm run --from - -- cat"
	f.shell(t, "farm queue pause spared && "+stage+"--id index -- true && sleep 1.1").has(t, 0)
	f.shell(t, stage+"--id search --after index"+refused).has(t, exitUsage, "cancelled the earlier job search of", `"farm job cancel index"`)

	const branch = "{ read id; " + stage + "--id left --from $id -- cat >&2; echo $id; }"
	r := f.shell(t, stage+"--id trunk -- echo | "+branch+" | "+stage+"--id right --from -"+refused)
	r.has(t, exitUsage, "cancelled the earlier job right of", `"farm job cancel trunk"`)
}

func (f commandFarm) testReturningID(t *testing.T) {
	const pipeline = `farm run --detach --id source --grid n=1 -- echo %s {n} | farm run --id sink --from - -- cat`
	f.shell(t, fmt.Sprintf(pipeline, "old")+" && farm job remove source").prints(t, "old 1\n")
	r := f.shell(t, fmt.Sprintf(pipeline, "new"))
	r.has(t, exitRefused, `"farm job remove sink"`)
	if r.out != "" {
		t.Errorf("a stale result: %q", r.out)
	}
	f.shell(t, "farm job remove sink && "+fmt.Sprintf(pipeline, "new")).prints(t, "new 1\n")
}
