package slurm

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// patient is a solver that runs until the test ends it. It records the job and the time limit of
// each start.
const patient = `echo $SLURM_JOB_ID $SLURM_JOB_END_TIME >>starts; until [ -e go ]; do sleep 1; done; echo solved`

// endOf returns Slurm's end of an allocation.
func (u user) endOf(job string) time.Time {
	seconds, err := strconv.ParseInt(u.run("env", "SLURM_TIME_FORMAT=%s", "squeue", "--noheader", "--jobs", job, "--format", "%e"), 10, 64)
	u.must(err)
	return time.Unix(seconds, 0)
}

// outlive starts the solver in an allocation of two minutes, and lets change move the end of that
// allocation. The solver must then run beyond the old end, and must not start again. outlive
// returns the lines of the starts.
func (u user) outlive(line string, inputs int, change func(job string, end time.Time)) []string {
	u.script("solver", patient)
	run := u.start(line)
	u.awaitText(u.folder+"/starts", "\n")
	job := u.jobs("running", "%A")[0]
	end := u.endOf(job)
	change(job, end)
	time.Sleep(time.Until(end) + 5*time.Second)
	u.sh("touch go")
	u.awaitText(run.out, "solved")
	got, starts := u.output(run), strings.Split(strings.TrimSpace(read(u.folder+"/starts")), "\n")
	if got != strings.Repeat("solved\n", inputs) || len(starts) != inputs {
		u.Fatalf("the output is %q, after the starts %q", got, starts)
	}
	return starts
}

// The second input starts after the old end, and must not believe that its time is over.
func testExtended(u user) {
	u.dev()
	var want string
	starts := u.outlive(`exec farm run --slurm "-J $JOB -p spare -c 1 -t 2" --allocations 1 --here --grid n=1,2 -- ./solver {n}`, 2, func(job string, _ time.Time) {
		u.run("scontrol", "update", "job="+job, "TimeLimit=60")
		want = fmt.Sprint(job, " ", u.endOf(job).Unix())
	})
	if starts[1] != want {
		u.Errorf("the second input has the job and the end %s, want %s", starts[1], want)
	}
}

func testUnlimited(u user) {
	u.dev()
	u.outlive(`exec farm run --slurm "-J $JOB -p spare -t 2" --own-allocation --here -- ./solver`, 1, func(job string, _ time.Time) {
		u.run("scontrol", "update", "job="+job, "TimeLimit=UNLIMITED")
	})
}

// The worker wakes up after the old end. The farm must wait for it, although it drains from the
// start of its attempt.
func testSuspended(u user) {
	u.dev()
	u.outlive(`exec farm run --slurm "-J $JOB -p spare -t 2" --own-allocation --here -- ./solver`, 1, func(job string, end time.Time) {
		time.Sleep(time.Until(end) - 20*time.Second)
		u.run("scontrol", "suspend", job)
		time.Sleep(time.Until(end))
		u.run("scontrol", "resume", job)
	})
	if jobs := u.jobs("all", "%A"); len(jobs) != 1 {
		u.Errorf("the input has caused the allocations %v", jobs)
	}
}

// This worker of sbatch is draining already.
func testExtendedLate(u user) {
	addr := u.dev()
	u.must(os.WriteFile(u.folder+"/worker.sh", []byte(read("worker.sh")), 0o755))
	line := `farm token create --worker >token && sbatch -Q -J $JOB -p spare -c 1 -t 2 -o log worker.sh --join ` + addr +
		` --token-file token --allow commands --no-sandbox --drain-timeout 50s && exec farm run -- env -C $PWD $PWD/solver`
	u.outlive(line, 1, func(job string, _ time.Time) {
		u.awaitText(u.folder+"/log", "takes no new tasks")
		u.run("scontrol", "update", "job="+job, "TimeLimit=60")
	})
	u.awaitEmptyQueue()
}

// Slurm ends the allocation before the worker asks again. The input has no retry, and still runs in
// the next allocation.
func testShortened(u user) {
	u.dev()
	u.script("solver", patient)
	run := u.start(`exec farm run --slurm "-J $JOB -p spare -t 60" --own-allocation --here -- ./solver`)
	u.awaitText(u.folder+"/starts", "\n")
	u.run("scontrol", "update", "job="+u.jobs("running", "%A")[0], "TimeLimit=1")
	u.await("the input starts again", func() bool { return strings.Count(read(u.folder+"/starts"), "\n") == 2 })
	u.sh("touch go")
	if got := u.output(run); got != "solved\n" {
		u.Errorf("the output is %q", got)
	}
}
