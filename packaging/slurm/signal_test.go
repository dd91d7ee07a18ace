package slurm

import (
	"fmt"
	"runtime"
	"strings"
)

// saving is a solver that saves its state at each warning, and finishes soon after the first.
const saving = `[ -e $1.saved ] && exec echo continued
trap 'sleep 2; touch $1.saved; echo saved' USR1
echo $SLURM_JOB_ID >$1.job
until [ -e $1.saved ]; do sleep 1 & wait $!; done
sleep 2; echo finished`

// Slurm itself sends the warnings, after the test has shortened the time limits.
func testWarningSignal(u user) {
	u.dev()
	u.script("solver", saving)
	u.script("step.sh", `trap 'echo tidied' EXIT; srun ./solver $1; echo copied`)
	u.script("direct.sh", `trap 'echo tidied' EXIT; ./solver $1; echo copied`)
	u.script("relay.sh", `trap 'echo tidied' EXIT; trap 'kill -USR1 $!' USR1; ./solver $1 & wait; wait; echo copied`)
	const (
		sbatch = `sbatch -Q -W $options -o $name.out $script $name && grep -v 'User defined' $name.out`
		own    = `farm run --slurm "$options" --own-allocation --here -- $script $name`
		shared = `farm run --slurm "$options" --here -- $script $name`
		whole  = "saved\nfinished\ncopied\ntidied\n"
	)
	cases := []struct{ line, signal, script, want string }{
		{sbatch, "USR1", "step", whole}, {own, "USR1", "step", whole}, {shared, "USR1", "step", "continued\ncopied\ntidied\n"},
		{sbatch, "B:USR1", "relay", whole}, {own, "B:USR1", "relay", whole},
		{own, "USR1", "direct", whole},
	}
	var runs []*process
	for i, c := range cases {
		runs = append(runs, u.start(fmt.Sprintf(`options="-J $JOB -p spare -t 60 --signal=%s@900" script=./%s.sh name=%d; %s`, c.signal, c.script, i, c.line)))
	}
	var jobs []string
	for i := range cases {
		file := fmt.Sprintf("%s/%d.job", u.folder, i)
		u.awaitText(file, "\n")
		jobs = append(jobs, strings.TrimSpace(read(file)))
	}
	// While a later job waits, as on any busy cluster, scancel tries to signal each step twice.
	waiting := u.run("sbatch", "--parsable", "--hold", "--wrap", "true")
	defer u.run("scancel", waiting)
	for _, job := range jobs {
		u.run("scontrol", "update", "job="+job, "TimeLimit=14")
	}
	for i, c := range cases {
		u.awaitText(runs[i].out, "tidied")
		if got := u.output(runs[i]); got != c.want {
			u.Errorf("%+v: the output is %q", c, got)
		}
		if c.line == own && !strings.Contains(read(runs[i].errs), "has succeeded after the warning") {
			u.Errorf("%+v: farm does not say that the result can be incomplete", c)
		}
	}
}

// Both inputs choose the first core, as OpenMP does.
func testBinding(u user) {
	if runtime.NumCPU() < 2 {
		u.Skip("the machine has one CPU")
	}
	u.dev()
	u.script("job.sh", `taskset -c $(awk '/Cpus_allowed_list/ { print $2 + 0 }' /proc/self/status) sh -c 'until [ -e go ]; do sleep 1; done'`)
	p := u.start(`exec farm run --slurm "-J $JOB -p spare -c 2" --allocations 1 --here --grid n=1,2 -- ./job.sh {n}`)
	u.awaitText(p.errs, "bound themselves to the same core")
	u.sh("touch go")
	u.output(p)
}
