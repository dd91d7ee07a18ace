package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/tasks"
)

// This file runs a job with files while machines, nodes and the client die. The inputs are divided
// into phases, and the tasks of each phase wait at a gate. The harness opens one gate, kills
// something while these tasks finish, and goes on to the next gate. So the job cannot end before
// the last kill, however fast the machine is.

const (
	fileQueue = "files"
	// fileSlots is the number of slots that a job with files may use. The others are for the
	// traffic.
	fileSlots = 2 * machineSlots
)

// fileJob is a job of a program or command, whose client is a process.
type fileJob struct {
	*fileJobSpec
	harness *harness
	id      string
	dir     string // of the client
	inputs  int
	faults  []jobFault // one for each phase but the last
	args    []string   // of the client
	client  *childProcess
}

// A jobFault kills something during a job with files.
type jobFault struct {
	victim string // for the report
	inject func(j *fileJob, ctx context.Context, r *rand.Rand) error
}

var (
	killJobClient  = jobFault{"client", (*fileJob).killClient}
	killJobMachine = jobFault{"machine", (*fileJob).killMachine}
	killJobLeader  = jobFault{"leader", func(j *fileJob, ctx context.Context, r *rand.Rand) error {
		_, err := killLeader(ctx, j.harness, r)
		return err
	}}
	killJobFollower = jobFault{"follower", func(j *fileJob, ctx context.Context, r *rand.Rand) error {
		_, err := killNode(ctx, j.harness, r)
		return err
	}}
)

// phaseInputs returns the number of inputs that each gate holds. The last gate opens after the last
// fault.
func (j *fileJob) phaseInputs() int { return j.inputs/(len(j.faults)+1) + 1 }

// gatesPath returns the folder of the gate files, which programs and commands can read.
func (c *cluster) gatesPath() string { return filepath.Join(c.options.dir, "gates") }

// workPath returns the folder in which a machine runs programs and commands.
func (c *cluster) workPath(machine string) string {
	return filepath.Join(c.options.dir, "work", machine)
}

// duringFileJob returns the fault that kills machines, nodes and the client during a job.
func duringFileJob(spec *fileJobSpec) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		id := fmt.Sprintf("%s-%d", spec.kind, h.lastNumber.Add(1))
		j := &fileJob{fileJobSpec: spec, harness: h, id: id, dir: filepath.Join(h.dir, id), inputs: spec.inputs,
			faults: []jobFault{killJobMachine, killJobLeader, killJobClient, killJobFollower, killJobMachine, killJobLeader, killJobClient}}
		if h.scenario.short {
			j.inputs = 80
			j.faults = j.faults[:3]
		}
		shuffle(r, j.faults)
		if err := j.start(ctx); err != nil {
			return "", err
		}
		defer func() { _ = j.client.terminate(syscall.SIGKILL, stopTimeout) }()
		killed, err := j.injectFaults(ctx, r)
		if err == nil {
			err = j.check(ctx)
		}
		return fmt.Sprintf("%d inputs; killed: %s", j.inputs, strings.Join(killed, ", ")), err
	}
}

// start writes the files of the job, and starts its client.
func (j *fileJob) start(ctx context.Context) error {
	if _, err := j.harness.client().SetQueue(ctx, fileQueue, tasks.QueueChange{Concurrency: new(fileSlots)}); err != nil {
		return err
	}
	verb, args, err := j.prepare(j)
	if err != nil {
		return err
	}
	j.args = append([]string{verb, "--id", j.id, "--queue", fileQueue, "--use", "read:gates", "--out-dir", "out"}, args...)
	return j.startClient()
}

