package slurm

import (
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

var inside = flag.String("inside", "", "the folder of the test, once it runs in its namespaces")

// workFolder is where the workers of the user keep their files. The test mounts a folder of its own
// there. It cannot cover all of /var/tmp, which may contain the checkout.
var workFolder = fmt.Sprint("/var/tmp/farm-", userID)

// enter prepares the namespaces. Slurm resolves names only if the machine has an address besides
// 127.0.0.1, and Open MPI needs a device besides lo. The shell stays as process 1, whose end is the
// end of all other processes.
const enter = `hostname localhost && ip link set lo up && ip address add 127.0.0.2/8 dev lo &&
	ip link add unwired up type bridge && ip address add 10.0.0.1/24 dev unwired && "$@"; exit $?`

const config = `ClusterName=test
SlurmctldHost=localhost(127.0.0.1)
SlurmUser=root
AuthInfo=socket=DIR/munge.socket
StateSaveLocation=DIR/state
SlurmdSpoolDir=DIR/spool-%n
SlurmctldPidFile=DIR/slurmctld.pid
SlurmdPidFile=DIR/slurmd-%n.pid
MailProg=/bin/true
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
TaskProlog=DIR/prolog
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
SlurmdParameters=config_overrides
DefMemPerCPU=1000
MinJobAge=3600
GresTypes=gpu
PreemptType=preempt/partition_prio
PreemptMode=CANCEL
NodeName=DEFAULT RealMemory=32000
NodeName=main NodeAddr=127.0.0.1 Port=7000 CPUs=32
NodeName=first NodeAddr=127.0.0.1 Port=7001 CPUs=2 Weight=1
NodeName=broken NodeAddr=127.0.0.1 Port=7002 CPUs=4 Weight=2
NodeName=last NodeAddr=127.0.0.1 Port=7003 CPUs=4 Weight=3
NodeName=one NodeAddr=127.0.0.1 Port=7004 CPUs=1
NodeName=whole NodeAddr=127.0.0.1 Port=7005 CPUs=2 Gres=gpu:2
NodeName=sick NodeAddr=127.0.0.1 Port=7020 CPUs=8 Weight=1
NodeName=well NodeAddr=127.0.0.1 Port=7021 CPUs=8 Weight=2
NodeName=gpu NodeAddr=127.0.0.1 Port=7010 CPUs=8 Gres=gpu:4
NodeName=sick[2-3] NodeAddr=127.0.0.1,127.0.0.1 Port=[7022-7023] CPUs=8 Weight=1
NodeName=spare NodeAddr=127.0.0.1 Port=7024 CPUs=32 Weight=2
NodeName=sick4,well4 NodeAddr=127.0.0.1,127.0.0.1 Port=[7025-7026] CPUs=1
PartitionName=full Nodes=sick4,well4
PartitionName=pair2 Nodes=sick2,spare
PartitionName=pair3 Nodes=sick3,spare
PartitionName=spare Nodes=spare
PartitionName=pair Nodes=sick,well
PartitionName=gpu Nodes=gpu
PartitionName=all Nodes=main Default=YES
PartitionName=short Nodes=first,broken,last
PartitionName=urgent Nodes=last PriorityTier=2
PartitionName=one Nodes=one
PartitionName=whole Nodes=whole
`

// prolog gives each job the variables of its site, and a folder on a local disk. SITE_KIND adds the
// folders of other sites.
const prolog = `#!/bin/sh
mkdir -p DIR/local/$SLURM_JOB_ID
echo export SLURM_TMPDIR=DIR/local/$SLURM_JOB_ID
echo export SITE_NAME=test
case $SITE_KIND in
filled)
	folder=DIR/local/job$SLURM_JOB_ID.d
	[ -d $folder ] || { mkdir -p $folder/tmp; echo staged >$folder/note; }
	printf 'export %s\n' FAST=$folder FAST_TMP=$folder/tmp TMPDIR=$folder/tmp LATER=DIR/local/later-$SLURM_JOB_ID;;
nameless)
	mkdir -p DIR/local/nameless
	echo export FAST=DIR/local/nameless;;
esac
`

// program needs 20 seconds for each input, which is more than the workers drain.
const program = `import ("farm"; "time")
func Slow(n int) (int, error) {
	steps := 0
	if _, err := farm.LoadCheckpoint(&steps); err != nil { return 0, err }
	for steps < 10 {
		time.Sleep(2 * time.Second)
		steps++
		if err := farm.SaveCheckpoint(steps); err != nil { return 0, err }
	}
	return n * n, nil
}
var total int
func Add(n int) int { total += n; return total }`

const inputs = 28

// solver stops early at SIGTERM, prints its partial result, and succeeds. It finishes only on the
// worker "last".
const solver = `trap 'echo partial; exit 0' TERM
touch "$0/$1"
while [ $FARM_WORKER != last ]; do sleep 1; done
echo whole`

// cluster is a Slurm whose machines differ only in their names.
type cluster struct {
	*testing.T
	dir string
}

func (c cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c cluster) run(program string, args ...string) string {
	c.Helper()
	cmd := exec.CommandContext(c.Context(), program, args...)
	cmd.Dir, cmd.Stderr = c.dir, os.Stderr
	out, err := cmd.Output()
	c.must(err)
	return strings.TrimSpace(string(out))
}

func (c cluster) await(what string, ok func() bool) {
	c.Helper()
	for end := time.Now().Add(4 * time.Minute); !ok(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(end) {
			c.Fatalf("not in time: %s", what)
		}
	}
	c.Log(time.Now().Format(time.TimeOnly), what)
}

func (c cluster) daemon(name, program string, args ...string) {
	log, err := os.Create(filepath.Join(c.dir, name+".log"))
	c.must(err)
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	c.must(cmd.Start())
}

func (c cluster) start() {
	c.Cleanup(func() {
		if logs, _ := filepath.Glob(c.dir + "/*.log"); c.Failed() {
			for _, name := range logs {
				text, _ := os.ReadFile(name)
				c.Logf("%s:\n%s", name, text)
			}
		}
	})
	account := fmt.Sprintf("scientist:*:%d:%[1]d::%s/home:/bin/sh\n", userID, c.dir)
	c.must(os.WriteFile(c.dir+"/passwd", []byte(read("/etc/passwd")+account), 0o644))
	c.run("mount", "--bind", "passwd", "/etc/passwd")
	c.run("sh", "-c", "mkdir home && mkdir -m 700 scratch && chown scientist home scratch && mkdir -m 1777 local")
	c.run("sh", "-c", "mknod gpu0 c 1 3 && mknod gpu1 c 1 5 && mknod gpu2 c 1 7 && mknod gpu3 c 1 8")
	c.must(os.WriteFile(c.dir+"/prolog", []byte(strings.ReplaceAll(prolog, "DIR/", c.dir+"/")), 0o755))
	c.run("mount", "--bind", "scratch", workFolder)
	c.must(os.WriteFile(c.dir+"/gres.conf", []byte("NodeName=whole Name=gpu File="+c.dir+"/gpu[0-1]\nNodeName=gpu Name=gpu File="+c.dir+"/gpu[0-3]\n"), 0o644))
	c.Setenv("FARM", c.dir+"/farm")
	c.Setenv("SLURM_CONF", c.dir+"/slurm.conf")
	c.must(os.WriteFile(c.dir+"/slurm.conf", []byte(strings.ReplaceAll(config, "DIR", c.dir)), 0o644))
	c.must(os.WriteFile(c.dir+"/munge.key", []byte(rand.Text()+rand.Text()), 0o600))
	c.daemon("munged", "munged", "--foreground", "--key-file", c.dir+"/munge.key", "--socket", c.dir+"/munge.socket", "--pid-file", c.dir+"/munge.pid", "--seed-file", c.dir+"/munge.seed")
	c.await("munged listens", func() bool { _, err := os.Stat(c.dir + "/munge.socket"); return err == nil })
	c.daemon("slurmctld", "slurmctld", "-D")
	for _, node := range []string{"main", "first", "broken", "last", "one", "whole", "sick", "well", "gpu", "sick2", "sick3", "sick4", "well4", "spare"} {
		c.daemon(node, "unshare", "--uts", "sh", "-c", `hostname "$0" && exec slurmd -D -N "$0"`, node)
	}
	c.await("Slurm is ready", func() bool { return c.run("sinfo", "--noheader", "--format", "%T") == "idle" })
}

// awaitEnd waits until an allocation has ended, and checks its state and why its worker has ended.
func (c cluster) awaitEnd(job, state, reason string) {
	c.Helper()
	var got string
	c.await("allocation "+job+" has ended", func() bool {
		for line := range strings.Lines(c.run("squeue", "--noheader", "--states", "all", "--format", "%A %T")) {
			if rest, ok := strings.CutPrefix(line, job+" "); ok {
				got = strings.TrimSpace(rest)
			}
		}
		return got != "RUNNING" && got != "COMPLETING"
	})
	log, err := os.ReadFile(c.dir + "/farm-worker-" + job + ".log")
	c.must(err)
	if got != state || !strings.Contains(string(log), `msg="this worker has ended" reason="`+reason) {
		c.Errorf("allocation %s is %s, want %s because %s", job, got, state, reason)
	}
	if state != "TIMEOUT" && !strings.Contains(string(log), "this worker has a lifetime") {
		c.Errorf("the worker of allocation %s has no lifetime", job)
	}
}

func TestSlurm(t *testing.T) {
	if *inside != "" {
		c := cluster{t, *inside}
		c.start()
		t.Run("outage", func(t *testing.T) { testOutage(newUser(cluster{t, c.dir}, "outage")) }) // alone, because it stops the controller
		t.Run("script", func(t *testing.T) {
			t.Parallel()
			testAllocations(cluster{t, c.dir})
		})
		testFleets(c)
		return
	}
	tier.Nightly(t)
	tier.NeedRoot(t)
	tier.NeedPrograms(t, "slurmctld", "slurmd", "sbatch", "munged", "unshare", "ip")
	tier.NeedPrograms(t, "modulecmd", "mpicc.openmpi", "busybox", "micromamba", "apptainer") // for the job scripts
	c := cluster{t, t.TempDir()}
	c.must(os.Chmod(filepath.Dir(c.dir), 0o755)) // munged insists that all users reach its socket
	c.must(os.Chmod(c.dir, 0o755))
	_, err := localfarm.Build(c.dir)
	c.must(err)
	c.must(os.MkdirAll(workFolder, 0o700))
	defer os.Remove(workFolder)
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--uts", "--pid", "--mount-proc", "--kill-child", "sh", "-c", enter, "sh", os.Args[0],
		"-test.v", "-test.timeout=24m", "-test.parallel=12", "-test.run="+flag.Lookup("test.run").Value.String(), "-inside", c.dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	c.must(cmd.Run())
}

func testAllocations(c cluster) {
	ctx, binary := c.Context(), c.dir+"/farm"
	nodes, err := localfarm.Start(ctx, localfarm.ClusterOptions{Dir: c.dir + "/nodes", Binary: binary, Args: []string{"--no-work"}})
	c.must(err)
	defer func() { c.must(nodes.Stop()) }()
	farm, err := tasks.Options{Token: nodes.Token()}.Dial(ctx, nodes.Addrs()...)
	c.must(err)
	defer farm.Close()
	token, _, err := farm.CreateToken(ctx, tasks.TokenOptions{Role: tasks.RoleWorker})
	c.must(err)
	c.must(os.WriteFile(c.dir+"/worker.token", []byte(token), 0o600))

	script, err := filepath.Abs("worker.sh")
	c.must(err)
	sbatch := func(options string, args ...string) string {
		return c.run("sbatch", slices.Concat(strings.Fields("--parsable --cpus-per-task=2 "+options),
			[]string{script, "--join", strings.Join(nodes.Addrs(), ","), "--token-file", "worker.token", "--slots", "2", "--idle-exit", "15s", "--drain-timeout", "2s"}, args)...)
	}
	job := make([]int, inputs)
	for i := range job {
		job[i] = i
	}
	m := farm.Map(tasks.Map{ID: "squares", Source: program, Call: "Slow", Chunk: 1, FoldNamespace: "total", FoldCall: "Add"}, tasks.Values(job))
	results := make(chan []string, 1)
	go func() {
		var list []string
		for value, err := range m.Results(ctx) {
			list = append(list, fmt.Sprint(string(value), " ", err))
		}
		results <- list
	}()
	array, short, unaware := sbatch("--array=1-2"), sbatch("--time=1"), sbatch("--time=1", "--lifetime", "0")
	solvers := startSolvers(c, farm, script, nodes.Addrs())
	c.await("each allocation has saved a checkpoint", func() bool {
		running, err := farm.List(ctx, tasks.Filter{Job: "squares", State: tasks.Running})
		c.must(err)
		workers := map[string]bool{}
		for _, i := range running {
			if i, err := farm.Get(ctx, i.ID); err == nil && i.CheckpointBytes > 0 {
				workers[i.Worker] = true
			}
		}
		return len(workers) == 4
	})
	for _, list := range []string{c.run("squeue", "--Format", "Command:500"), c.run("sh", "-c", "cat /proc/[0-9]*/cmdline; true")} {
		if strings.Contains(list, token) {
			c.Error("a command line has the token")
		}
	}
	cancelled := c.run("squeue", "--noheader", "--jobs", array+"_1", "--format", "%A")
	c.run("scancel", array+"_1")
	c.awaitEnd(cancelled, "CANCELLED", "it was asked to stop")
	c.run("scancel", solvers.cancelled)
	c.awaitEnd(solvers.cancelled, "CANCELLED", "it was asked to stop")
	c.awaitEnd(short, "COMPLETED", "the end of its lifetime")
	c.awaitEnd(unaware, "TIMEOUT", "it was asked to stop")
	c.awaitEnd(solvers.limited, "TIMEOUT", "it was asked to stop")
	solvers.finish()
	c.awaitEnd(array, "COMPLETED", "it has had no task") // the last job of an array has its ID

	got, sum := <-results, 0
	for i := range inputs {
		sum += i * i
		if len(got) != inputs || got[i] != fmt.Sprint(i*i, " <nil>") {
			c.Fatalf("the results are %q", got)
		}
	}
	folded, err := m.Fold(ctx)
	c.must(err)
	if string(folded.Value) != fmt.Sprint(sum) {
		c.Errorf("the sum is %s, want %d", folded.Value, sum)
	}
	checkAttempts(c, farm, "main-"+cancelled)
}

// solvers are two tasks without retries that run solver, each in an allocation of its own.
type solvers struct {
	cluster
	farm               *tasks.Client
	worker             []string // the script with its arguments
	cancelled, limited string   // the allocations; the tasks and their labels have the names of these fields
}

// startSolvers returns when both commands run.
func startSolvers(c cluster, farm *tasks.Client, script string, addrs []string) *solvers {
	token, _, err := farm.CreateToken(c.Context(), tasks.TokenOptions{Role: tasks.RoleWorker, Queues: []string{"solvers"}})
	c.must(err)
	c.must(os.WriteFile(c.dir+"/solvers.token", []byte(token), 0o600))
	marks := c.dir + "/marks"
	c.must(os.Mkdir(marks, 0o700))
	s := &solvers{cluster: c, farm: farm, worker: []string{script, "--join", strings.Join(addrs, ","), "--token-file", "solvers.token",
		"--allow", "commands", "--work-dir", c.dir + "/work", "--idle-exit", "15s"}}
	s.cancelled, s.limited = s.sbatch("--time=10", "--label", "cancelled=yes"), s.sbatch("--time=1", "--label", "limited=yes", "--lifetime", "0")
	for _, name := range []string{"cancelled", "limited"} {
		_, err := farm.Submit(c.Context(), tasks.Task{ID: name, Queue: "solvers", Labels: map[string]string{name: "yes"}, Command: []string{"sh", "-c", solver, marks, name}})
		c.must(err)
		c.await("solver "+name+" runs", func() bool { _, err := os.Stat(marks + "/" + name); return err == nil })
	}
	return s
}

func (s *solvers) sbatch(limit string, args ...string) string {
	return s.run("sbatch", slices.Concat([]string{"--parsable", "--cpus-per-task=2", limit}, s.worker, args)...)
}

// finish starts the last worker, and checks that both tasks have their whole result after one
// returned attempt.
func (s *solvers) finish() {
	last := s.sbatch("--time=10", "--name", "last", "--label", "cancelled=yes", "--label", "limited=yes")
	for name, job := range map[string]string{"cancelled": s.cancelled, "limited": s.limited} {
		i, err := s.farm.Wait(s.Context(), name)
		s.must(err)
		list, err := s.farm.Attempts(s.Context(), tasks.AttemptFilter{Task: name})
		s.must(err)
		returned := slices.ContainsFunc(list.Attempts, func(a tasks.AttemptSpan) bool { return a.Worker == "main-"+job && a.Outcome == "returned" })
		if !strings.Contains(string(i.Value), "whole") || i.Attempt != 2 || !returned {
			s.Errorf("solver %s has the result %s after %+v", name, i.Value, list.Attempts)
		}
		// Without this line, the end of the drain has returned a command that Slurm has not
		// signalled.
		if log, _ := os.ReadFile(s.dir + "/farm-worker-" + job + ".log"); !strings.Contains(string(log), "a signal from outside has disturbed a command") {
			s.Errorf("no signal has disturbed solver %s", name)
		}
	}
	s.run("scancel", last)
}

// checkAttempts checks that no attempt has failed or was lost, and that a worker has returned some.
func checkAttempts(c cluster, farm *tasks.Client, worker string) {
	list, err := farm.List(c.Context(), tasks.Filter{Job: "squares", Limit: 1000})
	c.must(err)
	outcomes := map[string]int{}
	for _, i := range list {
		attempts, err := farm.Attempts(c.Context(), tasks.AttemptFilter{Task: i.ID})
		c.must(err)
		for _, a := range attempts.Attempts {
			outcomes[a.Worker+" "+a.Outcome]++
			if a.Cause != "" && a.Outcome != "returned" {
				c.Errorf("task %s: %+v", i.ID, a)
			}
		}
	}
	c.Log(outcomes)
	if outcomes[worker+" returned"] == 0 {
		c.Errorf("worker %s has returned no attempt", worker)
	}
}
