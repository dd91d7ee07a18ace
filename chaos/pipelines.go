package chaos

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"farm/tasks"
)

// The scenario "pipelines" has four stages: clean, square, gather and total. The third one groups the
// inputs by their last digit. The first stage writes half
// of a file, waits at the gate of its phase, and ends the file and its output with a word that
// differs for each attempt. The later stages copy all that they get into their own output. So the
// total shows from which attempts its parts come. The last input fails at its gate until it is
// repaired.

// cleanScript has three placeholders. GATES begins the paths of the gate files, PHASE is the number
// of inputs in a phase, and LAST is the last input.
const cleanScript = `#!/bin/sh
echo begun >$1.out
until [ -e 'GATES'.$(($1 / PHASE)) ] || [ -e 'GATES'.all ]; do sleep 0.1; done
[ $1 != LAST ] || [ -e 'GATES'.repaired ] || exit 1
read id </proc/sys/kernel/random/uuid || id=$$.$FARM_ATTEMPT
echo $id >>$1.out
echo $1 $id
`

const squareScript = `#!/bin/sh
read n id
echo $(($n * $n)) $(cat $n.out) >$n.square
echo $1 $n $id
`

const gatherScript = `#!/bin/sh
while read input n id; do echo $input $n $id $(cat $n.square); done >$1.group
`

const totalScript = `#!/bin/sh
cat *.group | sort -n
`

// totalOf returns the expected output of the last stage, computed with a plain loop from the output
// of the first stage.
func totalOf(cleaned string) string {
	var total strings.Builder
	n := 0
	for line := range strings.Lines(cleaned) {
		id := strings.TrimSpace(strings.TrimPrefix(line, fmt.Sprint(n, " ")))
		fmt.Fprintln(&total, n, n, id, n*n, "begun", id)
		n++
	}
	return total.String()
}

// pipeline is a run of these stages. Its embedded fileJob has the ID of the second stage, and so
// watches the progress of that stage. Its client process runs the last stage.
type pipeline struct {
	*fileJob
	clean, gather, total string // IDs of the other stages
}

// farmCommand runs the farm command on some farm, and returns its standard output.
type farmCommand func(ctx context.Context, args ...string) (string, error)

// duringPipeline is the fault that kills a machine, the leader and the client during a pipeline,
// and takes a backup.
func duringPipeline(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n := h.lastNumber.Add(1)
	p := &pipeline{clean: fmt.Sprint("clean-", n), gather: fmt.Sprint("gather-", n), total: fmt.Sprint("total-", n)}
	id := fmt.Sprint("square-", n)
	// A jobFault usually kills something when a gate has opened. This one takes a backup instead.
	backUp := jobFault{"nothing, for a backup", func(_ *fileJob, ctx context.Context, _ *rand.Rand) error { return p.backUp(ctx) }}
	p.fileJob = &fileJob{fileJobSpec: &commandJobSpec, harness: h, id: id, dir: filepath.Join(h.dir, id), inputs: 1_000,
		faults: []jobFault{killJobMachine, killJobLeader, backUp, killJobClient, killJobLeader, killJobFollower}}
	if h.scenario.short {
		p.inputs = 60
		p.faults = p.faults[:4]
	}
	shuffle(r, p.faults)
	if err := p.submit(ctx); err != nil {
		return "", err
	}
	defer func() { _ = p.client.terminate(syscall.SIGKILL, stopTimeout) }()
	killed, err := p.injectFaults(ctx, r)
	if err != nil {
		return "", err
	}
	for _, step := range []func(context.Context) error{p.checkSkipped, p.repair, p.restore} {
		if err := step(ctx); err != nil {
			return "", err
		}
	}
	h.recordCheck("job %s: no total before the repair, and afterwards that of a plain loop, also in a restored farm", p.total)
	return fmt.Sprintf("%d inputs; killed: %s", p.inputs, strings.Join(killed, ", ")), nil
}

// gates returns the beginning of the paths of the gate files.
func (p *pipeline) gates() string { return filepath.Join(p.harness.cluster.gatesPath(), p.id) }

// submit submits the first three stages, and starts the client of the last one.
func (p *pipeline) submit(ctx context.Context) error {
	// The limit keeps slots free for the second stage while the first one waits at a gate.
	if _, err := p.harness.client().SetQueue(ctx, fileQueue, tasks.QueueChange{Concurrency: new(fileSlots)}); err != nil {
		return err
	}
	last := fmt.Sprint(p.inputs - 1)
	clean := strings.NewReplacer("GATES", p.gates(), "PHASE", fmt.Sprint(p.phaseInputs()), "LAST", last).Replace(cleanScript)
	table := []byte("n,digit\n")
	for n := range p.inputs {
		table = fmt.Appendf(table, "%d,%d\n", n, n%10)
	}
	files := map[string][]byte{
		"inputs.csv": table, "clean": []byte(clean), "square": []byte(squareScript), "gather": []byte(gatherScript), "total": []byte(totalScript),
	}
	if err := writeFiles(p.dir, files); err != nil {
		return err
	}
	if _, err := p.onCluster(ctx, "run", "--detach", "--id", p.clean, "--queue", fileQueue, "--in", "inputs.csv", "--", "./clean", "{n}"); err != nil {
		return err
	}
	if _, err := p.onCluster(ctx, "run", "--detach", "--id", p.id, "--from", p.clean, "--", "./square", "{n}"); err != nil {
		return err
	}
	if _, err := p.onCluster(ctx, "run", "--detach", "--id", p.gather, "--from", p.id, "--group-by", "{digit}", "--", "./gather", "{digit}"); err != nil {
		return err
	}
	p.args = []string{"run", "--id", p.total, "--from-all", p.gather, "--", "./total"}
	return p.startClient()
}