// startClient starts the farm command with j.args, in the folder of the job.
func (j *fileJob) startClient() error {
	stdout, err := os.Create(filepath.Join(j.dir, "stdout"))
	if err != nil {
		return err
	}
	defer stdout.Close()
	stderr, err := os.Create(filepath.Join(j.dir, "stderr"))
	if err != nil {
		return err
	}
	defer stderr.Close()
	c := j.harness.cluster
	binary, err := filepath.Abs(c.options.binary)
	if err != nil {
		return err
	}
	cmd := exec.Command(binary, j.args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = j.dir, stdout, stderr
	cmd.Env = append(os.Environ(), c.clientEnv()...)
	p, err := startProcess(cmd)
	if err == nil {
		j.client = p
	}
	return err
}

// injectFaults first kills the client while its job lacks most inputs. Each further fault follows
// the opening of a gate, while tasks finish. It returns the names of the victims.
func (j *fileJob) injectFaults(ctx context.Context, r *rand.Rand) (killed []string, err error) {
	if _, err := j.await(ctx, "the job has tasks", func(job *tasks.Job) bool { return job.Total > 0 }); err != nil {
		return nil, err
	}
	if err := j.killClient(ctx, r); err != nil {
		return nil, err
	}
	killed = []string{killJobClient.victim}
	for phase, jobFault := range j.faults {
		if err := j.openGate(phase); err != nil {
			return killed, err
		}
		// The results of all earlier phases, and up to half of this one.
		goal := uint64(max(phase*j.phaseInputs()+r.IntN(j.phaseInputs()/2), 1))
		if err := j.awaitPhase(ctx, goal); err != nil {
			return killed, err
		}
		if err := jobFault.inject(j, ctx, r); err != nil {
			return killed, err
		}
		if err := j.harness.cluster.awaitHealthy(ctx); err != nil {
			return killed, j.harness.reportUnhealthy(ctx, "after the kill of a "+jobFault.victim, err)
		}
		killed = append(killed, jobFault.victim)
	}
	return killed, j.openGate(len(j.faults))
}

func (j *fileJob) openGate(phase int) error {
	return os.WriteFile(filepath.Join(j.harness.cluster.gatesPath(), fmt.Sprint(j.id, ".", phase)), nil, 0o644)
}

// await waits until the job has a property. It fails if the client ends before that.
func (j *fileJob) await(ctx context.Context, what string, holds func(*tasks.Job) bool) (job *tasks.Job, err error) {
	reached := false
	err = j.harness.waitUntil(ctx, what, func() bool {
		ended := j.client.hasExited() // first, so that the job is read once more after the end
		now, err := j.harness.client().JobHandle(j.id).Get(ctx)
		job = now
		reached = err == nil && holds(job)
		return reached || ended
	})
	if err == nil && !reached {
		err = j.clientError()
	}
	return job, err
}

// clientError records that the client has ended unexpectedly, and returns that as an error.
func (j *fileJob) clientError() error {
	stderr, _ := os.ReadFile(filepath.Join(j.dir, "stderr"))
	err := fmt.Errorf("the client of job %s has ended with %v: %s", j.id, j.client.cmd.ProcessState, outputTail(stderr))
	j.harness.violate(promiseLive, "%v", err)
	return err
}

// awaitPhase waits for a number of results while some gates are closed. A change of the leader can
// reorder the inputs, so tasks of later phases can fill all slots and wait there. If the job stands
// still, awaitPhase therefore opens all gates until the goal is reached.
func (j *fileJob) awaitPhase(ctx context.Context, goal uint64) error {
	allGates := filepath.Join(j.harness.cluster.gatesPath(), j.id+".all")
	for done := uint64(0); done < goal; {
		since := time.Now()
		job, err := j.await(ctx, "the job has more results", func(job *tasks.Job) bool {
			return job.Done > done || time.Since(since) > healthTimeout/2
		})
		if err != nil {
			return err
		}
		if job.Done == done {
			j.harness.logf("job %s stands still after %d results: opening all gates", j.id, done)
			if err := os.WriteFile(allGates, nil, 0o644); err != nil {
				return err
			}
			err := j.awaitResults(ctx, goal)
			return errors.Join(err, os.Remove(allGates))
		}
		done = job.Done
	}
	return nil
}

// awaitResults waits for a number of results, as long as new ones arrive.
func (j *fileJob) awaitResults(ctx context.Context, goal uint64) error {
	for done := uint64(0); done < goal; {
		job, err := j.await(ctx, "the job has more results", func(job *tasks.Job) bool { return job.Done > done })
		if err != nil {
			return fmt.Errorf("%w; it needs %d: %+v", err, goal, job)
		}
		done = job.Done
	}
	return nil
}

// killClient kills the client, and starts it again with the same arguments.
func (j *fileJob) killClient(context.Context, *rand.Rand) error {
	if err := j.client.terminate(syscall.SIGKILL, stopTimeout); err != nil {
		return err
	}
	if _, by := j.client.exitStatus(); by != syscall.SIGKILL {
		return j.clientError()
	}
	j.reportProblems("after the kill of the client", j.outputProblems(filepath.Join(j.dir, "out"), nil))
	return j.startClient()
}

func (j *fileJob) reportProblems(when string, problems []string) {
	for _, p := range problems {
		j.harness.violate(promiseFiles, "job %s, %s: %s", j.id, when, p)
	}
}

// killMachine kills a machine in the middle of an attempt, and starts it again with the same
// folder.
func (j *fileJob) killMachine(ctx context.Context, r *rand.Rand) error {
	c := j.harness.cluster
	var victim *machine
	err := j.harness.waitUntil(ctx, "a machine runs a task of the job", func() bool {
		busy := slices.DeleteFunc(c.runningMachines(), func(m *machine) bool {
			return len(taskFilesIn(c.workPath(m.name))) == 0 || len(processesIn(c.workPath(m.name), "")) == 0
		})
		if len(busy) > 0 {
			victim = busy[r.IntN(len(busy))]
		}
		return victim != nil
	})
	if err != nil {
		return err
	}
	if err := j.harness.endMachine(ctx, victim, syscall.SIGKILL); err != nil {
		return err
	}
	if err := j.checkNoneLeft(ctx, "processes of the killed "+victim.name, func() []string { return processesIn(c.workPath(victim.name), "") }); err != nil {
		return err
	}
	return c.spawnMachine(victim.name)
}

// checkNoneLeft waits until the function list returns nothing, and records a violation if that does
// not happen.
func (j *fileJob) checkNoneLeft(ctx context.Context, what string, list func() []string) error {
	var left []string
	err := j.harness.waitUntil(ctx, "there are no "+what, func() bool {
		left = list()
		return len(left) == 0
	})
	if err != nil && ctx.Err() == nil {
		j.harness.violate(promiseBounded, "job %s has left %d %s: %q", j.id, len(left), what, left[:min(len(left), 5)])
	}
	return ctx.Err()
}

// processesIn describes the processes whose current folder is in dir, and whose command line
// contains a text.
func processesIn(dir, text string) (found []string) {
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	paths, _ := filepath.Glob("/proc/[0-9]*")
	for _, p := range paths {
		if cwd, err := os.Readlink(p + "/cwd"); err != nil || !strings.HasPrefix(cwd, dir+"/") {
			continue
		}
		if line, err := os.ReadFile(p + "/cmdline"); err == nil && strings.Contains(string(line), text) {
			found = append(found, filepath.Base(p)+" "+strings.ReplaceAll(string(line), "\x00", " "))
		}
	}
	return found
}

// taskFilesIn returns the paths of all files NAME.in and NAME.out below a folder. These are the
// inputs and outputs of tasks.
func taskFilesIn(dir string) (found []string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // folders vanish meanwhile
		if ext := filepath.Ext(path); ext == ".in" || ext == ".out" {
			found = append(found, path)
		}
		return nil
	})
	return found
}

