package slurm

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// surroundings prints the environment without the names that differ by design, and with a word for
// the ID of the job.
const surroundings = `mkdir ids/$SLURM_JOB_ID || exit
env | grep -vE '^(FARM_|PYTHONUNBUFFERED|SLURM_(JOB_END_TIME|TASK_PID)=|SHLVL=|_=)' | sed -E "/JOB_?ID=|local/s/$SLURM_JOB_ID(\.d|$)/ID/" | sort
srun printenv SLURM_PROCID | sort; ls $FAST`

// Each input has a job ID of its own, and the variables and folders that sbatch gives.
func testOwnLikeSbatch(u user) {
	u.dev()
	u.script("job.sh", surroundings)
	for options, exported := range map[string]string{"-c 2 --mem=1G": "OMP_NUM_THREADS=7", "-n 2 -t 10": ""} {
		login := fmt.Sprintf(`mkdir -p ids; export SITE_KIND=filled %s; options="-J $JOB -p spare %s"; `, exported, options)
		want := u.sh(login + `sbatch -Q -W $options -o want job.sh; cat want want want`)
		run := u.start(login + `exec farm run --slurm "$options" --own-allocation --allocations 2 --here --grid n=1..3 -- ./job.sh {n}`)
		if got := u.output(run); got != want || strings.Contains(read(run.errs), "warning") {
			u.Errorf("%s under farm:\n%s\nunder sbatch:\n%s", options, got, want)
		}
	}
}

// A job keeps its mode after Ctrl-C and in a retry, and takes neither the workers nor the results
// of shared allocations.
func testOwnAcrossCommands(u user) {
	u.dev()
	u.start(`exec farm worker --slurm "-J $JOB -p spare -c 2" --allow commands --allocations 1 --log-level warn`)
	u.script("job.sh", `echo "id-$SLURM_JOB_ID" >>ids; until [ -e go ]; do sleep 1; done; [ -e failed$1 ] || { touch failed$1; exit 1; }; echo $1`)
	const run = `exec farm run --slurm "-J $JOB -p spare -c 2" --allocations 1 --grid n=1,2 `
	const job = ` --id sweep --retries 1 --here -- ./job.sh {n}`
	p := u.start(run + "--own-allocation" + job)
	u.awaitText(u.folder+"/ids", "\n")
	u.must(p.Process.Signal(os.Interrupt))
	_ = p.Wait() // the signal has ended it
	if got := u.sh("touch go; " + run + job); got != "1\n2\n" {
		u.Errorf("the continued job prints %q", got)
	}
	if ids := read(u.folder + "/ids"); countDifferent(ids) != 5 || strings.Contains(ids, "id-\n") {
		u.Errorf("want five attempts in five jobs:\n%s", ids)
	}
	const seeds = ` --reuse -- sh -c 'echo seed$SLURM_JOB_ID' {n}`
	u.sh(run + "--id shared" + seeds)
	if got := u.sh(run + "--own-allocation" + seeds); countDifferent(got) != 2 {
		u.Errorf("the seeds are %q", got)
	}
	if p := u.start(run + "--id shared --own-allocation" + seeds); p.Wait() == nil || !strings.Contains(read(p.errs), "began without --own-allocation") {
		u.Error("a job can change its mode")
	}
}

func countDifferent(words string) int {
	return len(slices.Compact(slices.Sorted(strings.FieldsSeq(words))))
}

// The nodes do no work, so the fold needs the allocations too.
func testOwnMap(u user) {
	u.dev()
	const source = "func Square(n int) int { return n * n }\nvar total int\nfunc Add(n int) int { total += n; return total }\n"
	u.must(os.WriteFile(u.folder+"/squares.go", []byte(source), 0o644))
	got := u.sh(`seq 4 | farm map --slurm "-J $JOB -p spare -c 2" --own-allocation --allocations 2 --call Square --fold sum:Add squares.go`)
	if jobs := u.jobs("completed,completing", "%A"); got != "30\n" || len(jobs) < 4 {
		u.Errorf("the sum is %q, from the jobs %v", got, jobs)
	}
	u.fails(`farm run --slurm "-J $JOB -p spare" --own-allocation -- no-such-program`, "there is no such program")
	u.fails(`farm run --slurm "-J $JOB -p spare" --own-allocation --speculate -- true`, "--speculate needs idle workers")
}

func testOwnOnBrokenMachine(u user) {
	u.dev()
	got := u.sh(`farm run --slurm "-J $JOB -p pair2" --own-allocation --retries 1 --backoff 0 --grid n=1..6 -- sh -c '[ $(uname -n) = spare ] && echo $0' {n}`)
	if nodes := u.jobs("all", "%N"); got != u.sh("seq 6") || !slices.Contains(nodes, "sick2") {
		u.Errorf("the output is %q, from %v", got, nodes)
	}
}
