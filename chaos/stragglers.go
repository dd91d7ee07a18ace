package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"syscall"

	"farm/tasks"
)

// In the scenario "stragglers", farm gives slow tasks a second attempt, and each result and its
// file must come from the same attempt. The job runs a tool that each machine has in a folder of
// its own. The tool writes half of its file, and waits at a gate until each bad machine has an
// input. After the gate, the tool hangs, is slow or fails on these machines.

const (
	stragglerInputs   = 30
	stragglerMachines = 5
)

// stragglerScript ends its file with a line that differs for each attempt, and prints that line.
// The placeholder GATE becomes the path of the gate file, and MIDWAY one of stragglerCommands, or
// nothing.
const stragglerScript = `#!/bin/sh
n=$(head -n 1 $1)
cat $1 >$n.out
until [ -e 'GATE' ]; do sleep 0.1; done
MIDWAY
tr a-z A-Z <$1 >>$n.out
read id </proc/sys/kernel/random/uuid || id=$FARM_WORKER.$FARM_ATTEMPT
echo $n $id | tee -a $n.out
`

// stragglerCommands has the commands that the tool runs after the gate on the first three machines:
// one hangs, one is slow and one fails. The other machines are healthy.
var stragglerCommands = []string{"sleep 3600", "sleep 4", "exit 1"}

// stragglerFold declares the same fold as programSource.
const stragglerFold = `import "fmt"

var results, sum int

func Add(line string) string {
	var n int
	fmt.Sscan(line, &n)
	results, sum = results+1, sum+n
	return fmt.Sprintf("%d results, sum %d", results, sum)
}
`

// stragglerInput returns the file of an input, whose first line is its number.
func stragglerInput(n int) []byte { return append(fmt.Appendln(nil, n), sickInput(n)...) }

var stragglerJobSpec = fileJobSpec{kind: "stragglers", printed: programJobSpec.printed, body: func(n int) []byte {
	return append(stragglerInput(n), bytes.ToUpper(stragglerInput(n))...)
}}

// withStragglers is the fault that runs a job while one machine hangs, one is slow and one fails.
// The leader dies when the first second attempt has started.
func withStragglers(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	id := fmt.Sprint("stragglers-", h.lastNumber.Add(1))
	j := &fileJob{fileJobSpec: &stragglerJobSpec, harness: h, id: id, dir: filepath.Join(h.dir, id), inputs: stragglerInputs}
	machines := h.cluster.runningMachines()
	shuffle(r, machines)
	if err := j.writeStragglerFiles(machines); err != nil {
		return "", err
	}
	j.args = []string{"run", "--id", id, "--speculate", "--retries", "2", "--backoff", "10ms", "--out-dir", "out", "--files", "in/*.in",
		"--fold", id + ":Add", "--fold-source", "fold.go", "--", toolName, "{}"}
	if err := j.startClient(); err != nil {
		return "", err
	}
	defer func() { _ = j.client.terminate(syscall.SIGKILL, stopTimeout) }()
	for _, m := range machines[:len(stragglerCommands)] {
		// The tool sleeps at its gate.
		isAtGate := func(*tasks.Job) bool { return len(processesIn(h.cluster.workPath(m.name), "sleep")) > 0 }
		if _, err := j.await(ctx, m.name+" runs the tool", isAtGate); err != nil {
			return "", err
		}
	}
	if err := j.openGate(0); err != nil { // the only gate of this job; its file is "<id>.0"
		return "", err
	}
	speculates := func(job *tasks.Job) bool { return job.SecondAttempts > 0 || job.Done == stragglerInputs }
	if _, err := j.await(ctx, "a straggler gets a second attempt", speculates); err != nil {
		return "", err
	}
	if _, err := killLeader(ctx, h, r); err != nil {
		return "", err
	}
	job, err := j.checkResults(ctx)
	if err != nil {
		return "", err
	}
	h.recordCheck("job %s: each result and each file arrived once and whole, and no slower attempt is left", id)
	return fmt.Sprintf("%s hung, %s was slow, %s failed; %d second attempts, of which %d won", machines[0].name, machines[1].name, machines[2].name,
		job.SecondAttempts, job.SecondAttemptsWon), nil
}

// writeStragglerFiles writes the inputs and the fold, and gives each machine its tool.
func (j *fileJob) writeStragglerFiles(machines []*machine) (err error) {
	c := j.harness.cluster
	for i, m := range machines {
		midway := ""
		if i < len(stragglerCommands) {
			midway = stragglerCommands[i]
		}
		script := strings.NewReplacer("GATE", filepath.Join(c.gatesPath(), j.id+".0"), "MIDWAY", midway).Replace(stragglerScript)
		err = errors.Join(err, writeFiles(c.toolsPath(m.name), map[string][]byte{toolName: []byte(script)}))
	}
	files := map[string][]byte{"fold.go": []byte(stragglerFold)}
	for n := range j.inputs {
		files[inputName(n)] = stragglerInput(n)
	}
	return errors.Join(err, writeFiles(j.dir, files))
}