// check records a violation if the job's results, or the files that it has left, are wrong.
func (j *fileJob) check(ctx context.Context) error {
	if _, err := j.checkResults(ctx); err != nil {
		return err
	}
	err := j.checkRelease(ctx)
	if err == nil {
		j.harness.recordCheck("job %s: each result and each file arrived once and whole; no process, folder or chunk is left", j.id)
	}
	return err
}

// checkResults waits until the client exits. It checks the results and the output files, and that
// no process or file of the job remains on the machines.
func (j *fileJob) checkResults(ctx context.Context) (*tasks.Job, error) {
	h, client := j.harness, j.harness.client()
	if err := j.awaitResults(ctx, uint64(j.inputs)); err != nil {
		return nil, err
	}
	if err := h.waitUntil(ctx, "the client ends", j.client.hasExited); err != nil {
		return nil, err
	}
	if code, _ := j.client.exitStatus(); code != 0 {
		return nil, j.clientError()
	}
	job, err := client.JobHandle(j.id).Wait(ctx)
	if err != nil {
		return nil, err
	}
	// The client has downloaded the files to "out". Download them once more, to "later".
	lines := []string{} // for outputProblems, nil would mean that the job still runs
	for result, err := range client.JobResultsWith(ctx, j.id, tasks.ResultOptions{OutDir: filepath.Join(j.dir, "later")}) {
		if err != nil {
			h.violate(promiseFiles, "%v", err)
			return nil, err
		}
		lines = append(lines, resultLine(result.Value))
	}
	if n := uint64(j.inputs); job.State != "succeeded" || job.Total != n || job.Done != n || len(lines) != j.inputs {
		h.violate(promiseOnce, "job %s has %d inputs, but %d results: %+v", j.id, n, len(lines), job)
	}
	printed, err := os.ReadFile(filepath.Join(j.dir, "stdout"))
	if want := j.printed(lines); err != nil || string(printed) != want {
		h.violate(promiseOnce, "the client of job %s has printed %d bytes, %.100q, instead of %d bytes, %.100q (%v)", j.id, len(printed), printed, len(want), want, err)
	}
	j.reportProblems("in the client's folder", j.outputProblems(filepath.Join(j.dir, "out"), lines))
	j.reportProblems("in a later download", j.outputProblems(filepath.Join(j.dir, "later"), lines))
	work := h.cluster.workPath("") // the parent of all work folders
	// A command that waits at a gate leaves "sleep" running in the background, which farm must end.
	return job, errors.Join(
		j.checkNoneLeft(ctx, "processes", func() []string { return processesIn(work, "sleep") }),
		j.checkNoneLeft(ctx, "files on the machines", func() []string { return taskFilesIn(work) }))
}

