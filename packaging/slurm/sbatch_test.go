package slurm

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// site prepares the software of a cluster in the current folder: two versions of a tool, an MPI
// program and an image.
const site = `set -e
for v in 1 2; do
	mkdir -p tool-$v modules/tool
	printf '#!/bin/sh\necho version-%s\n' $v >tool-$v/tool
	chmod +x tool-$v/tool
	printf '#%%Module\nconflict tool\nprepend-path PATH %s\nsetenv TOOL_DATA data-%s\n' $PWD/tool-$v $v >modules/tool/$v
done
cat >sum.c <<END
#include <mpi.h>
#include <stdio.h>
int main(int argc, char **argv) {
	int rank, size, sum;
	MPI_Init(&argc, &argv);
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Comm_size(MPI_COMM_WORLD, &size);
	MPI_Reduce(&rank, &sum, 1, MPI_INT, MPI_SUM, 0, MPI_COMM_WORLD);
	if (rank == 0) printf("input %s: %d ranks with the sum %d\n", argv[1], size, sum);
	return MPI_Finalize();
}
END
mpicc.openmpi -o sum sum.c
mkdir -p image/bin image/etc
cp /bin/busybox image/bin
for name in sh cat; do ln -s busybox image/bin/$name; done
echo contained >image/etc/name
"$CONDA/bin/apptainer" --silent build image.sif image`

// profile is the start of a login shell.
const profile = `. /usr/share/modules/init/bash
module use "$PWD/modules"
module load tool/1
greet() { echo "hello, $1"; }
export -f greet
export LICENSE_KEY='a secret
of two lines' OMPI_MCA_btl=self,vader OMPI_MCA_pml=ob1
`

// meet lets two inputs wait for each other, which they can only do side by side.
const meet = `meet() { touch "$MEETING.$1"; until [ -e "$MEETING.1" ] && [ -e "$MEETING.2" ]; do sleep 0.2; done; }; export -f meet
`

// sizes prints what a script reads to choose its numbers of threads and processes, and its memory.
const sizes = `for v in CPUS_PER_TASK CPUS_ON_NODE JOB_CPUS_PER_NODE NTASKS TASKS_PER_NODE MEM_PER_NODE MEM_PER_CPU; do
	name=SLURM_$v; echo "$name=${!name}"
done
`

// jobScript is a script for bash that runs with the arguments 1 and 2.
type jobScript struct {
	name, text string
	shell      string // the commands of the user before the submission
	one        string // the options of sbatch for one input
	all        string // the value of --slurm; default: one
	flags      string // of "farm run"
	has        string // a part of the output, so that two equal failures do not pass
}

