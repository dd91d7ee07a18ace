package slurm

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// salloc returns the process that asks for an allocation, and runs a command on this machine once it has it.
func salloc(o Options, argv ...string) *exec.Cmd {
	// An option that lacks its value takes --no-bell instead of the command.
	args := slices.Concat([]string{"--job-name=farm", "--nodes=1"}, o, []string{"--no-bell"}, argv)
	return command(context.Background(), "salloc", args...)
}

// Step returns the process that runs a line for sh with all resources of the allocation, until ctx ends. Without
// --unbuffered, srun would hold back output that is no whole line.
func (a *Allocation) Step(ctx context.Context, limits Limits, line string) *exec.Cmd {
	options := []string{"--jobid=" + a.ID(), "--job-name=farm", "--nodes=1", "--ntasks=1", "--unbuffered", "--quiet", "--cpu-bind=none", "--mpi=none", "--export=ALL"}
	return command(ctx, "srun", slices.Concat(options, []string{"/usr/bin/env"}, limits.variables(), []string{"/bin/sh", "-c", line})...)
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

// isWithheld reports whether Slurm must not get an entry of the environment. That holds for tokens, which Slurm could record,
// for the description of an allocation in which farm itself runs, and for the defaults of the user's other commands.
func isWithheld(entry string) bool {
	name, value, _ := strings.Cut(entry, "=")
	begins := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
	}
	switch {
	case begins("SLURM_CONF", "SLURM_JWT"):
		return false
	case begins("SLURM_", "SRUN_", "SQUEUE_", "SCANCEL_", "FARM_TOKEN", "FARM_WORKER_TOKEN", "FARM_WORKER_CONFIG"):
		return true
	}
	return strings.HasSuffix(name, "_VISIBLE_DEVICES") || tokenText.MatchString(value)
}

// tokenText matches a token in a variable of the user's choice.
var tokenText = regexp.MustCompile(`farm1-[a-z]+-[a-z2-7]{52}-`)
