package main

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

var (
	historyRounds = flag.Int("histories", 1, "number of histories of TestHistories for each command line and place")
	historyFarm   = flag.String("history-farm", "", "absolute path of a command that TestHistories uses instead of this version")
)

// historyScript is the program of all histories. Its arguments are an option, an input, and perhaps
// a file or folder for the output. With "-" it chooses the file itself. While the gate exists, it
// stops at the second input with half an output. It also reads lib/table, which no line names.
const historyScript = `#!/bin/sh
out=${3-}
if [ "$out" = - ]; then out=$2.side; elif [ -d "$out" ]; then out=$out/${2##*/}; fi
if [ -n "$out" ]; then exec >"$out"; fi
printf 'version %[1]d, option %%s: ' "$1"
if [ "${2##*/}" = b.txt ] && [ -e %[2]s/gate ]; then
	: >%[2]s/reached
	while [ -e %[2]s/gate ]; do sleep 0.02; done
fi
cat "$2"
if [ -e lib/table ]; then cat lib/table; fi
`

// historyLines are the ways to call that program. OPT stands for the option, and BIN for a folder
// in PATH.
var historyLines = []string{
	"./step OPT {}",
	"sh step OPT {} >out/{/}",
	"nice tool OPT {} out/{/}",
	"cd in && sh ../step OPT {/} >../out/{/}",
	"./step OPT {} out",
	"./step OPT {} -",
	"sh BIN/tool OPT {} | tee out/{/}",
}

// history is a folder in which a user works with farm, and its twin in which a shell loop does the
// same.
type history struct {
	t          *testing.T
	random     *rand.Rand
	name, dir  string
	line       string
	here       bool
	option     int
	edits      int
	jobs       int
	last       []string // arguments of the last job
	lastOption int
	changed    bool // a file has changed since the last job has begun
	steps      []string
}

// After each successful job of a generated history, the output and the folder equal those of a
// shell loop, or the job stops and names the changed file. A preview agrees with its job, and an
// unchanged pipeline says only that it has computed nothing.
func TestHistories(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needTools(t, "bash", "nice")
	dir := t.TempDir()
	cluster, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, localDir), Binary: *historyFarm, Nodes: 1,
		Env: []string{farmEnv + "=1"}, Args: []string{"--cpus", "4"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			t.Error(err)
		}
	})
	if !strings.Contains(commandFarm{dir}.run(t, "", "worker list -o {{.allows}}").out, "command") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine commands")
	}
	for n := range *historyRounds * 2 * len(historyLines) {
		h := &history{name: fmt.Sprint("h", n), random: rand.New(rand.NewPCG(seeds.Chosen(), uint64(n))), here: n%2 == 0}
		h.dir = filepath.Join(dir, h.name)
		h.line = "mkdir -p out; " + strings.ReplaceAll(historyLines[n/2%len(historyLines)], "BIN", h.dir+"/bin")
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			h.t = t
			h.play()
		})
	}
}

func (h *history) play() {
	writeTree(h.t, h.dir, map[string]string{"bin/.keep": "", "farm/in/a.txt": "a\n", "farm/in/b.txt": "b\n", "loop/in/a.txt": "a\n", "loop/in/b.txt": "b\n"})
	h.editScript()
	if h.here {
		h.edit("create the table", "mkdir lib; echo >lib/table")
	}
	h.run()
	changes := []func(){h.editInput, h.editScript, h.tryOption, h.deleteOutput, h.interrupt, h.kill}
	for range 4 {
		changes[h.random.IntN(len(changes))]()
		if h.random.IntN(3) == 0 {
			h.resume()
		} else {
			h.run()
		}
	}
	if !h.here {
		h.run()
		h.wantSilence(h.run())
		return
	}
	changes[h.random.IntN(len(changes))]()
	h.previewAndRun()
	h.runLaterSteps()
	h.wantSilence(h.run())
	h.wantSilence(h.runLaterSteps()...)
	h.changeHiddenFile()
	for _, input := range []string{"true", "echo d >in/d.txt"} {
		h.edit(input, input)
		if r := h.farm(h.newJob(true)...); r.code != exitRefused || r.out != "" || !strings.Contains(r.err, hiddenFile) {
			h.fail("the job does not stop: %+v", r)
		}
	}
	h.compare(h.farm(h.newJob(false)...))
	h.wantSilence(h.run())
}

