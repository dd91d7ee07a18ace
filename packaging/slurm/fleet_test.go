package slurm

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// userID is the account of the ordinary user, which exists only in the namespaces of the test.
const userID = 23456

// user runs commands without privileges, in a project folder. The variable JOB has a name for the
// allocations of the test.
type user struct {
	cluster
	name, folder string
}

func newUser(c cluster, name string) user {
	u := user{c, name, c.dir + "/home/" + name}
	u.must(os.Mkdir(u.folder, 0o755))
	u.must(os.Chown(u.folder, userID, userID))
	return u
}

// process is a line of the shell that runs in the background.
type process struct {
	*exec.Cmd
	out, errs string // files
}

func (u user) start(line string) *process {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.Context(), 23*time.Minute) // one farm serves all job scripts
	dir := u.TempDir()
	p := &process{exec.CommandContext(ctx, "sh", "-c", line), dir + "/out", dir + "/errs"}
	out, err := os.Create(p.out)
	u.must(err)
	defer out.Close()
	errs, err := os.Create(p.errs)
	u.must(err)
	defer errs.Close()
	p.Dir, p.Stdout, p.Stderr = u.folder, out, errs
	p.Env = []string{"PATH=" + u.dir + ":/usr/bin:/bin", "HOME=" + u.dir + "/home", "SLURM_CONF=" + u.dir + "/slurm.conf", "JOB=" + u.name}
	p.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: userID, Gid: userID}}
	u.must(p.Start())
	u.Cleanup(func() {
		cancel()
		if text := read(p.errs); text != "" {
			u.Logf("%s\n%s", line, text)
		}
	})
	return p
}

