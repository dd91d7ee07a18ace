package batch

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// step has variables that srun gives a worker in an allocation with 8 CPUs, 4 GPUs and 8000 MiB.
var step = strings.Fields(`SLURM_JOB_ID=7 SLURM_CPUS_ON_NODE=8 SLURM_MEM_PER_NODE=8000 SLURM_GPUS_ON_NODE=4 SLURM_STEP_GPUS=4,5,6,7
	SLURM_STEP_ID=0 SLURM_NTASKS=1 SLURM_SRUN_COMM_PORT=9 SLURM_CPU_BIND=none SLURM_OVERLAP=1 SRUN_DEBUG=2`)

func allocationWith(ofJob string) *Allocation {
	return Read(slices.Concat(step, Wrap(strings.Fields(ofJob))))
}

func TestVariables(t *testing.T) {
	for _, c := range []struct {
		job   string
		share Share
		want  string // without the prefix SLURM_, and without the ID
	}{
		{"SLURM_CPUS_PER_TASK=8 SLURM_MEM_PER_NODE=8000", Share{CPUs: 8},
			"CPUS_ON_NODE=8 CPUS_PER_TASK=8 GPUS_ON_NODE=4 JOB_GPUS=4,5,6,7 MEM_PER_NODE=8000"},
		{"SLURM_CPUS_PER_TASK=8 SLURM_MEM_PER_NODE=8000", Share{CPUs: 2},
			"CPUS_ON_NODE=2 CPUS_PER_TASK=2 GPUS_ON_NODE=4 JOB_CPUS_PER_NODE=2 JOB_GPUS=4,5,6,7 MEM_PER_NODE=2000 NPROCS=1 NTASKS=1 OVERLAP=1 TASKS_PER_NODE=1 SRUN_CPUS_PER_TASK=2"},
		{"SLURM_NTASKS=4 SLURM_CPUS_PER_TASK=2 SLURM_GPUS_PER_TASK=a100:1 SLURM_MEM_PER_CPU=1000", Share{CPUs: 4, Memory: 1 << 30, GPUs: []int{1, 3}},
			"CPUS_ON_NODE=4 CPUS_PER_TASK=2 GPUS_ON_NODE=2 GPUS_PER_TASK=a100:1 JOB_CPUS_PER_NODE=4 JOB_GPUS=5,7 MEM_PER_CPU=256 NPROCS=2 NTASKS=2 TASKS_PER_NODE=2 SRUN_CPUS_PER_TASK=2"},
	} {
		env := slices.DeleteFunc(allocationWith(c.job).Variables(c.share), func(v string) bool { return v == "SLURM_JOB_ID=7" })
		if got := strings.ReplaceAll(strings.Join(env, " "), "SLURM_", ""); got != c.want {
			t.Errorf("%+v of %s:\n%s, want\n%s", c.share, c.job, got, c.want)
		}
	}
}

// The steps of inputs that run side by side would otherwise wait for each other.
func TestStepsStayInTheirShare(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	for range 200 {
		tasks := 1 << r.IntN(4)
		job := "SLURM_NTASKS=" + strconv.Itoa(tasks) + " SLURM_CPUS_PER_TASK=" + strconv.Itoa(8/tasks) + []string{"", " SLURM_MEM_PER_NODE=0", " SLURM_MEM_PER_CPU=1000"}[r.IntN(3)]
		share := Share{CPUs: 1 + r.IntN(8)}
		env := variables{}
		for _, v := range allocationWith(job).Variables(share) {
			name, value, _ := strings.Cut(v, "=")
			env[name] = value
		}
		cpus := env.number("SLURM_NTASKS") * env.number("SLURM_CPUS_PER_TASK")
		if cpus < 1 || cpus > share.CPUs {
			t.Errorf("%s: a step of %d CPUs takes %d", job, share.CPUs, cpus)
		}
		if mib := env.number("SLURM_MEM_PER_NODE") + share.CPUs*env.number("SLURM_MEM_PER_CPU"); mib != 1000*share.CPUs {
			t.Errorf("%s: a step of %d CPUs takes %d MiB", job, share.CPUs, mib)
		}
	}
}

