package slurm

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// The controller is away when the job ends.
func testOutage(u user) {
	p := u.start(`exec farm run --slurm "-J $JOB -c 1 -t 8:00:00" --here -- sh -c 'echo begun >mark; until [ -e go ]; do sleep 1; done'`)
	u.awaitText(u.folder+"/mark", "begun")
	controller, err := strconv.Atoi(strings.TrimSpace(read(u.dir + "/slurmctld.pid")))
	u.must(err)
	u.must(syscall.Kill(controller, syscall.SIGTERM))
	u.await("the controller has ended", func() bool { return read("/proc/"+strconv.Itoa(controller)+"/cmdline") == "" })
	u.sh("touch go")
	u.awaitText(p.errs, "so farm repeats its release")
	u.daemon("slurmctld-again", "slurmctld", "-D")
	u.output(p)
	if left := u.jobs("pending,running", "%A"); len(left) > 0 {
		u.Errorf("the allocations %v have outlived the command", left)
	}
}

// lateWorkers makes Slurm slow: each worker but the first starts when farm cancels an allocation,
// and a cancellation takes longer than the pause before a retry.
const lateWorkers = `mkdir slow
cat >slow/srun <<'END'
#!/bin/sh
slow=$(dirname $0) job=$(echo "$@" | grep -o 'jobid=[0-9]*')
ln -s $job $slow/first 2>/dev/null
until [ $(readlink $slow/first) = $job -o -e $slow/cancels ]; do touch $slow/waits; sleep 1; done
exec /usr/bin/srun "$@"
END
cat >slow/scancel <<'END'
#!/bin/sh
mkdir $(dirname $0)/cancels 2>/dev/null && sleep 8
exec /usr/bin/scancel "$@"
END
chmod +x slow/*`

// Slurm puts all allocations on the machine "sick", which has capacity for them.
func testOnlyBrokenMachine(u user) {
	u.sh(lateWorkers)
	got := u.sh(`PATH=$PWD/slow:$PATH farm run --slurm "-J $JOB -p pair -c 2" --retries 1 --backoff 0 --here --grid n=1..12 -- \
		sh -c 'until [ -e slow/waits ]; do sleep 1; done; [ $(uname -n) = well ] && echo $0' {n}`)
	if want := u.sh("seq 12"); got != want {
		u.Errorf("the output is %q", got)
	}
	if !slices.Contains(u.jobs("all", "%N"), "sick") {
		u.Error("no allocation was on the broken machine")
	}
}

// The default partition has one machine, so the retry must run there.
func testNoOtherMachine(u user) {
	p := u.start(`exec farm run --slurm "-J $JOB -c 1" --retries 1 --here -- sh -c '[ -e failed ] && echo done || { touch failed; false; }'`)
	if got := u.output(p); got != "done\n" {
		u.Errorf("the output is %q", got)
	}
}

// restarting is a solver that saves its progress, and finishes in its fifth allocation.
const restarting = `echo "$FARM_WORKER" >>restart; [ $(wc -l <restart) -ge 5 ] || sleep 600`

func testRestartFile(u user) {
	u.dev()
	u.sh(`FARM_WORKER_LIFETIME=12s farm run --slurm "-J $JOB -c 1" --fail-after-losses 5 --here -- sh -c '` + restarting + `'`)
	u.fails(`rm restart; FARM_WORKER_LIFETIME=12s farm run --slurm "-J $JOB -c 1" --here -- sh -c '`+restarting+`'`, "--fail-after-losses")
}

// The long input has needed most of its allocation when Slurm cancels that. An older allocation is
// idle, but ends too soon.
func testStaggered(u user) {
	u.dev()
	u.start(`exec farm worker --slurm "-J $JOB -c 1" --lifetime 90s --allow commands --log-level warn`)
	short := u.start(`exec farm run --here -- sh -c 'echo "$FARM_WORKER" >short; until [ -e go ]; do sleep 1; done'`)
	u.awaitText(u.folder+"/short", "\n")
	long := u.start(`exec farm run --here -- sh -c '[ -e long ] && exec printenv FARM_WORKER; sleep 46; echo "$FARM_WORKER" >long; sleep 600'`)
	u.awaitText(u.folder+"/long", "\n")
	u.sh("touch go")
	u.output(short)
	_, job, _ := strings.Cut(strings.TrimSpace(read(u.folder+"/long")), "-")
	u.run("scancel", job)
	if worker := u.output(long); worker == read(u.folder+"/short") {
		u.Errorf("the input has started again on %s", worker)
	}
}

