package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"farm/tasks"
)

// In the scenario "sick", each of several machines has an illness: something is wrong with it that
// makes good commands fail. The job must still give the results of a healthy farm. It runs a tool
// that each machine has in a folder of its own. The tool waits at a gate until the farm has met
// each illness, so that the healthy machines cannot finish the job before.

const (
	toolName    = "shout"
	sickInputs  = 60
	sickRetries = 2
)

// toolScript writes its input in capitals, and then once more unchanged. It exits with code 0 even
// after SIGHUP, when its output is incomplete. GATE is the placeholder for the path of the gate
// file.
const toolScript = `#!/bin/sh
trap 'echo partial; exit 0' HUP
out=${1#in/}.out
tr a-z A-Z <$1 >$out
until [ -e 'GATE' ]; do sleep 0.3; done
cat $1 >>$out
echo $out
`

// An illness is what is wrong with one machine.
type illness struct {
	name string
	// midway is true if it strikes while the tool runs, and false if it is there before the job.
	midway bool
	infect func(c *cluster, m *machine) error
}

var illnesses = []illness{
	{name: "lacks the program", infect: func(c *cluster, m *machine) error {
		return os.Remove(filepath.Join(c.toolsPath(m.name), toolName))
	}},
	{name: "has a broken copy", infect: func(c *cluster, m *machine) error {
		return writeFiles(c.toolsPath(m.name), map[string][]byte{toolName: []byte("#!/bin/sh\nexit 1\n")})
	}},
	{name: "cannot use its folder", infect: func(c *cluster, m *machine) error {
		return errors.Join(c.removeWork(m), os.WriteFile(c.workPath(m.name), nil, 0o600))
	}},
	{name: "loses its folder", midway: true, infect: (*cluster).removeWork},
	{name: "is signalled", midway: true, infect: (*cluster).sendSIGHUP},
}

// toolsPath returns the first folder in the PATH of a machine.
func (c *cluster) toolsPath(machine string) string {
	return filepath.Join(c.options.dir, "tools", machine)
}

// removeWork removes the work folder of a machine at one stroke.
func (c *cluster) removeWork(m *machine) error {
	removed := c.workPath(m.name) + ".removed"
	if err := os.Rename(c.workPath(m.name), removed); err != nil {
		return err
	}
	_ = os.RemoveAll(removed) // a command can still create a file there; the rest goes with the run's folder
	return nil
}

// sendSIGHUP sends SIGHUP to all processes of a machine. A worker notices such a signal through a
// child that does nothing (sandbox.Witness). Parents get the signal before their children, so that
// child gets it before the commands.
func (c *cluster) sendSIGHUP(m *machine) error {
	all := []int{m.proc.pid()}
	for i := 0; i < len(all); i++ {
		all = append(all, childProcesses(all[i])...)
	}
	for _, pid := range all {
		if err := signalProcess(pid, syscall.SIGHUP); err != nil {
			return err
		}
	}
	return nil
}

// sickInput returns the file of an input. One in eight is too large for its output to wait in
// memory.
func sickInput(n int) []byte {
	lines := 1 + n
	if n%8 == 0 {
		lines = 5_000
	}
	return bytes.Repeat(fmt.Appendf(nil, "a line of input %d\n", n), lines)
}

// sickJob is a job with sick machines. machines[i] has illnesses[i], and the remaining machines are
// healthy.
type sickJob struct {
	fileJob
	machines []*machine
}

// withSickMachines is the fault that runs a job while half of the machines are sick.
func withSickMachines(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	id := fmt.Sprint("sick-", h.lastNumber.Add(1))
	j := &sickJob{fileJob: fileJob{harness: h, id: id, dir: filepath.Join(h.dir, id)}, machines: h.cluster.runningMachines()}
	shuffle(r, j.machines)
	if err := errors.Join(j.writeFiles(), j.infect(ctx, false /* midway */)); err != nil {
		return "", err
	}
	j.args = []string{"run", "--id", id, "--retries", fmt.Sprint(sickRetries), "--backoff", "10ms", "--out-dir", "out", "--files", "in/*.in", "--", toolName, "{}"}
	if err := j.startClient(); err != nil {
		return "", err
	}
	defer func() { _ = j.client.terminate(syscall.SIGKILL, stopTimeout) }()
	if err := j.infect(ctx, true /* midway */); err != nil {
		return "", err
	}
	evidence, err := j.awaitCauses(ctx)
	if err == nil {
		err = errors.Join(j.openGate(0), j.checkOutputs(ctx))
	}
	return evidence, errors.Join(err, j.repairFolders())
}

