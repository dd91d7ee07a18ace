package slurm

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"farm/internal/command/batch"
)

// This file builds the processes of salloc and srun, and their environments. Commands on a worker
// should see the variables that a script of sbatch would see, but those variables must not mislead
// Slurm's own programs. So command withholds them, and Step passes them to the worker in a wrapped
// form.

// salloc returns the process that asks for an allocation, and runs a command on this machine once
// it has it.
func salloc(o Options, argv ...string) *exec.Cmd {
	// An option that lacks its value takes --no-bell instead of the command.
	args := slices.Concat([]string{"--job-name=farm", "--nodes=1"}, o, []string{"--no-bell"}, argv)
	return command(context.Background(), "salloc", args...)
}

// Step returns the process of srun (a job step, to Slurm) that runs a line for sh with all
// resources of the allocation, until ctx ends. Without --unbuffered, srun would hold back output
// that is no whole line.
func (a *Allocation) Step(ctx context.Context, limits Limits, warning batch.Warning, line string) *exec.Cmd {
	options := []string{"--jobid=" + a.ID(), "--job-name=farm", "--nodes=1", "--ntasks=1", "--unbuffered", "--quiet", "--cpu-bind=none", "--mpi=none", "--export=ALL"}
	a.mu.Lock()
	jobVariables := slices.Clone(a.variables)
	a.mu.Unlock()
	remoteCommand := slices.Concat([]string{"/usr/bin/env"}, limits.variables(), []string{"/bin/sh", "-c", line})
	cmd := command(ctx, "srun", slices.Concat(options, allGPUs(jobVariables), remoteCommand)...)
	// A user's command that calls srun would otherwise wait for this step. A Slurm that lacks
	// --overlap ignores the variable.
	cmd.Env = append(cmd.Env, "SLURM_OVERLAP=1")
	// These variables let the worker give commands the environment and the signal of a batch
	// script.
	cmd.Env = append(cmd.Env, batch.Known(os.Environ()), warning.Variable())
	cmd.Env = append(cmd.Env, batch.Wrap(append(lostVariables(os.Environ()), jobVariables...))...)
	return cmd
}

// variableWord begins the lines in which printVariables prints the variables that salloc has set. A
// step lacks many of them.
const (
	variableWord   = "farm-variable "
	printVariables = `env | sed -n '/^SLURM_JWT/d; s/^SLURM_/` + variableWord + `&/p'; `
)

// shellName matches the variables that every sh passes on. An exported function of bash has a name
// such as BASH_FUNC_module%%.
var shellName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z_]\w*=`)
})

// lostVariables returns the entries of an environment that sbatch would pass to a script, but that
// do not reach a worker.
func lostVariables(environ []string) (lost []string) {
	// In an allocation, the defaults of the user cannot be told from the variables that describe
	// that allocation.
	inAllocation := slices.ContainsFunc(environ, func(entry string) bool { return strings.HasPrefix(entry, "SLURM_JOB_ID=") })
	for _, entry := range environ {
		isDefault := isForSlurm(entry) && (!inAllocation || strings.HasPrefix(entry, "SLURM_MPI_TYPE="))
		isDroppedByShell := !shellName().MatchString(entry)
		if (isDefault || isDroppedByShell) && !hasToken(entry) {
			lost = append(lost, entry)
		}
	}
	return lost
}

// command returns a process in a session of its own, which Ctrl-C does not reach.
func command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), isWithheld)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	return cmd
}

// isWithheld reports whether an entry of the environment is hidden from Slurm's commands. That
// applies to tokens, which Slurm could record, to the description of an allocation in which farm
// itself runs, including its GPUs (as in CUDA_VISIBLE_DEVICES), and to the user's defaults for
// srun, squeue and scancel.
func isWithheld(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return isForSlurm(entry) || hasToken(entry) || strings.HasSuffix(name, "_VISIBLE_DEVICES")
}

// isForSlurm reports whether an entry describes an allocation, or changes what the commands of
// Slurm do.
func isForSlurm(entry string) bool {
	return hasAnyPrefix(entry, "SLURM_", "SRUN_", "SQUEUE_", "SCANCEL_") && !hasAnyPrefix(entry, "SLURM_CONF", "SLURM_JWT")
}

// hasToken reports whether an entry has a token of farm, or leads to one.
func hasToken(entry string) bool {
	return hasAnyPrefix(entry, "FARM_TOKEN", "FARM_WORKER_TOKEN", "FARM_WORKER_CONFIG") || tokenText().MatchString(entry)
}

func hasAnyPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(text, p) })
}

// tokenText matches a token in a variable of the user's choice.
var tokenText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`farm1-[a-z]+-[a-z2-7]{52}-`)
})
