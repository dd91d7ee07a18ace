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
	*fileWork
	x       *run
	id      string
	dir     string // of the client
	inputs  int
	strikes []strike // one for each phase but the last
	args    []string
	client  *childProcess
}

// A strike kills something during a job with files.
type strike struct {
	what string
	kill func(j *fileJob, ctx context.Context, r *rand.Rand) error
}

var (
	strikeClient  = strike{"client", (*fileJob).killClient}
	strikeMachine = strike{"machine", (*fileJob).killMachine}
	strikeLeader  = strike{"leader", func(j *fileJob, ctx context.Context, r *rand.Rand) error {
		_, err := killLeader(ctx, j.x, r)
		return err
	}}
	strikeFollower = strike{"follower", func(j *fileJob, ctx context.Context, r *rand.Rand) error {
		_, err := killNode(ctx, j.x, r)
		return err
	}}
)

// phaseInputs returns the number of inputs that each gate holds. The last gate opens after the last
// strike.
func (j *fileJob) phaseInputs() int { return j.inputs/(len(j.strikes)+1) + 1 }

func (c *cluster) gatesPath() string { return filepath.Join(c.options.dir, "gates") }

func (c *cluster) workPath(machine string) string {
	return filepath.Join(c.options.dir, "work", machine)
}

// duringFileJob returns the fault that kills machines, nodes and the client during a job.
func duringFileJob(w *fileWork) func(context.Context, *run, *rand.Rand) (string, error) {
	return func(ctx context.Context, x *run, r *rand.Rand) (string, error) {
		id := fmt.Sprintf("%s-%d", w.kind, x.lastNumber.Add(1))
		j := &fileJob{fileWork: w, x: x, id: id, dir: filepath.Join(x.dir, id), inputs: w.inputs,
			strikes: []strike{strikeMachine, strikeLeader, strikeClient, strikeFollower, strikeMachine, strikeLeader, strikeClient}}
		if x.scenario.short {
			j.inputs, j.strikes = 80, j.strikes[:3]
		}
		r.Shuffle(len(j.strikes), func(a, b int) { j.strikes[a], j.strikes[b] = j.strikes[b], j.strikes[a] })
		if err := j.start(ctx); err != nil {
			return "", err
		}
		defer func() { _ = j.client.terminate(syscall.SIGKILL, stopLimit) }()
		killed, err := j.strikeAll(ctx, r)
		if err == nil {
			err = j.check(ctx)
		}
		return fmt.Sprintf("%d inputs; killed: %s", j.inputs, strings.Join(killed, ", ")), err
	}
}

func (j *fileJob) start(ctx context.Context) error {
	if _, err := j.x.load.clients[0].SetQueue(ctx, fileQueue, tasks.QueueChange{Concurrency: new(fileSlots)}); err != nil {
		return err
	}
	verb, args, err := j.prepare(j)
	if err != nil {
		return err
	}
	j.args = append([]string{verb, "--id", j.id, "--queue", fileQueue, "--use", "read:gates", "--out-dir", "out"}, args...)
	return j.startClient()
}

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
	c := j.x.cluster
	binary, err := filepath.Abs(c.options.binary)
	if err != nil {
		return err
	}
	cmd := exec.Command(binary, j.args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = j.dir, stdout, stderr
	cmd.Env = append(os.Environ(), "FARM_ADDR="+strings.Join(c.proxyAddrs(), ","), "FARM_TOKEN="+c.token.Text())
	p, err := startProcess(cmd)
	if err == nil {
		j.client = p
	}
	return err
}

// strikeAll first kills the client while its job lacks most inputs. Each further strike follows the
// opening of a gate, while tasks finish. It returns the names of the victims.
func (j *fileJob) strikeAll(ctx context.Context, r *rand.Rand) (killed []string, err error) {
	if _, err := j.await(ctx, "the job has tasks", func(job *tasks.Job) bool { return job.Total > 0 }); err != nil {
		return nil, err
	}
	if err := j.killClient(ctx, r); err != nil {
		return nil, err
	}
	killed = []string{strikeClient.what}
	for phase, s := range j.strikes {
		if err := j.openGate(phase); err != nil {
			return killed, err
		}
		// The results of all earlier phases, and up to half of this one.
		goal := uint64(max(phase*j.phaseInputs()+r.IntN(j.phaseInputs()/2), 1))
		if err := j.awaitPhase(ctx, goal); err != nil {
			return killed, err
		}
		if err := s.kill(j, ctx, r); err != nil {
			return killed, err
		}
		if err := j.x.cluster.awaitHealthy(ctx); err != nil {
			return killed, j.x.reportUnhealthy(ctx, "after the kill of a "+s.what, err)
		}
		killed = append(killed, s.what)
	}
	return killed, j.openGate(len(j.strikes))
}

