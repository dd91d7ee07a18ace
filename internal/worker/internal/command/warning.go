package command

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"farm/internal/command/batch"
	"farm/internal/sandbox"
	"farm/internal/worker/internal/runner"
)

// With "sbatch --signal", Slurm warns a job of its time limit by a signal, either to the script or
// to its steps. A step here is what one call of srun starts. This file passes that warning on to
// the commands. Package batch explains why Slurm cannot do that itself.

// slurmTimeout limits the time for finding and signalling the steps of the allocation.
const slurmTimeout = time.Minute

// relayWarnings calls warn after each batch.CarrierSignal, until ctx ends. The worker gets that
// signal from Slurm in place of the warning.
func (e *Executor) relayWarnings(ctx context.Context) {
	carriers := make(chan os.Signal, 1)
	signal.Notify(carriers, syscall.Signal(batch.CarrierSignal))
	defer signal.Stop(carriers)
	for {
		select {
		case <-ctx.Done():
			return
		case <-carriers:
			if err := e.warn(ctx); err != nil {
				e.Log.Warn("the warning of Slurm may not have reached the steps of srun", "error", err)
			}
		}
	}
}

// warn signals the scripts or their steps, as Slurm does for a batch job. If the warning is for
// steps and there are none, it signals the processes that have a handler. If warningStops is true,
// the worker starts no further attempt, and a warning for steps reaches all processes except srun.
func (e *Executor) warn(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, slurmTimeout)
	defer cancel()
	var steps []string
	// ToScript means that the warning is for the script, and not for its steps. Commands outside an
	// own allocation lack the variables for srun, so they have no steps.
	if !e.warning.ToScript && e.allocation != nil {
		steps, err = otherSteps(ctx, e.allocation.ID())
	}
	e.Agent.Lock()
	if e.warningStops() {
		e.Agent.StartNoMore()
	}
	for ex := range e.running {
		ex.warned = ex.warned || len(steps) > 0 // Slurm does not tell which command has started a step
		switch sig := syscall.Signal(e.warning.Signal); {
		case e.warning.ToScript:
			ex.tree.Warn(sig, sandbox.FirstProcess)
		case e.warningStops(): // a shell runs its trap only after the end of its child
			ex.tree.Warn(sig, sandbox.AllButSrun)
		case len(steps) == 0:
			ex.tree.Warn(sig, sandbox.WithHandler)
		}
	}
	e.Agent.Unlock()
	if len(steps) == 0 {
		return err
	}
	return signalSteps(ctx, e.warning.Signal, steps)
}

// signalSteps sends a signal once to each of some steps of one job.
//
// While a later job of the cluster is pending, scancel goes through its steps twice. The second
// signal would interrupt a solver that is saving its state. So scancel must ask before each signal,
// and gets permission only for its first pass.
func signalSteps(ctx context.Context, number int, steps []string) error {
	args := append([]string{"--quiet", "--interactive", "--signal=" + strconv.Itoa(number)}, steps...)
	cmd := exec.CommandContext(ctx, "scancel", args...)
	cmd.Stdin = strings.NewReader(strings.Repeat("y\n", len(steps)) + strings.Repeat("n\n", len(steps)))
	var stderr strings.Builder
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("scancel: %w: %.300s", err, stderr.String())
	}
	return nil
}

// warningStops reports whether the warning asks a shared worker and all its commands to end, as
// SIGTERM does.
func (e *Executor) warningStops() bool {
	return !e.cfg.Whole && sandbox.StopRequests.Has(syscall.Signal(e.warning.Signal))
}

// otherSteps returns the steps that srun has started in a job, except for the step of this worker.
func otherSteps(ctx context.Context, job string) (steps []string, err error) {
	out, err := exec.CommandContext(ctx, "squeue", "--noheader", "--all", "--steps", "--jobs="+job, "--format=%i").Output()
	if err != nil {
		return nil, fmt.Errorf("squeue: %w", err)
	}
	numbered := regexp.MustCompile(`^` + regexp.QuoteMeta(job) + `\.\d+$`) // Slurm's own steps have names
	for step := range strings.FieldsSeq(string(out)) {
		if numbered.MatchString(step) && step != job+"."+os.Getenv("SLURM_STEP_ID") {
			steps = append(steps, step)
		}
	}
	return steps, nil
}

// graceAfterSignal returns how long a command may go on after a signal to all processes. scancel
// can send the warning in that way.
func (ex *execution) graceAfterSignal(s syscall.Signal) time.Duration {
	if int(s) == ex.warning.Signal {
		return max(ex.warning.Lead, runner.SignalWait)
	}
	return runner.SignalWait
}

// checkWarning returns runner.ErrWarned if a command must run again, because it may have saved its
// state and stopped early. If the command has the whole allocation, its exit code decides, as under
// sbatch.
func (ex *execution) checkWarning(exit sandbox.Exit) error {
	switch {
	case !ex.warned && !exit.Warned: // no warning has reached it
		return nil
	case !ex.hasWholeAllocation():
		return runner.ErrWarned
	case exit.Code == 0:
		ex.attempt.Notice = "warning: a command has succeeded after the warning of Slurm, so its result is incomplete if it has stopped early; " +
			"with another exit code than 0, --retries continues it in a new job"
	}
	return nil
}
