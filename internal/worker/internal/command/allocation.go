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

// slurmTemp is Slurm's default for TMPDIR. Any other value is a choice of the site.
const slurmTemp = "/tmp"

// ownAllocation is an allocation that was made for one job of farm. It has the parts of the
// commands' environment that are the same for all inputs.
type ownAllocation struct {
	*batch.Allocation
	hereEnv []string // for commands with --here, in place of Executor.hereEnv and the client's variables

	folders  *siteFolders
	prolog   string       // path of the script that srun runs before each task; empty if needless or not installed
	attempts atomic.Int64 // number of attempts that have begun
}

// findOwnAllocation returns nil for a worker that serves all jobs.
func findOwnAllocation(cfg Config) *ownAllocation {
	if cfg.SlurmJob == "" {
		return nil
	}
	alloc := &ownAllocation{Allocation: batch.Read(os.Environ()), hereEnv: hereVariables(cfg)}
	// The commands inherit the worker's variables, except for those that farm sets for each run.
	setForRuns := slices.Concat(gpuVariables, []string{"PWD", "TMPDIR", intelDevices})
	if !cfg.Whole {
		setForRuns = slices.Concat(setForRuns, threadVariables, poolVariables)
	}
	host, _ := os.Hostname() // Linux always has one
	for _, variable := range alloc.Others(host) {
		if name, _, _ := strings.Cut(variable, "="); !slices.Contains(setForRuns, name) {
			alloc.hereEnv = setVariable(alloc.hereEnv, len(alloc.hereEnv), variable)
		}
	}
	// With the whole allocation, the command gets the site's own folders, and no copies.
	if cfg.Whole {
		alloc.folders = &siteFolders{}
		return alloc
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // Linux always has it
	alloc.folders = findSiteFolders(alloc.SitePaths(), alloc.JobMounts(string(mounts)))
	var err error
	if alloc.prolog, err = installProlog(); err != nil {
		alloc.folders.fixedWarning = cmp.Or(alloc.folders.fixedWarning, fmt.Sprintf("inside srun, the inputs in an allocation can share folders and GPUs, because farm cannot write its prolog: %.200v", err))
	}
	return alloc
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
	tempPath := path + "." + rand.Text()
	defer os.Remove(tempPath)
	if err := os.WriteFile(tempPath, []byte(batch.PrologProgram), 0o700); err != nil {
		return "", err
	}
	if err := os.Rename(tempPath, path); err != nil {
		return "", err
	}
	return path, nil
}

// ownsAllocation reports whether the allocation belongs to the job of the attempt. The variables of
// the user can have secrets, which no other job may see.
func (ex *execution) ownsAllocation() bool {
	return ex.allocation != nil && ex.attempt.Assign.Job == ex.cfg.SlurmJob
}

// hasWholeAllocation reports whether the attempt has a job of Slurm to itself.
func (ex *execution) hasWholeAllocation() bool { return ex.ownsAllocation() && ex.cfg.Whole }

// isBatchJob reports whether the command must find the same environment as under sbatch, so that
// farm does not limit its threads.
func (ex *execution) isBatchJob() bool { return ex.here != nil && ex.hasWholeAllocation() }

// cpus returns the number of CPUs of the attempt.
func (ex *execution) cpus() int {
	if ex.hasWholeAllocation() {
		return ex.allocation.Whole().CPUs
	}
	return max(int(ex.attempt.Grant.CPUs), 1)
}

// tempFolder returns the value of TMPDIR. A batch job keeps a TMPDIR that the site has chosen.
func (ex *execution) tempFolder(folder *workdir.Folder) string {
	if ex.isBatchJob() && os.Getenv("TMPDIR") != slurmTemp {
		return cmp.Or(os.Getenv("TMPDIR"), folder.Scratch())
	}
	return folder.Scratch()
}

// share returns the attempt's part of the allocation.
func (ex *execution) share() batch.Share {
	if ex.hasWholeAllocation() {
		return ex.allocation.Whole()
	}
	grant := ex.attempt.Grant
	share := batch.Share{CPUs: ex.cpus(), Memory: grant.Memory}
	for _, device := range grant.Units[gpuResource] {
		share.GPUs = append(share.GPUs, slices.Index(ex.cfg.GPUs, device))
	}
	return share
}

// copySiteFolders sets ex.siteCopies. The caller must release the copies, also after an error.
func (ex *execution) copySiteFolders() (err error) {
	if ex.ownsAllocation() {
		ex.allocation.attempts.Add(1)
		ex.siteCopies, err = ex.allocation.folders.copyFor(ex.attempt.Work.First)
	}
	return err
}

// gpuAlarmPath returns the path of the file that the prolog creates if srun gives a step the GPU of
// another input.
func gpuAlarmPath(folder *workdir.Folder) string { return filepath.Join(folder.Temp(), "foreign-gpu") }

// addSlurmVariables adds the variables of the allocation to env.
func (ex *execution) addSlurmVariables(env []string, folder *workdir.Folder) []string {
	share := ex.share()
	replaceable := len(env) // only the variables before this index are replaced
	for _, v := range ex.allocation.Variables(share) {
		env = setVariable(env, replaceable, v)
	}
	if end := os.Getenv(batch.EndVariable); end != "" { // it may have moved since the start of the worker
		env = setVariable(env, len(env), batch.EndVariable+"="+end)
	}
	for name, path := range ex.siteCopies.variables {
		if hasVariable(env, name) { // a command in a private folder lacks the variables of the site
			env = setVariable(env, len(env), name+"="+path)
		}
	}
	for _, v := range ex.prologVariables(env, share, folder) {
		env = setVariable(env, len(env), v)
	}
	if ex.isBatchJob() {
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
func (ex *execution) prologVariables(env []string, share batch.Share, folder *workdir.Folder) []string {
	if ex.allocation.prolog == "" {
		return nil
	}
	prolog := batch.Prolog{Program: ex.allocation.prolog, Paths: map[string]string{}, Share: share, Alarm: gpuAlarmPath(folder)}
	maps.Copy(prolog.Paths, ex.siteCopies.variables)
	if os.Getenv("TMPDIR") != slurmTemp {
		prolog.Paths["TMPDIR"] = folder.Scratch()
	}
	for _, v := range env {
		if next, ok := strings.CutPrefix(v, batch.PrologVariable+"="); ok {
			prolog.Next = next // farm's prolog takes the place of this one, and then runs it
		}
	}
	return ex.allocation.PrologVariables(prolog)
}

// warnOfSharing tells the user if the inputs in an allocation may have shared a folder or a GPU,
// which jobs of sbatch would not do.
func (ex *execution) warnOfSharing(output *subprocess.Output, folder *workdir.Folder) {
	if !ex.ownsAllocation() {
		return
	}
	hasForeignGPU := os.Remove(gpuAlarmPath(folder)) == nil // the alarm file exists
	if ex.allocation.attempts.Load() < 2 {                  // a single attempt cannot have shared anything
		return
	}
	warnings := []string{ex.allocation.folders.warning(ex.here.GetFolder().GetPath()), ex.siteCopies.warning()}
	if hasForeignGPU {
		warnings = append(warnings, "srun has given an input another GPU than its own, so two inputs can have shared a GPU; "+
			"that is harmless if the script uses GPUs only inside srun and without --overlap; otherwise start its GPU programs without srun")
	}
	for i, text := range slices.DeleteFunc(warnings, func(text string) bool { return text == "" }) {
		if i == 0 {
			ex.attempt.Notice = "warning: " + text
		} else { // an attempt has only one notice
			output.Append("farm: warning: " + text)
		}
	}
}

// warnOfHiddenGPUs tells the user if a command cannot see the GPUs of an allocation, for which the
// account pays.
func (ex *execution) warnOfHiddenGPUs() {
	a := &ex.attempt
	hasGPUs := len(ex.visibleGPUs()) > 0 || hasVariable(a.Work.Env, "CUDA_VISIBLE_DEVICES")
	if len(ex.cfg.GPUs) > 0 && !hasGPUs && os.Getenv("SLURM_JOB_ID") != "" {
		a.Notice = cmp.Or(a.Notice, "warning: the command sees none of the GPUs in the allocation of worker "+ex.cfg.Worker+"; --resource gpu=1 gives it one")
	}
}