var jobScripts = []jobScript{
	{name: "module", text: "tool; module switch tool/2; tool; echo $TOOL_DATA; module -t list 2>&1", has: "version-1\nversion-2\ndata-2"},
	{name: "exported", text: `greet $1; echo "$LICENSE_KEY $SITE_NAME $SLURM_MPI_TYPE"; umask`, shell: "export SLURM_MPI_TYPE=pmi2; umask 027",
		has: "hello, 1\na secret\nof two lines test pmi2\n0027"},
	{name: "conda-before", text: `echo $CONDA_SHLVL; command -v apptainer; micromamba deactivate; echo $CONDA_SHLVL`, has: "/bin/apptainer\n0",
		shell: `eval "$(micromamba shell hook -s bash)"; micromamba activate "$CONDA"; export -f $(compgen -A function)`},
	{name: "conda-inside", text: `eval "$(micromamba shell hook -s bash)"; micromamba activate "$CONDA"; apptainer --version`, has: "apptainer version"},
	{name: "scratch", all: "-c 2", has: "1\nlocal\n",
		text: meet + `cd $SLURM_TMPDIR; echo $1 >>work; meet $1; cp work "$SLURM_SUBMIT_DIR/out.$1"; cat "$SLURM_SUBMIT_DIR/out.$1"; pwd | grep -o local`},
	{name: "site-folders", all: "-c 2", shell: "export SITE_KIND=filled", has: "staged\n1\n1\n1\n1\nstaged\n2\n",
		text: meet + `mkdir $LATER; for f in $FAST/note $FAST_TMP/a $TMPDIR/b $LATER/c; do echo $1 >>$f; done; meet $1; cat $FAST/note $FAST/tmp/a $TMPDIR/b $LATER/c`},
	{name: "site-folders-srun", all: "-c 2 --mem=2G", shell: "export SITE_KIND=filled", has: "1\n1\n1\n2\n",
		text: meet + `srun bash -c 'for d in $FAST $TMPDIR $SLURM_TMPDIR; do echo $0 >>$d/f; done; meet $0' $1; cat $FAST/f $TMPDIR/f $SLURM_TMPDIR/f`},
	{name: "own-prolog", shell: `printf '#!/bin/sh\necho export MINE=yes\n' >mine; chmod +x mine; export SLURM_TASK_PROLOG=$PWD/mine`, text: "srun printenv MINE", has: "yes"},
	{name: "job", one: "-c 2 --mem=3G -t 10", flags: "--cpus 2", has: "SLURM_MEM_PER_NODE=3072",
		text: sizes + `echo $ENVIRONMENT $HOSTNAME $SLURM_JOB_NAME $SLURM_SUBMIT_DIR $SLURM_SUBMIT_HOST $SLURM_CLUSTER_NAME $SLURM_JOB_PARTITION $SLURM_JOB_NODELIST
			squeue -h -j $SLURM_JOB_ID -o '%C %l'; compgen -e | grep -E '^(SLURM|SRUN|PMI)' | grep -vE '^SLURM_(JOB_END_TIME|TASK_PID|TASK_PROLOG|FARM_PROLOG)$' | sort`},
	{name: "share", one: "-n 1 -c 1 --mem=2G", all: "-c 2 --mem=4G", text: sizes, has: "SLURM_MEM_PER_NODE=2048"},
	{name: "srun", one: "-c 2", flags: "--cpus 2", text: `srun bash -c 'greet $SLURM_PROCID; squeue -h -j $SLURM_JOB_ID -o "%j %C"'`, has: "hello, 0\nsbatch 2"},
	{name: "srun-share", all: "-c 2 --mem=2G", text: meet + `srun bash -c "meet $1; echo \$SLURM_NTASKS \$SLURM_CPUS_ON_NODE"`, has: "1 1"},
	{name: "srun-tasks", one: "-n 2", flags: "--cpus 2", text: sizes + "srun printenv SLURM_PROCID | sort", has: "0\n1\n"},
	{name: "mpi-alone", text: "./sum $1", has: "1 ranks"},
	{name: "mpirun", one: "-n 2", flags: "--cpus 2", text: "mpirun.openmpi --bind-to none ./sum $1", has: "2 ranks with the sum 1"},
	{name: "mpirun-cpus", one: "-n 2", all: "-c 2", flags: "--cpus 2", text: "mpirun.openmpi --bind-to none -n 2 ./sum $1", has: "2 ranks"},
	{name: "container", flags: "--no-sandbox", text: `"$CONDA/bin/apptainer" --silent exec --unsquash image.sif sh -c "cat /etc/name; echo $1 \$TOOL_DATA"`,
		has: "contained\n1 data-1"},
	{name: "gpu", one: "-p gpu --gres=gpu:4", text: "echo $CUDA_VISIBLE_DEVICES $SLURM_JOB_GPUS $SLURM_GPUS_ON_NODE", has: "0,1,2,3 0,1,2,3 4"},
	{name: "gpu-tasks", one: "-p gpu -n 2 --gpus-per-task=2", flags: "--cpus 2 --resource gpu=4",
		text: "echo $CUDA_VISIBLE_DEVICES; srun printenv CUDA_VISIBLE_DEVICES | wc -l", has: "0,1,2,3\n2"},
	{name: "gpu-share", one: "-p gpu --gres=gpu:1", all: "-p gpu -n 2 --gpus-per-task=1", flags: "--resource gpu=1", has: "1 2\n",
		text: meet + `echo $CUDA_VISIBLE_DEVICES >$MEETING.gpu$1; srun bash -c "meet $1"; echo $SLURM_GPUS_ON_NODE $(sort -u $MEETING.gpu? | wc -l)`},
	{name: "gpu-share-srun", one: "-p gpu --gres=gpu:1", all: "-p gpu -c 2 --gres=gpu:2", flags: "--resource gpu=1", has: "2\n2\n",
		text: meet + `srun bash -c "echo \$CUDA_VISIBLE_DEVICES >$MEETING.gpu$1; meet $1"; sort -u $MEETING.gpu? | wc -l`},
}

