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
	folderVariables = []string{"PWD", "HOME", "TMPDIR"}
	// threadVariables keep libraries from starting a thread for each processor of the machine.
	threadVariables = []string{"OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "GOMAXPROCS"}
)

const (
	defaultPath = "PATH=/usr/local/bin:/usr/bin:/bin"
	unbuffered  = "PYTHONUNBUFFERED=1" // so that "farm logs -f" shows each line
)

// commonVariables returns the variables that all commands of a worker get. The variables that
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
func (x *execution) environment(folder *workdir.Folder) []string {
	a := &x.attempt
	env := make([]string, 0, 32)
	switch {
	case x.here == nil:
		env = append(append(env, x.common...), "PWD="+folder.Path(), "HOME="+x.home)
	case x.ownsAllocation():
		env = append(append(env, x.allocation.here...), "PWD="+x.here.Folder.Path)
	default:
		env = addHere(append(env, x.commonHere...), x.here)
	}
	if x.ownsAllocation() {
		env = x.addSlurm(env, folder)
	}
	env = append(env, "TMPDIR="+x.tempFolder(folder), "FARM_TASK="+a.Task, "FARM_ATTEMPT="+strconv.Itoa(int(a.Number)))
	if a.Assign.Job != "" {
		env = append(env, "FARM_JOB="+a.Assign.Job)
	}
	env = append(env, "FARM_CPUS="+strconv.Itoa(x.cpus()))
	if !x.isBatchJob() {
		env = x.addForLibraries(env)
	}
	if a.Grant.Memory > 0 {
		env = append(env, "FARM_MEMORY="+strconv.FormatInt(a.Grant.Memory, 10))
	}
	for _, name := range slices.Sorted(maps.Keys(a.Grant.Units)) {
		env = append(env, "FARM_RESOURCE_"+strings.Map(inVariable, strings.ToUpper(name))+"="+strings.Join(a.Grant.Units[name], ","))
	}
	if len(x.cfg.GPUs) > 0 {
		env = append(env, x.gpuEnvironment()...)
	}
	own := len(env) // the task can replace only the variables before this index
	for _, v := range a.Work.Env {
		env = setVariable(env, own, v)
	}
	return env
}

// checkExported returns an error if env lacks a variable that the command reads, and that its user
// has exported. The worker is then unfit for the task, because another one may pass the variable
// on.
func (x *execution) checkExported(env []string) error {
	lacking := slices.DeleteFunc(slices.Clone(x.attempt.Work.Exported), func(name string) bool { return hasVariable(env, name) })
	if len(lacking) == 0 {
		return nil
	}
	return runner.Unfit(&outcome.Failure{Kind: outcome.Exit,
		Message: "the command reads your exported $" + strings.Join(lacking, " and $") + ", which it does not get",
		Advice:  "add --env " + strings.Join(lacking, " --env ") + ", or write ${" + lacking[0] + ":-} if it may be empty"})
}

// addForLibraries adds the variables that libraries read to env.
func (x *execution) addForLibraries(env []string) []string {
	for _, name := range threadVariables {
		env = append(env, name+"="+strconv.Itoa(x.cpus()))
	}
	for _, v := range x.libraryVariables() {
		if name, _, _ := strings.Cut(v, "="); !hasVariable(env, name) {
			env = append(env, v)
		}
	}
	return env
}

// setVariable adds v, which has the form NAME=VALUE, to env. If one of the first n elements has the
// same name, v replaces that element instead.
func setVariable(env []string, n int, v string) []string {
	prefix := v[:strings.IndexByte(v, '=')+1]
	i := slices.IndexFunc(env[:n], func(old string) bool { return strings.HasPrefix(old, prefix) })
	if i < 0 {
		return append(env, v)
	}
	env[i] = v
	return env
}

// inVariable returns the character that stands for r in the name of a variable.
func inVariable(r rune) rune {
	if 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' {
		return r
	}
	return '_'
}