func TestOthers(t *testing.T) {
	a := Read(append(Wrap([]string{"BASH_FUNC_f%%=() { a=1\n}"}), "KEY=x", "FARM_WORKER_TOKEN=t", "SLURM_JWT=j", "SLURM_JOB_ID=7"))
	want := []string{"BASH_FUNC_f%%=() { a=1\n}", "ENVIRONMENT=BATCH", "HOSTNAME=lab1", "KEY=x", "SLURM_JWT=j"}
	if got := a.Others("lab1"); !slices.Equal(got, want) {
		t.Errorf("the other variables are %q, want %q", got, want)
	}
	if got := a.Variables(Share{CPUs: 1}); !slices.Equal(got, []string{"SLURM_JOB_ID=7"}) {
		t.Errorf("the variables of Slurm are %q", got)
	}
}

func TestSitePaths(t *testing.T) {
	user := strings.Fields("TOOL=/opt/tool-7 WORK=/work/ann LOCAL=/local/6")
	site := strings.Fields(`TOOL=/opt/tool-7 WORK=/work/ann LOCAL=/local/7 PWD=/home/7 A=/s/job7.x B=/s/17 C=/s/71 NUMBER=7
		SLURM_SUBMIT_DIR=/home/7 SLURM_TMPDIR=/tmp`)
	a := Read(slices.Concat(step, site, Wrap([]string{"SLURM_SUBMIT_DIR=/home/7"}), []string{Known(user)}))
	want := []SitePath{{"A", "/s/job7.x", true}, {"B", "/s/17", false}, {"C", "/s/71", false}, {"LOCAL", "/local/7", true}, {"SLURM_TMPDIR", "/tmp", false}}
	if got := a.SitePaths(); !slices.Equal(got, want) {
		t.Errorf("the site has set %v, want %v", got, want)
	}
	const mountinfo = `7 1 8:7 / / rw - ext4 /dev/sda7 rw
31 7 8:2 /containers/7/.7 /tmp rw - xfs /dev/sdb rw
32 7 8:2 /volumes/a7b /data/7 rw - xfs /dev/sdb rw
`
	if got := a.JobMounts(mountinfo); !slices.Equal(got, []string{"/tmp"}) {
		t.Errorf("the job has the mounts %q", got)
	}
}

func TestProlog(t *testing.T) {
	a := Read(append([]string{"LOCAL=/it's/7"}, step...))
	for _, c := range []struct {
		task, want string
		alarm      bool
	}{
		{"LOCAL=/it's/7 SLURM_STEP_GPUS=5,7", "export LOCAL=/own $x\n/own $x\n", false},
		{"LOCAL=/chosen SLURM_STEP_GPUS=7", "/chosen\n", false},
		{"LOCAL=/chosen SLURM_STEP_GPUS=5,6", "/chosen\n", true},
		{"LOCAL=/it's/8 SLURM_STEP_GPUS=6 SLURM_JOB_ID=8", "/it's/8\n", false},
		{"LOCAL=/it's/7 SLURM_JOB_ID=8", "/it's/7\n", false}, // some sites give all jobs the same path
	} {
		dir := t.TempDir()
		p := Prolog{Paths: map[string]string{"LOCAL": "/own $x"}, Share: Share{GPUs: []int{1, 3}}, Alarm: dir + "/alarm", Next: "env"}
		cmd := exec.Command("sh", "-c", "("+PrologProgram+") | sed -n '/^export/p; s/^LOCAL=//p'")
		cmd.Env = slices.Concat([]string{"SLURM_JOB_ID=7"}, a.PrologVariables(p), strings.Fields(c.task))
		if out, err := cmd.Output(); err != nil || string(out) != c.want {
			t.Errorf("%s: the output is %q (%v), want %q", c.task, out, err, c.want)
		}
		if _, err := os.Stat(p.Alarm); (err == nil) != c.alarm {
			t.Errorf("%s: the look for the alarm returns %v", c.task, err)
		}
	}
	if got := a.PrologVariables(Prolog{Share: Share{GPUs: []int{0, 1, 2, 3}}}); got != nil {
		t.Errorf("an input with all GPUs and no folders has the prolog %q", got)
	}
}