func (h *history) wantSilence(results ...commandResult) {
	h.t.Helper()
	for _, r := range results {
		saysMore := h.here && strings.Count(r.err, "\n") != 1 // --out-dir has a message of its own
		if r.code != 0 || !strings.Contains(r.err, "computed 0\n") || saysMore {
			h.fail("an unchanged job has computed or said something: %s", r.err)
		}
	}
}

// runLaterSteps runs two further jobs of a pipeline. Only the first names its outputs.
func (h *history) runLaterSteps() (results []commandResult) {
	h.steps = append(h.steps, "run the later steps")
	for _, line := range []string{"cp {} {}.copy", "split {}.copy {}.part"} {
		results = append(results, h.farm("run", "--here", "--reuse", "--bash", "--", line))
		h.shell("loop", "for f in in/*.txt; do "+strings.ReplaceAll(line, "{}", "$f")+"; done")
	}
	return results
}

func (h *history) previewAndRun() {
	preview := h.farm(slices.Insert(h.newJob(true), 1, "--preview")...)
	want := fmt.Sprintf("computed %d\n", strings.Count(preview.err, "would run, because"))
	if r := h.run(); !strings.Contains(r.err, want) || !strings.Contains(preview.err, "would reuse") {
		h.fail("the preview says %s, but the job says %s", preview.err, r.err)
	}
}

// hiddenFile is an input that no line names.
const hiddenFile = "lib/table"

func (h *history) changeHiddenFile() {
	scripts := []string{"echo more >>$1", "rm $1", "echo new >new; touch -r $1 new; mv new $1"}
	script := scripts[h.random.IntN(len(scripts))]
	h.edit(script+" for "+hiddenFile, script, hiddenFile)
}

func (h *history) fail(format string, args ...any) {
	h.t.Helper()
	h.t.Fatalf("%s, with --here: %v, after %s: %s", h.line, h.here, strings.Join(h.steps, ", "), fmt.Sprintf(format, args...))
}

func (h *history) searchPath() string { return "PATH=" + h.dir + "/bin:" + os.Getenv("PATH") }