// No allocation of this test leaves the queue.
func testUnfitOptions(u user) {
	u.dev()
	u.fails(`farm run --slurm "-J $JOB --begin=now+1hour -t 10" --duration 1h -- true`, "the time limit is 10m")
	p := u.start(`SLURM_CLUSTERS=far SBATCH_PARTITION=one exec farm run --slurm "-J $JOB --begin=now+1hour --mem 8G" --memory 8GiB -- true`)
	u.awaitText(p.errs, "8GiB of memory instead of")
	u.awaitText(p.errs, "SLURM_CLUSTERS=far has no effect")
	u.await("an allocation is pending", func() bool { return len(u.jobs("pending", "%P")) > 0 })
	if partitions := u.jobs("pending", "%P"); partitions[0] != "one" {
		u.Errorf("the allocation is in the partition %s", partitions)
	}
}

// Some sites end long processes on the login machine.
func testInsideSbatch(u user) {
	const script = "#!/bin/sh\nexec farm run --slurm \"-J $JOB -p pair -w well -c 1\" --grid n=1..3 --here -- sh -c 'echo $0 $(uname -n)' {n}\n"
	u.must(os.WriteFile(u.folder+"/sweep.sh", []byte(script), 0o644))
	u.sh(`sbatch --wait --mem 4G -c 2 -o results -e messages sweep.sh`)
	if got := read(u.folder + "/results"); got != "1 well\n2 well\n3 well\n" {
		u.Errorf("the output is %q, with %s", got, read(u.folder+"/messages"))
	}
	u.awaitEmptyQueue()
}

// The job has no label of Slurm, and only one retry.
func testWorkerOnBrokenMachine(u user) {
	u.dev()
	p := u.start(`exec farm worker --slurm "-J $JOB -p pair3 -c 2" --allow commands --log-level warn`)
	u.sh(`farm run --detach --id night --retries 1 --backoff 0 --grid n=1..8 -- sh -c '[ $(uname -n) = spare ] && echo $0' {n}`)
	if got := u.sh("farm job results night"); got != u.sh("seq 8") {
		u.Errorf("the output is %q", got)
	}
	u.awaitText(p.errs, "sick3: job night")
}

// Each machine has capacity for one allocation. Two more wait in the queue from before the
// exclusion, so they get the broken machine when farm releases it.
func testQueuedForBrokenMachine(u user) {
	u.dev()
	p := u.start(`exec farm worker --slurm "-J $JOB -p full -c 1" --allocations 4 --allow commands --log-level warn`)
	u.sh(`farm run --detach --id night --retries 1 --here --grid n=1..40 -- sh -c '
		if [ $(uname -n) = sick4 ]; then
			echo $FARM_WORKER >>failed
			until [ -e fail ]; do sleep 1; done
			exit 1
		fi
		echo x >>began
		[ -e hurry ] || sleep 5
		echo $0' {n}`)
	u.awaitText(u.folder+"/began", "x\nx\n") // the job has a result
	u.await("two allocations wait", func() bool { return len(u.jobs("pending", "%A")) == 2 })
	u.sh("touch fail")
	u.awaitText(p.errs, "sick4: job night only fails there")
	u.await("a later allocation has ended on the broken machine", func() bool {
		nodes := u.jobs("completed,cancelled,failed", "%N")
		return strings.Count(strings.Join(nodes, " "), "sick4") >= 2
	})
	u.sh("touch hurry")
	if workers := strings.Fields(u.sh("sort -u failed")); len(workers) != 1 {
		u.Errorf("the workers %v ran inputs on the broken machine, want one", workers)
	}
	if got := u.sh("farm job results night"); got != u.sh("seq 40") {
		u.Errorf("the output is %q", got)
	}
}

// Each worker ends early, and the administrator shortens the first three allocations, as the
// backfill scheduler would.
func testBackfill(u user) {
	u.dev()
	p := u.start(`FARM_WORKER_LIFETIME=12s exec farm run --slurm "-J $JOB -p spare --hold --time-min=1 -t 10" --allocations 1 -- sleep 600`)
	for _, minutes := range []string{"2", "2", "2", "10"} {
		u.await("an allocation is held", func() bool { return slices.Contains(u.jobs("pending", "%r"), "JobHeldUser") })
		id := u.jobs("pending", "%A")[0]
		u.run("scontrol", "update", "job="+id, "TimeLimit="+minutes)
		u.run("scontrol", "release", id)
	}
	u.await("the job has stopped", func() bool {
		for _, id := range u.jobs("pending", "%A") { // the input can have begun too late for a proof
			u.sh("scontrol release " + id + "; true")
		}
		return strings.Contains(read(p.errs), "outlasts every allocation")
	})
}