func (j *fileJob) openGate(phase int) error {
	return os.WriteFile(filepath.Join(j.x.cluster.gatesPath(), fmt.Sprint(j.id, ".", phase)), nil, 0o644)
}

// await waits until the job has a property. It fails if the client ends before that.
func (j *fileJob) await(ctx context.Context, what string, holds func(*tasks.Job) bool) (job *tasks.Job, err error) {
	reached := false
	err = j.x.waitUntil(ctx, what, func() bool {
		ended := j.client.hasExited()
		now, err := j.x.load.clients[0].JobHandle(j.id).Get(ctx)
		job, reached = now, err == nil && holds(now)
		return reached || ended
	})
	if err == nil && !reached {
		err = j.clientError()
	}
	return job, err
}

func (j *fileJob) clientError() error {
	stderr, _ := os.ReadFile(filepath.Join(j.dir, "stderr"))
	err := fmt.Errorf("the client of job %s has ended with %v: %s", j.id, j.client.cmd.ProcessState, stderr[max(len(stderr)-2000, 0):])
	j.x.violate(promiseLive, "%v", err)
	return err
}

// awaitPhase waits for a number of results while some gates are closed. A change of the leader can
// reorder the inputs, so tasks of later phases can fill all slots and wait there. If the job stands
// still, awaitPhase therefore opens all gates until the goal is reached.
func (j *fileJob) awaitPhase(ctx context.Context, goal uint64) error {
	allGates := filepath.Join(j.x.cluster.gatesPath(), j.id+".all")
	for done := uint64(0); done < goal; {
		since := time.Now()
		job, err := j.await(ctx, "the job has more results", func(job *tasks.Job) bool {
			return job.Done > done || time.Since(since) > healthLimit/2
		})
		if err != nil {
			return err
		}
		if job.Done == done {
			j.x.logf("job %s stands still after %d results: opening all gates", j.id, done)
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
	if err := j.client.terminate(syscall.SIGKILL, stopLimit); err != nil {
		return err
	}
	if _, by := j.client.exitStatus(); by != syscall.SIGKILL {
		return j.clientError()
	}
	j.report("after the kill of the client", j.outputProblems(filepath.Join(j.dir, "out"), nil))
	return j.startClient()
}

func (j *fileJob) report(when string, problems []string) {
	for _, p := range problems {
		j.x.violate(promiseFiles, "job %s, %s: %s", j.id, when, p)
	}
}

// killMachine kills a machine in the middle of an attempt, and starts it again with the same
// folder.
func (j *fileJob) killMachine(ctx context.Context, r *rand.Rand) error {
	c := j.x.cluster
	var victim *machine
	err := j.x.waitUntil(ctx, "a machine runs a task of the job", func() bool {
		busy := slices.DeleteFunc(c.runningMachines(), func(m *machine) bool {
			return len(leftovers(c.workPath(m.name))) == 0 || len(processesIn(c.workPath(m.name), "")) == 0
		})
		if len(busy) > 0 {
			victim = busy[r.IntN(len(busy))]
		}
		return victim != nil
	})
	if err != nil {
		return err
	}
	if err := j.x.endMachine(ctx, victim, syscall.SIGKILL); err != nil {
		return err
	}
	if err := j.awaitNone(ctx, "processes of the killed "+victim.name, func() []string { return processesIn(c.workPath(victim.name), "") }); err != nil {
		return err
	}
	return c.spawnMachine(victim.name)
}

// awaitNone reports a violation unless a list becomes empty.
func (j *fileJob) awaitNone(ctx context.Context, what string, list func() []string) error {
	var left []string
	err := j.x.waitUntil(ctx, "there are no "+what, func() bool {
		left = list()
		return len(left) == 0
	})
	if err != nil && ctx.Err() == nil {
		j.x.violate(promiseBounded, "job %s has left %d %s: %q", j.id, len(left), what, left[:min(len(left), 5)])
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

// leftovers returns the paths of all files NAME.in and NAME.out below a folder. These are the
// inputs and outputs of tasks.
func leftovers(dir string) (found []string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // folders vanish meanwhile
		if ext := filepath.Ext(path); ext == ".in" || ext == ".out" {
			found = append(found, path)
		}
		return nil
	})
	return found
}

// check returns an error if the job's results, or the files that it has left, are wrong.
func (j *fileJob) check(ctx context.Context) error {
	if _, err := j.checkResults(ctx); err != nil {
		return err
	}
	err := j.checkRelease(ctx)
	if err == nil {
		j.x.checked("job %s: each result and each file arrived once and whole; no process, folder or chunk is left", j.id)
	}
	return err
}

// checkResults waits until the client exits. It checks the results and the output files, and that
// no process or file of the job remains on the machines.
func (j *fileJob) checkResults(ctx context.Context) (*tasks.Job, error) {
	x, cl := j.x, j.x.load.clients[0]
	if err := j.awaitResults(ctx, uint64(j.inputs)); err != nil {
		return nil, err
	}
	if err := x.waitUntil(ctx, "the client ends", j.client.hasExited); err != nil {
		return nil, err
	}
	if code, _ := j.client.exitStatus(); code != 0 {
		return nil, j.clientError()
	}
	job, err := cl.JobHandle(j.id).Wait(ctx)
	if err != nil {
		return nil, err
	}
	lines := []string{}
	for result, err := range cl.JobResultsWith(ctx, j.id, tasks.ResultOptions{OutDir: filepath.Join(j.dir, "later")}) {
		if err != nil {
			x.violate(promiseFiles, "%v", err)
			return nil, err
		}
		lines = append(lines, resultLine(result.Value))
	}
	if n := uint64(j.inputs); job.State != "succeeded" || job.Total != n || job.Done != n || len(lines) != j.inputs {
		x.violate(promiseOnce, "job %s has %d inputs, but %d results: %+v", j.id, n, len(lines), job)
	}
	printed, err := os.ReadFile(filepath.Join(j.dir, "stdout"))
	if want := j.printed(lines); err != nil || string(printed) != want {
		x.violate(promiseOnce, "the client of job %s has printed %d bytes, %.100q, instead of %d bytes, %.100q (%v)", j.id, len(printed), printed, len(want), want, err)
	}
	j.report("in the client's folder", j.outputProblems(filepath.Join(j.dir, "out"), lines))
	j.report("in a later download", j.outputProblems(filepath.Join(j.dir, "later"), lines))
	work := x.cluster.workPath("") // the parent of all work folders
	return job, errors.Join(
		j.awaitNone(ctx, "processes", func() []string { return processesIn(work, "sleep") }),
		j.awaitNone(ctx, "files on the machines", func() []string { return leftovers(work) }))
}

// checkRelease drops the tasks of the job. The farm must then have no chunk of their inputs and
// outputs.
func (j *fileJob) checkRelease(ctx context.Context) error {
	var outputs, inputs []byte
	for n := range j.inputs {
		name := strconv.Itoa(n) + ".out"
		var err error
		// Only the program has input files.
		if outputs, err = appendHashes(outputs, filepath.Join(j.dir, "later"), name); err == nil && j.fileWork == &programWork {
			inputs, err = appendHashes(inputs, j.dir, inputName(n))
		}
		if err != nil {
			return err
		}
	}
	if stored, err := j.countStored(ctx, outputs); err != nil || stored != len(outputs)/chunk.HashBytes {
		return errors.Join(err, fmt.Errorf("the farm has %d of the %d chunks that the outputs should have", stored, len(outputs)/chunk.HashBytes))
	}
	for _, err := range j.x.load.clients[0].DropAll(ctx, tasks.Filter{Job: j.id, State: tasks.Succeeded}) {
		if err != nil {
			return err
		}
	}
	stored, err := j.countStored(ctx, append(outputs, inputs...))
	if stored > 0 {
		j.x.violate(promiseBounded, "the tasks of job %s are dropped, but the farm still has %d chunks of their files", j.id, stored)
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
		err := j.x.waitUntil(ctx, "the leader says which chunks it has", func() bool {
			leader := j.x.cluster.leader(ctx)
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