// shell runs a script in one of the two folders.
func (h *history) shell(folder, script string, args ...string) string {
	h.t.Helper()
	cmd := exec.CommandContext(h.t.Context(), "bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir, cmd.Env = filepath.Join(h.dir, folder), append(os.Environ(), h.searchPath())
	out, err := cmd.Output()
	if err != nil {
		h.fail("%s: %v", script, err)
	}
	return string(out)
}

// edit runs a script in both folders. A program that this process had written could be busy when it
// starts.
func (h *history) edit(step, script string, args ...string) {
	h.steps, h.changed = append(h.steps, step), true
	h.edits++
	h.shell("farm", script, args...)
	h.shell("loop", script, args...)
}

func (h *history) editScript() {
	h.edit("edit the script", `for f in step ../bin/tool; do printf %s "$1" >$f; chmod +x $f; done`, fmt.Sprintf(historyScript, h.edits, h.dir))
}

func (h *history) editInput() {
	name := fmt.Sprintf("in/%c.txt", 'a'+h.random.IntN(3))
	h.edit("edit "+name, fmt.Sprint("echo ", h.edits, " >", name))
}

func (h *history) deleteOutput() {
	name := fmt.Sprintf("out/%c.txt", 'a'+h.random.IntN(2))
	h.edit("delete "+name, "rm -f "+name)
}

// tryOption runs a job with the other option, and changes the option back.
func (h *history) tryOption() {
	h.option++
	h.run()
	h.option--
}

// newJob returns the arguments of another job.
func (h *history) newJob(reuse bool) []string {
	h.jobs++
	h.last = []string{"run", "--id", h.jobID(), "--bash", "--env", h.searchPath()}
	switch {
	case !h.here:
		h.last = append(h.last, "--files", "in/*.txt", "--file", "step", "--out-dir", ".")
	case strings.Contains(h.line, "./step"): // the names come from standard input
		h.last = append(h.last, "--here")
	default:
		h.last = append(h.last, "--here", "--files", "in/*.txt")
	}
	if reuse {
		h.last = append(h.last, "--reuse")
	}
	h.last, h.lastOption, h.changed = append(h.last, "--", strings.ReplaceAll(h.line, "OPT", fmt.Sprint(h.option))), h.option, false
	return h.last
}

func (h *history) jobID() string { return fmt.Sprint(h.name, "-", h.jobs) }

// start starts a command of farm. The channel gets its end.
func (h *history) start(args ...string) (*os.Process, <-chan commandResult) {
	cmd := farmProcess(h.t.Context(), filepath.Join(h.dir, "farm"), args...)
	if *historyFarm != "" {
		cmd.Path = *historyFarm
	}
	inputs, _ := filepath.Glob(cmd.Dir + "/in/*.txt") // the pattern is valid
	var out, errs bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(strings.ReplaceAll(strings.Join(inputs, "\n"), cmd.Dir+"/", "")), &out, &errs
	cmd.Env = append(cmd.Env, "XDG_CACHE_HOME="+h.dir+"/cache")
	if err := cmd.Start(); err != nil {
		h.fail("%v", err)
	}
	ended := make(chan commandResult, 1)
	go func() {
		_ = cmd.Wait() // the exit code tells
		ended <- commandResult{cmd.ProcessState.ExitCode(), out.String(), errs.String()}
	}()
	return cmd.Process, ended
}

func (h *history) farm(args ...string) commandResult {
	_, ended := h.start(args...)
	return <-ended
}

func (h *history) run() commandResult {
	h.steps = append(h.steps, fmt.Sprint("run ", h.option))
	r := h.farm(h.newJob(true)...)
	h.compare(r)
	return r
}

// resume continues the last job. After a change, farm can refuse that or name the change.
func (h *history) resume() {
	h.steps = append(h.steps, "continue")
	r := h.farm(h.last...)
	refused := r.code == exitRefused || (!h.here && strings.Contains(r.err, "has changed since"))
	namesOutput := strings.Contains(strings.ReplaceAll(r.err, "in/../", ""), `does not restore the output "out`)
	if !h.changed || (!refused && !namesOutput) {
		h.compare(r)
	}
}

// stop starts a job, and sends a signal to its client while an input runs. It reports whether the
// job has got that far.
func (h *history) stop(step string, signal os.Signal) bool {
	h.steps = append(h.steps, step)
	writeTree(h.t, h.dir, map[string]string{"gate": ""})
	client, ended := h.start(h.newJob(h.random.IntN(2) == 0)...)
	for !fileExists(h.dir + "/reached") {
		select {
		case r := <-ended: // it has reused that input
			h.openGate()
			h.compare(r)
			return false
		case <-time.After(10 * time.Millisecond):
		}
	}
	if err := client.Signal(signal); err != nil {
		h.fail("%v", err)
	}
	<-ended
	return true
}

func (h *history) openGate() { h.shell(".", "rm -f gate reached") }

func (h *history) interrupt() {
	if h.stop("interrupt", os.Interrupt) {
		h.cancel()
	}
}

// cancel ends the last job, unless its client has done that, and waits until no input runs any
// more.
func (h *history) cancel() {
	h.farm("job", "cancel", h.jobID())
	h.farm("job", "wait", h.jobID())
	h.openGate()
}

// kill kills a client. Its user then continues or cancels the job.
func (h *history) kill() {
	switch {
	case !h.stop("kill", os.Kill):
	case h.random.IntN(2) == 0:
		h.openGate()
		h.resume()
	default:
		h.cancel()
	}
}

// compare runs the last job as a loop.
func (h *history) compare(r commandResult) {
	h.t.Helper()
	body := strings.NewReplacer("OPT", fmt.Sprint(h.lastOption), "{}", "$f", "{/}", "${f##*/}").Replace(h.line)
	if want := h.shell("loop", "for f in in/*.txt; do ("+body+"); done"); r.code != 0 || r.out != want {
		h.fail("%+v; want %q", r, want)
	}
	got, want := filesBelow(h.t, h.dir+"/farm"), filesBelow(h.t, h.dir+"/loop")
	maps.DeleteFunc(got, func(name, _ string) bool { return strings.HasPrefix(name, ".farm-here/") })
	if !maps.Equal(got, want) {
		maps.DeleteFunc(got, func(name, text string) bool { return want[name] == text })
		h.fail("the folder differs in %q, or lacks files of the %d; %s", got, len(want), r.err)
	}
}
