package command

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/workdir"
)

var (
	// folderVariables name the folders of a run.
	folderVariables = []string{"PWD", "HOME", "TMPDIR"}
	// threadVariables keep libraries from starting a thread for each processor of the machine.
	threadVariables = []string{"OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "GOMAXPROCS"}
)

const (
	defaultPath = "PATH=/usr/local/bin:/usr/bin:/bin"
	unbuffered  = "PYTHONUNBUFFERED=1" // so that "farm logs -f" shows each line
)

// commonVariables returns the variables of all commands in private folders. The variables that
// commands inherit from the worker replace farm's defaults.
func commonVariables(cfg Config) []string {
	defaults := []string{
		defaultPath, "LANG=C.UTF-8", "TZ=UTC", "FARM_WORKER=" + cfg.Worker, unbuffered,
		"PYTHONDONTWRITEBYTECODE=1", // a cache beside a shared module would be an output of every input
	}
	// An empty PATH must not replace the default.
	inherited := slices.DeleteFunc(inheritedVariables(cfg), func(v string) bool { return v == "PATH=" })
	for _, v := range inherited {
		defaults = setVariable(defaults, len(defaults), v)
	}
	return defaults
}

// environment returns the variables of the attempt. Those of the task replace farm's own.
func (ex *execution) environment(folder *workdir.Folder) []string {
	attempt := &ex.attempt
	env := make([]string, 0, 32)
	switch {
	case ex.here == nil: // a private folder
		env = append(env, ex.privateEnv...)
		env = append(env, "PWD="+folder.Path(), "HOME="+ex.home)
	case ex.ownsAllocation(): // --here, in an allocation of Slurm that belongs to the job
		env = append(env, ex.allocation.hereEnv...)
		env = append(env, "PWD="+ex.here.Folder.Path)
	default: // --here: the command runs in the folder of its client
		env = append(env, ex.hereEnv...)
		env = addClientVariables(env, ex.here)
	}
	if ex.ownsAllocation() {
		env = ex.addSlurmVariables(env, folder)
	}
	env = append(env, "TMPDIR="+ex.tempFolder(folder), "FARM_TASK="+attempt.Task, "FARM_ATTEMPT="+strconv.Itoa(int(attempt.Number)))
	if attempt.Assign.Job != "" {
		env = append(env, "FARM_JOB="+attempt.Assign.Job)
	}
	env = append(env, "FARM_CPUS="+strconv.Itoa(ex.cpus()))
	if !ex.isBatchJob() { // a batch job must find the same environment as under sbatch
		env = ex.addLibraryVariables(env)
	}
	if attempt.Grant.Memory > 0 {
		env = append(env, "FARM_MEMORY="+strconv.FormatInt(attempt.Grant.Memory, 10))
	}
	for _, name := range slices.Sorted(maps.Keys(attempt.Grant.Units)) {
		env = append(env, "FARM_RESOURCE_"+strings.Map(variableNameRune, strings.ToUpper(name))+"="+strings.Join(attempt.Grant.Units[name], ","))
	}
	if len(ex.cfg.GPUs) > 0 {
		env = append(env, ex.gpuEnvironment()...)
	}
	replaceable := len(env) // the task can replace only the variables before this index
	for _, v := range attempt.Work.Env {
		env = setVariable(env, replaceable, v)
	}
	return env
}

// checkExported returns an error if env lacks a variable that the command reads, and that its user
// has exported. The worker is then unfit for the task, because another one may pass the variable
// on.
func (ex *execution) checkExported(env []string) error {
	lacking := slices.DeleteFunc(slices.Clone(ex.attempt.Work.Exported), func(name string) bool { return hasVariable(env, name) })
	if len(lacking) == 0 {
		return nil
	}
	return runner.Unfit(&outcome.Failure{Kind: outcome.Exit,
		Message: "the command reads your exported $" + strings.Join(lacking, " and $") + ", which it does not get",
		Advice:  "add --env " + strings.Join(lacking, " --env ") + ", or write ${" + lacking[0] + ":-} if it may be empty"})
}

// addLibraryVariables adds the variables that libraries read to env.
func (ex *execution) addLibraryVariables(env []string) []string {
	for _, name := range threadVariables {
		env = append(env, name+"="+strconv.Itoa(ex.cpus()))
	}
	for _, v := range ex.libraryVariables() {
		if name, _, _ := strings.Cut(v, "="); !hasVariable(env, name) {
			env = append(env, v)
		}
	}
	return env
}

// setVariable adds a variable in the form NAME=VALUE to env, or replaces an element with the same
// name. Only the elements of env[:replaceable] can be replaced.
func setVariable(env []string, replaceable int, variable string) []string {
	prefix := variable[:strings.IndexByte(variable, '=')+1]
	i := slices.IndexFunc(env[:replaceable], func(old string) bool { return strings.HasPrefix(old, prefix) })
	if i < 0 {
		return append(env, variable)
	}
	env[i] = variable
	return env
}

// variableNameRune returns the character that stands for r in the name of a variable.
func variableNameRune(r rune) rune {
	if ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9') {
		return r
	}
	return '_'
}
