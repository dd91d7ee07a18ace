package command

import (
	"cmp"
	"context"
	"time"

	"farm/internal/sandbox"
)

// A job of sbatch has cores of its own, so many scripts bind their threads to the first cores that
// they see. The commands in an allocation see all its cores, so that one can use those that the
// others leave idle. This file notices when several commands bind themselves to the same cores, and
// warns the user.

// bindingCheckInterval is the time between two checks of the bindings.
const bindingCheckInterval = time.Second

const crowdingText = "inputs have bound themselves to the same core, and slow each other down; " +
	"turn the binding off, as with OMP_PROC_BIND=false or mpirun --bind-to none, or use farm run --slurm with --own-allocation"

// watchBindings looks for crowded CPUs until ctx ends. The log shows them long before the end of
// the commands.
func (e *Executor) watchBindings(ctx context.Context) {
	hasWarned := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(bindingCheckInterval):
		}
		if e.markCrowded() && !hasWarned {
			e.Log.Warn(crowdingText)
			hasWarned = true
		}
	}
}

// markCrowded marks the commands that are bound to the same CPUs, if these CPUs are fewer than the
// commands need together. It reports whether there are any.
func (e *Executor) markCrowded() (anyCrowded bool) {
	e.Agent.Lock()
	defer e.Agent.Unlock()
	commandsOn := map[sandbox.Binding][]*execution{}
	cpusNeeded := map[sandbox.Binding]int{}
	for ex := range e.running {
		binding := ex.tree.Binding()
		// Only a binding that has lasted since the last check counts, because some libraries visit
		// each core for a moment when they start.
		if binding.CPUs > 0 && binding == ex.binding {
			commandsOn[binding] = append(commandsOn[binding], ex)
			cpusNeeded[binding] += ex.cpus()
		}
		ex.binding = binding
	}
	for binding, commands := range commandsOn {
		if len(commands) < 2 || cpusNeeded[binding] <= binding.CPUs {
			continue
		}
		anyCrowded = true
		for _, ex := range commands {
			ex.crowded = true
		}
	}
	return anyCrowded
}

// warnOfCrowding tells the user if markCrowded has marked the command.
func (ex *execution) warnOfCrowding() {
	if ex.crowded {
		ex.attempt.Notice = cmp.Or(ex.attempt.Notice, "warning: "+crowdingText)
	}
}