// writeFiles writes the inputs, and gives each machine a sound tool.
func (j *sickJob) writeFiles() error {
	c := j.harness.cluster
	script := strings.ReplaceAll(toolScript, "GATE", filepath.Join(c.gatesPath(), j.id+".0"))
	for _, m := range j.machines {
		if err := writeFiles(c.toolsPath(m.name), map[string][]byte{toolName: []byte(script)}); err != nil {
			return err
		}
	}
	inputs := map[string][]byte{}
	for n := range sickInputs {
		inputs[inputName(n)] = sickInput(n)
	}
	return writeFiles(j.dir, inputs)
}

// infect gives the machines those illnesses that strike midway, or the others.
func (j *sickJob) infect(ctx context.Context, midway bool) error {
	c := j.harness.cluster
	for i, ill := range illnesses {
		m := j.machines[i]
		if ill.midway != midway {
			continue
		}
		if midway {
			// The tool sleeps at its gate.
			isAtGate := func(*tasks.Job) bool { return len(processesIn(c.workPath(m.name), "sleep")) > 0 }
			if _, err := j.await(ctx, m.name+" runs the tool", isAtGate); err != nil {
				return err
			}
		}
		if err := ill.infect(c, m); err != nil {
			return fmt.Errorf("%s %s: %w", m.name, ill.name, err)
		}
	}
	return nil
}

// awaitCauses waits until the farm names each sick machine in the cause of an attempt. It returns
// these causes.
func (j *sickJob) awaitCauses(ctx context.Context) (string, error) {
	var evidence []string
	for i, ill := range illnesses {
		var causes []string
		var at int // index of the cause that names the machine
		name := j.machines[i].name
		// Compare whole words, because "machine-1" is a part of "machine-10".
		namesMachine := func(cause string) bool {
			words := strings.FieldsFunc(cause, func(r rune) bool { return strings.ContainsRune(" ;:", r) })
			return slices.Contains(words, name)
		}
		_, err := j.await(ctx, "a cause names "+name+", which "+ill.name, func(*tasks.Job) bool {
			list, _ := j.harness.client().List(ctx, tasks.Filter{Job: j.id, Limit: sickInputs}) // the next poll tries again
			causes = nil
			for _, task := range list {
				causes = append(causes, task.Causes...)
			}
			at = slices.IndexFunc(causes, namesMachine)
			return at >= 0
		})
		if err != nil {
			return "", err
		}
		evidence = append(evidence, fmt.Sprintf("%s %s (%.100q)", name, ill.name, causes[at]))
	}
	return strings.Join(evidence, "; "), nil
}

// checkOutputs waits for the end of the client, and compares all that it has printed and written.
func (j *sickJob) checkOutputs(ctx context.Context) error {
	if err := j.awaitResults(ctx, sickInputs); err != nil {
		return err
	}
	if err := j.harness.waitUntil(ctx, "the client ends", j.client.hasExited); err != nil {
		return err
	}
	if code, _ := j.client.exitStatus(); code != 0 {
		return j.clientError()
	}
	want := map[string][]byte{}
	for n := range sickInputs {
		name := filepath.Base(inputName(n)) + ".out"
		want["out/"+name] = append(bytes.ToUpper(sickInput(n)), sickInput(n)...)
		want["stdout"] = fmt.Appendln(want["stdout"], name)
	}
	for name, content := range want {
		if got, err := os.ReadFile(filepath.Join(j.dir, name)); err != nil || !bytes.Equal(got, content) {
			j.harness.violate(promiseSick, "job %s: %s has %d bytes, %.60q, instead of %d bytes (%v)", j.id, name, len(got), got, len(content), err)
		}
	}
	if entries, err := os.ReadDir(filepath.Join(j.dir, "out")); len(entries) != sickInputs {
		j.harness.violate(promiseSick, "job %s has %d outputs for %d inputs (%v)", j.id, len(entries), sickInputs, err)
	}
	j.harness.recordCheck("job %s: all %d results and files are those of a healthy farm", j.id, sickInputs)
	return nil
}

// repairFolders gives each machine a work folder again, for the next fault.
func (j *sickJob) repairFolders() error {
	for _, m := range j.machines {
		path := j.harness.cluster.workPath(m.name)
		_ = syscall.Unlink(path) // an illness may have put a file in place of the folder
		if err := os.MkdirAll(path, 0o700); err != nil {
			return err
		}
	}
	return nil
}
