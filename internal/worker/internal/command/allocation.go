package command

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"farm/internal/command/batch"
	"farm/internal/worker/internal/subprocess"
	"farm/internal/worker/internal/workdir"
)

// A worker can run in an allocation of Slurm that belongs to one job of farm. This file gives the
// commands of that job the environment that a script has under sbatch. Usually several commands
// share the allocation, so each gets variables that describe only its share.

// slurmTemp is Slurm's default for TMPDIR, which shows no choice of the site.
const slurmTemp = "/tmp"

// ownAllocation has the parts of these commands' environment that are the same for all inputs.
type ownAllocation struct {
	*batch.Allocation
	here []string // replaces Executor.commonHere and the variables that the job has stored

	folders  *siteFolders
	prolog   string       // path of batch.PrologProgram; empty if the worker needs none, or could not write it
	attempts atomic.Int64 // number of attempts that have begun
}

// findOwnAllocation returns nil for a worker that serves all jobs.
func findOwnAllocation(cfg Config) *ownAllocation {
	if cfg.SlurmJob == "" {
		return nil
	}
	a := &ownAllocation{Allocation: batch.Read(os.Environ()), here: hereVariables(cfg)}
	setForRuns := slices.Concat(gpuVariables, []string{"PWD", "TMPDIR", intelDevices})
	if !cfg.Whole {
		setForRuns = slices.Concat(setForRuns, threadVariables, poolVariables)
	}
	host, _ := os.Hostname() // Linux always has one
	for _, v := range a.Others(host) {
		if name, _, _ := strings.Cut(v, "="); !slices.Contains(setForRuns, name) {
			a.here = setVariable(a.here, len(a.here), v)
		}
	}
	// With the whole allocation, the command gets the site's own folders, and no copies.
	if cfg.Whole {
		a.folders = &siteFolders{}
		return a
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // Linux always has it
	a.folders = findSiteFolders(a.SitePaths(), a.JobMounts(string(mounts)))
	var err error
	if a.prolog, err = installProlog(); err != nil {
		a.folders.doubt = cmp.Or(a.folders.doubt, fmt.Sprintf("inside srun, the inputs in an allocation can share folders and GPUs, because farm cannot write its prolog: %.200v", err))
	}
	return a
}

// installProlog returns the path of batch.PrologProgram. It lies beside the binary, where programs
// can run and the workers of the user share it.
func installProlog() (string, error) {
	binary, err := os.Executable()
	if err != nil {
		return "", err
	}
	path := filepath.Join(filepath.Dir(binary), "srun-prolog")
	if text, _ := os.ReadFile(path); string(text) == batch.PrologProgram {
		return path, nil
	}
	part := path + "." + rand.Text()
	defer os.Remove(part)
	if err := os.WriteFile(part, []byte(batch.PrologProgram), 0o700); err != nil {
		return "", err
	}
	if err := os.Rename(part, path); err != nil {
		return "", err
	}
	return path, nil
}

// ownsAllocation reports whether the allocation belongs to the job of the attempt. The variables of
// the user can have secrets, which no other job may see.
func (x *execution) ownsAllocation() bool {
	return x.allocation != nil && x.attempt.Assign.Job == x.cfg.SlurmJob
}

// hasWholeAllocation reports whether the attempt has a job of Slurm to itself.
func (x *execution) hasWholeAllocation() bool { return x.ownsAllocation() && x.cfg.Whole }

// isBatchJob reports whether the command must find the same environment as under sbatch, so that
// farm does not limit its threads.
func (x *execution) isBatchJob() bool { return x.here != nil && x.hasWholeAllocation() }

// cpus returns the number of CPUs of the attempt.
func (x *execution) cpus() int {
	if x.hasWholeAllocation() {
		return x.allocation.Whole().CPUs
	}
	return max(int(x.attempt.Grant.CPUs), 1)
}

// tempFolder returns the value of TMPDIR.
func (x *execution) tempFolder(folder *workdir.Folder) string {
	if x.isBatchJob() && os.Getenv("TMPDIR") != slurmTemp {
		return cmp.Or(os.Getenv("TMPDIR"), folder.Scratch())
	}
	return folder.Scratch()
}

// share returns the attempt's part of the allocation.
func (x *execution) share() batch.Share {
	if x.hasWholeAllocation() {
		return x.allocation.Whole()
	}
	grant := x.attempt.Grant
	share := batch.Share{CPUs: x.cpus(), Memory: grant.Memory}
	for _, device := range grant.Units[gpuResource] {
		share.GPUs = append(share.GPUs, slices.Index(x.cfg.GPUs, device))
	}
	return share
}

// copySiteFolders sets x.folders. The caller must release them, also after an error.
func (x *execution) copySiteFolders() (err error) {
	if x.ownsAllocation() {
		x.allocation.attempts.Add(1)
		x.folders, err = x.allocation.folders.copyFor(x.attempt.Work.First)
	}
	return err
}

// gpuAlarm returns the path of the file that the prolog creates if srun gives a step the GPU of
// another input.
func gpuAlarm(folder *workdir.Folder) string { return filepath.Join(folder.Temp(), "foreign-gpu") }

// addSlurm adds the variables of the allocation to env.
func (x *execution) addSlurm(env []string, folder *workdir.Folder) []string {
	share := x.share()
	own := len(env) // only the variables before this index are replaced
	for _, v := range x.allocation.Variables(share) {
		env = setVariable(env, own, v)
	}
	if end := os.Getenv(batch.EndVariable); end != "" { // it may have moved since the start of the worker
		env = setVariable(env, len(env), batch.EndVariable+"="+end)
	}
	for name, path := range x.folders.variables {
		if hasVariable(env, name) { // a command in a private folder lacks the variables of the site
			env = setVariable(env, len(env), name+"="+path)
		}
	}
	for _, v := range x.prologVariables(env, share, folder) {
		env = setVariable(env, len(env), v)
	}
	if x.isBatchJob() {
		return env
	}
	// Beside the variables of Slurm, Open MPI counts tasks instead of CPUs, and would refuse
	// "mpirun -n $FARM_CPUS".
	for _, v := range []string{"OMPI_MCA_rmaps_base_oversubscribe=1", "PRTE_MCA_rmaps_default_mapping_policy=:oversubscribe"} {
		if name, _, _ := strings.Cut(v, "="); share.CPUs > 1 && !hasVariable(env, name) {
			env = append(env, v)
		}
	}
	return env
}

// prologVariables returns the variables with which the tasks of srun keep the folders of their
// input, and report foreign GPUs.
func (x *execution) prologVariables(env []string, share batch.Share, folder *workdir.Folder) []string {
	if x.allocation.prolog == "" {
		return nil
	}
	p := batch.Prolog{Program: x.allocation.prolog, Paths: map[string]string{}, Share: share, Alarm: gpuAlarm(folder)}
	maps.Copy(p.Paths, x.folders.variables)
	if os.Getenv("TMPDIR") != slurmTemp {
		p.Paths["TMPDIR"] = folder.Scratch()
	}
	for _, v := range env {
		if next, ok := strings.CutPrefix(v, batch.PrologVariable+"="); ok {
			p.Next = next
		}
	}
	return x.allocation.PrologVariables(p)
}

// noteSharing tells the user if the inputs in an allocation may have shared a folder or a GPU,
// which jobs of sbatch would not do.
func (x *execution) noteSharing(output *subprocess.Output, folder *workdir.Folder) {
	if !x.ownsAllocation() {
		return
	}
	hasForeignGPU := os.Remove(gpuAlarm(folder)) == nil // the alarm file exists
	if x.allocation.attempts.Load() < 2 {               // a single attempt cannot have shared anything
		return
	}
	warnings := []string{x.allocation.folders.warning(x.here.GetFolder().GetPath()), x.folders.warning()}
	if hasForeignGPU {
		warnings = append(warnings, "srun has given an input another GPU than its own, so two inputs can have shared a GPU; "+
			"that is harmless if the script uses GPUs only inside srun and without --overlap; otherwise start its GPU programs without srun")
	}
	for i, text := range slices.DeleteFunc(warnings, func(text string) bool { return text == "" }) {
		if i == 0 {
			x.attempt.Notice = "warning: " + text
		} else { // an attempt has only one notice
			output.Append("farm: warning: " + text)
		}
	}
}

// noteHiddenGPUs tells the user if a command cannot see the GPUs of an allocation, for which the
// account pays.
func (x *execution) noteHiddenGPUs() {
	a := &x.attempt
	hasGPUs := len(x.visibleGPUs()) > 0 || hasVariable(a.Work.Env, "CUDA_VISIBLE_DEVICES")
	if len(x.cfg.GPUs) > 0 && !hasGPUs && os.Getenv("SLURM_JOB_ID") != "" {
		a.Notice = cmp.Or(a.Notice, "warning: the command sees none of the GPUs in the allocation of worker "+x.cfg.Worker+"; --resource gpu=1 gives it one")
	}
}
