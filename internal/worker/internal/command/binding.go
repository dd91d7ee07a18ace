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

// bindingPause is the time between two looks at the bindings.
const bindingPause = time.Second

const crowdingText = "inputs have bound themselves to the same core, and slow each other down; " +
	"turn the binding off, as with OMP_PROC_BIND=false or mpirun --bind-to none, or use farm run --slurm with --own-allocation"

// watchBindings looks for crowded CPUs until ctx ends. The log shows them long before the end of
// the commands.
func (e *Executor) watchBindings(ctx context.Context) {
	for told := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(bindingPause):
		}
		if e.findCrowded() && !told {
			e.Log.Warn(crowdingText)
			told = true
		}
	}
}

// findCrowded marks the commands that are bound to the same CPUs, if these CPUs are fewer than the
// commands need together. It reports whether there are any.
func (e *Executor) findCrowded() (found bool) {
	e.Agent.Lock()
	defer e.Agent.Unlock()
	bound := map[sandbox.Binding][]*execution{}
	needed := map[sandbox.Binding]int{}
	for x := range e.running {
		b := x.tree.Binding()
		// Only a binding that has lasted since the last look counts, because some libraries visit
		// each core for a moment when they start.
		if b.CPUs > 0 && b == x.binding {
			bound[b] = append(bound[b], x)
			needed[b] += x.cpus()
		}
		x.binding = b
	}
	for b, commands := range bound {
		if len(commands) < 2 || needed[b] <= b.CPUs {
			continue
		}
		found = true
		for _, x := range commands {
			x.crowded = true
		}
	}
	return found
}

// noteCrowding tells the user if findCrowded has marked the command.
func (x *execution) noteCrowding() {
	if x.crowded {
		x.attempt.Notice = cmp.Or(x.attempt.Notice, "warning: "+crowdingText)
	}
}