// bash runs lines in a login shell.
func (u user) bash(lines string) *process {
	u.Helper()
	path := filepath.Join(u.folder, "session")
	u.must(os.WriteFile(path, []byte(software(u.cluster)+profile+lines), 0o644))
	return u.start("exec bash " + path)
}

// software returns a line that sets CONDA to the environment with Apptainer, and puts micromamba on
// the PATH.
func software(c cluster) string {
	apptainer, err := exec.LookPath("apptainer")
	c.must(err)
	micromamba, err := exec.LookPath("micromamba")
	c.must(err)
	return fmt.Sprintf("export CONDA='%s' PATH=\"$PATH:%s\"\n", filepath.Dir(filepath.Dir(apptainer)), filepath.Dir(micromamba))
}

// script writes a script for bash.
func (u user) script(name, text string) {
	u.Helper()
	u.must(os.WriteFile(filepath.Join(u.folder, name), []byte("#!/bin/bash\n"+text+"\n"), 0o755))
}

// Each script prints the same for two inputs under farm as in two jobs of sbatch.
func testLikeSbatch(u user) {
	u.dev()
	u.sh(software(u.cluster) + site)
	u.fails(software(u.cluster)+`farm run --slurm "-J $JOB" --here -- "$CONDA/bin/apptainer" exec --unsquash image.sif cat /etc/name`, "--no-sandbox")
	for _, s := range jobScripts {
		u.Run(s.name, func(t *testing.T) {
			u := user{cluster{t, u.dir}, u.name, u.folder}
			u.script(s.name, s.text)
			want := u.output(u.bash(fmt.Sprintf("%s\nexport MEETING=$PWD/want-%s\n"+
				`for n in 1 2; do sbatch -Q -W -J $JOB %s -o $MEETING.out$n -e $MEETING.err ./%[2]s $n & done; wait; cat $MEETING.out?; cat $MEETING.err >&2`, s.shell, s.name, s.one)))
			if !strings.Contains(want, s.has) {
				t.Fatalf("under sbatch, the output lacks %q:\n%s", s.has, want)
			}
			for mode, flags := range map[string]string{
				"shared": fmt.Sprintf(`--slurm "-J $JOB %s" --allocations 1`, cmp.Or(s.all, s.one)),
				"own":    fmt.Sprintf(`--slurm "-J $JOB %s" --own-allocation`, s.one),
			} {
				run := u.bash(fmt.Sprintf("%s\nexport MEETING=$PWD/%s-%s\nexec farm run %s --here %s --grid n=1,2 -- ./%[3]s {n}", s.shell, mode, s.name, flags, s.flags))
				if got := u.output(run); got != want {
					t.Errorf("in %s allocations:\n%s\nunder sbatch:\n%s", mode, got, want)
				}
				if errs := read(run.errs); strings.Contains(errs, "an input has changed") {
					t.Errorf("farm warns of a right script:\n%s", errs)
				}
			}
		})
	}
}