// checkRelease drops the tasks of the job. The farm must then have no chunk of their inputs and
// outputs.
func (j *fileJob) checkRelease(ctx context.Context) error {
	var outputs, inputs []byte // concatenated hashes of chunks
	for n := range j.inputs {
		var err error
		if outputs, err = appendHashes(outputs, filepath.Join(j.dir, "later"), strconv.Itoa(n)+".out"); err != nil {
			return err
		}
		if j.fileJobSpec != &programJobSpec { // only the program has input files
			continue
		}
		if inputs, err = appendHashes(inputs, j.dir, inputName(n)); err != nil {
			return err
		}
	}
	// If the farm did not know these hashes before the drop, their absence would prove nothing.
	if stored, err := j.countStored(ctx, outputs); err != nil || stored != len(outputs)/chunk.HashBytes {
		return errors.Join(err, fmt.Errorf("the farm has %d of the %d chunks that the outputs should have", stored, len(outputs)/chunk.HashBytes))
	}
	for _, err := range j.harness.client().DropAll(ctx, tasks.Filter{Job: j.id, State: tasks.Succeeded}) {
		if err != nil {
			return err
		}
	}
	stored, err := j.countStored(ctx, append(outputs, inputs...))
	if stored > 0 {
		j.harness.violate(promiseBounded, "the tasks of job %s are dropped, but the farm still has %d chunks of their files", j.id, stored)
	}
	return err
}

// appendHashes appends the hashes of the chunks of a bundle with one file.
func appendHashes(hashes []byte, dir, name string) ([]byte, error) {
	list, err := bundle.Scan(bundle.Source{Name: name, Path: filepath.Join(dir, name)})
	if err != nil {
		return nil, err
	}
	m, err := transfer.Describe(list)
	return append(hashes, m.GetHashes()...), err
}

// countStored returns how many of these chunks the leader has.
func (j *fileJob) countStored(ctx context.Context, hashes []byte) (stored int, err error) {
	for part := range slices.Chunk(hashes, transfer.MaxHashes*chunk.HashBytes) {
		err := j.harness.waitUntil(ctx, "the leader says which chunks it has", func() bool {
			leader := j.harness.cluster.leader(ctx)
			if leader == nil {
				return false
			}
			r, err := api.NewPartsClient(leader.conn).Offer(ctx, &api.OfferParts{Hashes: part})
			if err != nil || r.Error != nil {
				return false
			}
			// The reply lists the chunks that the leader lacks.
			stored += (len(part) - len(r.Hashes)) / chunk.HashBytes
			return true
		})
		if err != nil {
			return 0, err
		}
	}
	return stored, nil
}
