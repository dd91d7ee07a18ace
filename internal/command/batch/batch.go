// Package batch computes the environment that sbatch would give a script, for a command that runs
// in a part of an allocation. It only transforms text, such as lists of NAME=VALUE.
//
// A worker of --slurm is a step that srun has started from outside the job. Its environment differs
// from a batch script's in three ways: it has the variables of that step, it lacks the variables
// that salloc sets, and sh has removed the exported functions of bash. So the client wraps the
// missing variables with Wrap, and Read unwraps them and removes the step.
package batch

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// EndVariable has the end of an allocation, in Unix seconds. A worker keeps it up to date in its
// own environment.
const EndVariable = "SLURM_JOB_END_TIME"

// wrapPrefix begins the name of a variable whose value is another variable.
const wrapPrefix = "FARM_BATCH_"

// Wrap hides each variable in the value of another one, as in FARM_BATCH_0=NAME=VALUE. The
// variables then get past srun, which would obey them, and sh, which would remove them.
func Wrap(env []string) (wrapped []string) {
	for i, v := range env {
		wrapped = append(wrapped, wrapPrefix+strconv.Itoa(i)+"="+v)
	}
	return wrapped
}

// stepPrefixes begin the names of the variables that describe the worker's own step. With some of
// them, an MPI program believes that srun has started it. srun reads others as its options.
var stepPrefixes = strings.Fields(`
	SLURM_STEP SLURM_SRUN_ SLURM_LAUNCH_ SLURM_PTY_ SLURM_TASK_PID SLURM_NTASKS SLURM_NPROCS SLURM_JOB_CPUS_PER_NODE_
	SLURM_CPU_BIND SLURM_MEM_BIND SLURM_DISTRIBUTION SLURM_MPI_TYPE SLURM_OVERLAP SLURM_UNBUFFEREDIO SLURM_UMASK SLURM_EXPORT_ENV
	SLURM_GPUS_PER_ SLURM_TRES_ SLURM_CPUS_PER_ SLURM_MEM_PER_ SRUN_ SLURMD_DEBUG`)

// Allocation is a job of Slurm, as its batch script would see it.
type Allocation struct {
	env       variables
	cpus      int
	memoryMiB int64      // 0 if Slurm does not count memory
	gpus      []string   // as the machine numbers them
	site      []SitePath // the paths that the cluster's configuration has set
}

// Read returns the allocation that the environment of a worker describes. It drops all variables of
// farm, which can have tokens.
func Read(environ []string) *Allocation {
	stepEnv, wrapped := variables{}, variables{}
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		stepEnv[name] = value
		if inner, innerValue, ok := strings.Cut(value, "="); ok && strings.HasPrefix(name, wrapPrefix) {
			wrapped[inner] = innerValue
		}
	}
	a := &Allocation{
		env:       maps.Clone(stepEnv),
		cpus:      max(stepEnv.number("SLURM_CPUS_ON_NODE"), 1),
		memoryMiB: int64(stepEnv.number("SLURM_MEM_PER_NODE")),
		gpus:      strings.FieldsFunc(stepEnv["SLURM_STEP_GPUS"], func(r rune) bool { return r == ',' }),
	}
	maps.DeleteFunc(a.env, func(name, _ string) bool {
		return slices.ContainsFunc(stepPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	})
	maps.Copy(a.env, wrapped)
	maps.DeleteFunc(a.env, func(name, _ string) bool { return strings.HasPrefix(name, "FARM_") })
	a.site = findSitePaths(a.env, wrapped, stepEnv[knownVariable])
	return a
}

// Others returns the variables that Variables omits: the user's, and those set by the site, which
// is the cluster's configuration. They can have secrets.
func (a *Allocation) Others(host string) []string {
	env := maps.Clone(a.env)
	maps.DeleteFunc(env, func(name, _ string) bool { return describesJob(name) })
	env["ENVIRONMENT"], env["HOSTNAME"] = "BATCH", host // as sbatch sets them
	return env.list()
}

// describesJob reports whether a variable belongs to Slurm. SLURM_JWT is a secret of the user.
func describesJob(name string) bool {
	return strings.HasPrefix(name, "SLURM") && !strings.HasPrefix(name, "SLURM_JWT")
}

// variables maps names to values.
type variables map[string]string

func (v variables) has(name string) bool {
	_, ok := v[name]
	return ok
}

// number returns the number in a variable, or 0. A type can precede it, as in "a100:2".
func (v variables) number(name string) int {
	value := v[name]
	n, _ := strconv.ParseUint(value[strings.LastIndexByte(value, ':')+1:], 10, 31) // the error gives 0, or the largest number
	return int(n)
}

// set gives each named variable the number n. It keeps a type before the number: "a100:2" becomes
// "a100:1" for n = 1.
func (v variables) set(n int, names ...string) {
	for _, name := range names {
		old := v[name]
		v[name] = old[:strings.LastIndexByte(old, ':')+1] + strconv.Itoa(n)
	}
}

// setExisting is like set, but skips the variables that do not exist.
func (v variables) setExisting(n int, names ...string) {
	for _, name := range names {
		if v.has(name) {
			v.set(n, name)
		}
	}
}

func (v variables) list() (env []string) {
	for _, name := range slices.Sorted(maps.Keys(v)) {
		env = append(env, name+"="+v[name])
	}
	return env
}