// onCluster is the farmCommand for the cluster of the run.
func (p *pipeline) onCluster(ctx context.Context, args ...string) (string, error) {
	return p.command(ctx, p.dir, p.harness.cluster.clientEnv(), args)
}

// onRestoredFarm is the farmCommand for the local farm that restore creates from the backup.
func (p *pipeline) onRestoredFarm(ctx context.Context, args ...string) (string, error) {
	return p.command(ctx, p.restoredDir(), nil, args)
}

func (p *pipeline) restoredDir() string { return p.dir + "-restored" }

func (p *pipeline) command(ctx context.Context, dir string, env, args []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*healthTimeout)
	defer cancel()
	cmd := p.harness.localCommand(ctx, dir, args...)
	var stderr bytes.Buffer
	cmd.Env = append(cmd.Env, env...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("farm %q: %w: %s", args, err, &stderr)
	}
	return string(out), nil
}

// backUp takes a backup while inputs of the first stage run, and all stages have tasks that wait.
func (p *pipeline) backUp(ctx context.Context) error {
	if err := os.Mkdir(p.restoredDir(), 0o700); err != nil {
		return err
	}
	err := p.harness.waitUntil(ctx, "the last stage has its task", func() bool {
		j, err := p.harness.client().JobHandle(p.total).Get(ctx)
		return err == nil && j.State == "running"
	})
	if err != nil {
		return err
	}
	_, err = p.onCluster(ctx, "backup", filepath.Join(p.restoredDir(), "backup"))
	return err
}

// checkSkipped checks the end of the pipeline before the repair. The second stage must skip the bad
// input, and the client of the last stage must fail, name the first stage, and print no total.
func (p *pipeline) checkSkipped(ctx context.Context) error {
	if err := p.awaitResults(ctx, uint64(p.inputs-1)); err != nil {
		return err
	}
	if err := p.harness.waitUntil(ctx, "the client ends", p.client.hasExited); err != nil {
		return err
	}
	stdout, _ := os.ReadFile(filepath.Join(p.dir, "stdout"))
	stderr, _ := os.ReadFile(filepath.Join(p.dir, "stderr"))
	if code, _ := p.client.exitStatus(); code != 1 || len(stdout) > 0 || !bytes.Contains(stderr, []byte(p.clean)) {
		p.harness.violate(promiseStages, "job %s has a bad input, but the last client has ended with code %d, and printed %.200q and %.500q", p.clean, code, stdout, stderr)
	}
	j, err := p.harness.client().JobHandle(p.id).Wait(ctx)
	if err != nil {
		return err
	}
	if j.Done != uint64(p.inputs-1) || j.Skipped != 1 || j.FailedTasks() != 0 {
		p.harness.violate(promiseStages, "job %s must skip one of %d inputs: %+v", p.id, p.inputs, j)
	}
	if j, err = p.harness.client().JobHandle(p.gather).Wait(ctx); err != nil {
		return err
	}
	if j.Done != j.Inputs-1 || j.Skipped != 1 {
		p.harness.violate(promiseStages, "job %s must skip only the group of the bad input: %+v", p.gather, j)
	}
	return nil
}

// repair ends the fault of the bad input, and retries the stage in the middle.
func (p *pipeline) repair(ctx context.Context) error {
	if err := os.WriteFile(p.gates()+".repaired", nil, 0o644); err != nil {
		return err
	}
	if _, err := p.onCluster(ctx, "job", "retry", p.id); err != nil {
		return err
	}
	return p.checkTotal(ctx, "after a retry", p.onCluster)
}

// restore lets the pipeline in the backup finish on a local farm.
func (p *pipeline) restore(ctx context.Context) error {
	for _, args := range [][]string{{"restore", "backup"}, {"restore", "--unpause"}} {
		if _, err := p.onRestoredFarm(ctx, args...); err != nil {
			return err
		}
	}
	if err := p.checkTotal(ctx, "in the restored farm", p.onRestoredFarm); err != nil {
		return err
	}
	return os.RemoveAll(p.restoredDir())
}

// checkTotal waits for the last stage, and compares its output with a plain loop.
func (p *pipeline) checkTotal(ctx context.Context, when string, farm farmCommand) error {
	total, err := farm(ctx, "job", "results", p.total)
	if err != nil {
		p.harness.violate(promiseLive, "%s: %v", when, err)
		return err
	}
	cleaned, err := farm(ctx, "job", "results", p.clean)
	if err != nil {
		return err
	}
	if want := totalOf(cleaned); total != want || strings.Count(total, "\n") != p.inputs {
		p.harness.violate(promiseStages, "%s, job %s with %d inputs prints\n%.2000s\ninstead of\n%.2000s", when, p.total, p.inputs, total, want)
	}
	return nil
}