// read returns the content of a file, or "" while it does not exist.
func read(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

// output waits for the success of a process.
func (u user) output(p *process) string {
	u.Helper()
	u.must(p.Wait())
	return read(p.out)
}

func (u user) sh(line string) string {
	u.Helper()
	return u.output(u.start(line))
}

// fails checks that a line fails with a message, and leaves no allocation.
func (u user) fails(line, message string) {
	u.Helper()
	if p := u.start(line); p.Wait() == nil || !strings.Contains(read(p.errs), message) {
		u.Errorf("%s: %v, want a failure with %q", line, p.ProcessState, message)
	}
	u.awaitEmptyQueue()
}

func (u user) awaitText(path, text string) {
	u.Helper()
	u.await(filepath.Base(path)+" has "+text, func() bool { return strings.Contains(read(path), text) })
}

// jobs returns one field of each allocation of the test that has one of the states.
func (u user) jobs(states, field string) []string {
	return strings.Fields(u.run("squeue", "--noheader", "--name", u.name, "--states", states, "--format", field))
}

func (u user) awaitEmptyQueue() {
	u.Helper()
	u.await("no allocation is left", func() bool { return len(u.jobs("pending,running,completing", "%A")) == 0 })
}

// dev starts a farm that does no work itself, and returns its address.
func (u user) dev() string {
	p := u.start("exec farm dev -n 1 --no-work")
	u.awaitText(p.out, "is ready")
	return regexp.MustCompile(`ready at (\S+)`).FindStringSubmatch(read(p.out))[1]
}

// fit fails on the machine "broken", once a healthy machine has a worker for the retry.
const fit = `#!/bin/sh
if [ "$(uname -n)" = broken ]; then
	until [ -e ran ]; do sleep 1; done
	exit 1
fi
[ -z "$FARM_WORKER" ] || { echo "$FARM_WORKER" >>ran; sleep 8; }
cksum "$1" | tee "$1.out"
`

// Six slots need more than two minutes for the inputs, and each allocation lasts one.
func testGenerations(u user) {
	u.must(os.WriteFile(u.folder+"/fit", []byte(fit), 0o755))
	want := u.sh(`mkdir in; for i in $(seq 100 195); do seq $i >in/$i.dat; done; for f in in/*.dat; do ./fit $f; done; rm in/*.out`)
	run := u.start(`exec farm run --slurm "-J $JOB -p short -c 2 -t 1" --allocations 3 --retries 1 --files 'in/*.dat' --here -- ./fit {}`)
	u.awaitText(run.errs, "broken: the job only fails there")
	u.awaitText(u.folder+"/ran", "last-")
	u.run("srun", "--partition=urgent", "--nodelist=last", "--cpus-per-task=4", "true")
	if len(u.jobs("preempted", "%A")) == 0 {
		u.Error("no allocation was preempted")
	}
	if got := u.output(run); got != want || u.sh("cat in/*.out") != want {
		u.Errorf("the output or the files differ from the loop's:\n%s", got)
	}
	if left := u.jobs("pending,running", "%A"); len(left) > 0 {
		u.Errorf("the allocations %v have outlived the command", left)
	}
	if strings.Contains(read(run.errs), "none of the waiting tasks") {
		u.Error("the preemption counts against its machine")
	}
	workers := u.sh("sort -u ran")
	if !regexp.MustCompile(`^(first-\d+\n){3,}(last-\d+\n)+$`).MatchString(workers) { // "first" has capacity for one allocation
		u.Errorf("want three generations, and no input on the login machine:\n%s", workers)
	}
}

func testEndings(u user) {
	const job = `exec farm run --id sweep --slurm "-J $JOB -p one -c 1" --allocations 2 --grid n=1..4 --here -- ` +
		`sh -c 'echo begun >mark; until [ -e go ]; do sleep 1; done; echo $0' {n}`
	for _, signal := range []os.Signal{os.Kill, os.Interrupt} {
		p := u.start(job)
		u.awaitText(u.folder+"/mark", "begun")
		u.await("an allocation is pending", func() bool { return len(u.jobs("pending", "%A")) == 1 })
		records := u.run("sh", "-c", "cat /proc/[0-9]*/cmdline $(find state spool-* -type f) 2>/dev/null; scontrol show job")
		if strings.Contains(records, "farm1-") {
			u.Error("a command line or a record of Slurm has a token")
		}
		u.must(p.Process.Signal(signal))
		_ = p.Wait() // the signal has ended it
		u.awaitEmptyQueue()
		u.await("each salloc has ended", func() bool {
			return !strings.Contains(u.run("sh", "-c", "cat /proc/[0-9]*/cmdline 2>/dev/null; true"), "-J\x00"+u.name+"\x00")
		})
		u.sh("rm mark")
	}
	if got := u.sh("touch go; " + strings.Replace(job, "-c 1", "-c 1 -t 10", 1)); got != "1\n2\n3\n4\n" {
		u.Errorf("the continued job prints %q", got)
	}
}

// The allocation of the first job has a free slot, which another job must not use.
func testNeighbours(u user) {
	u.dev()
	first := u.start(`exec farm run --slurm "-J $JOB -c 2" --here -- sh -c 'echo "$FARM_WORKER" >mark; until [ -e go ]; do sleep 1; done'`)
	u.awaitText(u.folder+"/mark", "\n")
	if worker := u.sh(`farm run --slurm "-J $JOB -c 2" -- printenv FARM_WORKER && touch go`); worker == read(u.folder+"/mark") {
		u.Errorf("both jobs have run on %s", worker)
	}
	u.output(first)
}

func testMistakes(u user) {
	u.dev()
	u.fails(`farm run --slurm '-p none' -- true`, "Invalid partition name specified")
	u.fails(`farm worker --slurm '--colour=red'`, "unrecognized option")
	u.fails(`unshare --user --map-current-user --keep-caps --net --uts sh -c 'hostname login2; farm job list'`, "runs on the machine localhost")
	u.fails(`FARM_WORKER_SLOTS=-1 farm run --slurm "-J $JOB" -- true`, "useless 3 times")
	if ran := u.jobs("all", "%N"); len(ran) != 3 {
		u.Errorf("a worker that cannot start has used allocations on %v", ran)
	}
	u.fails(`farm run --slurm "-J $JOB -c 1" --cpus 2 -- true`, "2 CPUs instead of 1")
	p := u.start(`exec farm run --slurm "-J $JOB --begin=now+1hour" -- true`)
	u.awaitText(p.errs, "(BeginTime)")
}

func testLongInput(u user) {
	u.dev()
	u.fails(`farm run --slurm "-J $JOB -t 1" -- sleep 600`, "outlasts every allocation")
	if ran := u.jobs("all", "%N"); len(ran) > 4 {
		u.Errorf("the input has used %d allocations", len(ran))
	}
}

// A context outlives the release of an idle allocation.
func testOffer(u user) {
	u.dev()
	p := u.start(`exec farm worker --slurm "-J $JOB -p whole -c 1 --exclusive --gres=gpu:2 -t 10" --idle-exit 5s`)
	u.sh(`farm exec n 'x := 41'`)
	u.awaitText(p.errs, "this worker has a lifetime")
	if ready := read(p.out); !strings.Contains(ready, "cpus=2 memory=1491MiB gpu=2") { // 2000 MiB without the reserves
		u.Errorf("the offer is %s", ready)
	}
	u.awaitEmptyQueue()
	if got := u.sh(`farm exec n 'x + 1'`); got != "42\n" {
		u.Errorf("the context has %q", got)
	}
	u.awaitEmptyQueue()
	if states := fmt.Sprint(u.jobs("all", "%T")); states != "[COMPLETED COMPLETED]" {
		u.Errorf("the allocations are %s", states)
	}
}

func testCells(u user) {
	u.dev()
	u.start(`exec farm worker --slurm "-J $JOB -c 1" --log-level warn`)
	p := u.start(`set -e; farm exec n 'import "time"; sum := 0'; for i in $(seq 8); do farm exec n "sum += $i; time.Sleep(time.Second); sum"; done`)
	u.awaitText(p.out, "10")
	u.run("scancel", "--name", u.name)
	if got := u.output(p); got != "1\n3\n6\n10\n15\n21\n28\n36\n" || len(u.jobs("cancelled", "%A")) == 0 {
		u.Errorf("the sums are %q, with the allocations %v", got, u.jobs("all", "%T"))
	}
}

func testFold(u user) {
	u.dev()
	const source = "func Square(n int) int { return n * n }\nvar total int\nfunc Add(n int) int { total += n; return total }\n"
	u.must(os.WriteFile(u.folder+"/squares.go", []byte(source), 0o644))
	if got := u.sh(`seq 100 | farm map --slurm "-J $JOB -c 2" --allocations 1 --call Square --fold sum:Add squares.go`); got != "338350\n" {
		u.Errorf("the sum is %q", got)
	}
}

// The nodes of this farm have workers, which must not get the subtasks.
func testSubtasks(u user) {
	const source = `import "farm"
func Down(n int) int {
	for range n {
		farm.Submit(farm.Task{InJob: true, Inputs: []string{farm.Input(0)}})
	}
	return n
}`
	u.must(os.WriteFile(u.folder+"/down.go", []byte(source), 0o644))
	u.sh(`echo 5 | farm map --id down --slurm "-J $JOB -c 1" --allocations 1 --call Down down.go`)
	list := u.sh(`farm task list --job down --json`)
	if len(regexp.MustCompile(`"worker": ?"[a-z]+-\d+"`).FindAllString(list, -1)) != 6 {
		u.Errorf("want six tasks in allocations:\n%s", list)
	}
}

// testFleets runs the tests of --slurm side by side, because they mostly wait.
func testFleets(c cluster) {
	for name, test := range map[string]func(user){
		"generations": testGenerations, "endings": testEndings, "mistakes": testMistakes, "long": testLongInput, "offer": testOffer,
		"fold": testFold, "cells": testCells, "kmeans": testKMeans, "neighbours": testNeighbours, "subtasks": testSubtasks,
		"sick": testOnlyBrokenMachine, "lone": testNoOtherMachine, "solver": testRestartFile, "staggered": testStaggered, "unfit": testUnfitOptions,
		"inside": testInsideSbatch, "sbatch": testLikeSbatch, "sharing": testSharing, "secrets": testSecrets, "retry": testRetryOnSharedWorker,
		"own": testOwnLikeSbatch, "own-life": testOwnAcrossCommands, "own-map": testOwnMap, "own-sick": testOwnOnBrokenMachine, "worker-sick": testWorkerOnBrokenMachine,
		"signal": testWarningSignal, "binding": testBinding, "backfill": testBackfill, "queued-sick": testQueuedForBrokenMachine,
		"loop": testLoopThroughAllocations, "loop-grows": testLoopGetsAllocations,
		"limit-extended": testExtended, "limit-late": testExtendedLate, "limit-none": testUnlimited, "limit-suspended": testSuspended, "limit-shortened": testShortened,
	} {
		c.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newUser(cluster{t, c.dir}, name))
		})
	}
}