// Where two inputs share what two jobs of sbatch do not, farm says so.
func testSharing(u user) {
	u.dev()
	for name, c := range map[string]struct{ site, options, flags, text, warning string }{
		"built":    {text: `echo $1 >$(dirname $(dirname $SLURM_TMPDIR))/f`, warning: "an input has changed the folder of its whole allocation"},
		"nameless": {site: "nameless", text: `echo $1 >$FAST/f`, warning: "share $FAST"},
		"kept":     {site: "filled", text: `echo $1 >$FAST/result; echo $FAST/result >>kept`},
		"mixed": {options: "-p gpu --gres=gpu:2", flags: "--resource gpu=1", warning: "another GPU than its own",
			text: `[ $CUDA_VISIBLE_DEVICES = $(echo $CUDA_VISIBLE_DEVICES >$MEETING.gpu$1; meet $1; sort $MEETING.gpu? | head -1) ] || srun true`},
		"overlap": {options: "-p gpu --gres=gpu:2", flags: "--resource gpu=1", text: `srun --overlap bash -c "meet $1"`, warning: "another GPU than its own"},
		"direct":  {options: "-p gpu --gres=gpu:2", flags: "--resource gpu=1"},
	} {
		u.must(os.WriteFile(filepath.Join(u.folder, name+".sh"), []byte("#!/bin/bash\n"+meet+c.text+"\nmeet $1\n"), 0o755))
		run := u.start(fmt.Sprintf(`SITE_KIND=%s MEETING=$PWD/%s exec farm run --slurm "-J $JOB -c 2 %s" --allocations 1 --here %s --grid n=1,2 -- ./%[2]s.sh {n}`,
			c.site, name, c.options, c.flags))
		u.output(run)
		errs := read(run.errs)
		if strings.Count(errs, "share its SLURM_JOB_ID") != 1 {
			u.Errorf("%s: farm must say once what all inputs share:\n%s", name, errs)
		}
		if warns := strings.Count(errs, "warning") > 1; warns != (c.warning != "") || !strings.Contains(errs, c.warning) {
			u.Errorf("%s: want the warning %q:\n%s", name, c.warning, errs)
		}
	}
	if got := u.sh("cat $(cat kept) | sort"); got != "1\n2\n" {
		u.Errorf("the folders of the site have the results %q", got)
	}
}

// farm stores no variable of the user, and no command sees a token. A private folder adds only the
// variables of Slurm.
func testSecrets(u user) {
	u.dev()
	const secrets = `token=$(farm token create --role read); export FARM_TOKEN_COPY=$token MINE=$token LICENSE_KEY=hunter$((1 + 1))
		leak() { :; }; eval "leak() { echo $token; }"; export -f leak
		farm run --slurm "-J $JOB" `
	run := func(line string) string { return u.output(u.start("exec bash -c '" + secrets + line + "'")) }
	if got := run(`--here -- sh -c "env >seen; cat /proc/\$\$/environ >>seen"; cat seen`); strings.Contains(got, "farm1-") || !strings.Contains(got, "LICENSE_KEY=hunter2") {
		u.Errorf("want the key and no token with --here:\n%s", got)
	}
	if got := run("-- env"); strings.Contains(got, "hunter2") || !strings.Contains(got, "SLURM_JOB_ID=") {
		u.Errorf("want the job and no key in a private folder:\n%s", got)
	}
	if files := u.sh("grep -rl hunter2 .farm; true"); files != "" {
		u.Errorf("these files have the key:\n%s", files)
	}
}

// "farm worker --slurm" with the same options serves a retry, in its sandbox and its small
// environment.
func testRetryOnSharedWorker(u user) {
	u.dev()
	u.fails(`KEY=mine farm run --id again --slurm "-J $JOB -c 1" --here -- sh -c 'test -e go && echo "[${KEY-}$SLURM_JOB_ID]"'`, "exit")
	u.start(`KEY=other exec farm worker --slurm "-J $JOB -c 1" --allow commands --allocations 1`)
	if got := u.sh("touch go; farm job retry again 2>&1"); !strings.Contains(got, "without your environment") {
		u.Errorf("the retry says %q", got)
	}
	if got := u.sh("farm job wait again && farm job results again"); got != "[]\n" {
		u.Errorf("the retry prints %q", got)
	}
}
