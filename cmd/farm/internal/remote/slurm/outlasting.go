package slurm

import (
	"fmt"
	"time"

	"farm/tasks"
)

// A task that needs more time than an allocation has is cut short at the time limit, starts again
// in the next allocation, and would use up the user's account without ever finishing. Such a task
// is called circling. This file recognizes it, so that the submissions stop.

const (
	// endMargin is the time before the end of an allocation in which its worker returns its
	// attempts.
	endMargin = 30 * time.Second
	// An attempt has had a whole allocation if it has begun within the start margin. That is the
	// lifetime of the worker divided by startMarginDivisor, within the two limits.
	startMarginDivisor                   = 50
	leastStartMargin, longestStartMargin = time.Second, 30 * time.Second
	// lengthMargin is the time by which two allocations with the same limit can seem to differ, up
	// to a fifth of their length.
	lengthMargin = 50 * time.Second
	// cutsBeforeCircling is the number of attempts that are cut short before isCircling first
	// reports a task. Judge does not see these attempts, and adds them to its count.
	cutsBeforeCircling = 2
	// maxShortAllocations is the number of allocations after which a task stops waiting for one
	// with the full time.
	maxShortAllocations = 20
	// maxCutTasks limits the tasks whose allocations a Lengths counts.
	maxCutTasks = 16_384
)

// Life has the times of an allocation that has ended.
type Life struct {
	Length     time.Duration // from the grant to the time limit; 0 if it is unknown
	Ready, End time.Time     // of its worker; End is zero without a limit
	Revoked    bool          // Slurm has taken the allocation back
}

// Lengths finds the tasks that no allocation can finish. Slurm fills gaps in its plan with shorter
// allocations, which prove nothing.
type Lengths struct {
	Options Options

	longest time.Duration // of the allocations so far
	// cuts counts, for each circling task, the allocations that have cut it short. The task's
	// attempt number would also count attempts that have never begun.
	cuts map[string]int
}

// Learn records the length of an allocation.
func (l *Lengths) Learn(length time.Duration) { l.longest = max(l.longest, length) }

// isShort reports whether a later allocation may be longer than one with the given length.
func (l *Lengths) isShort(length time.Duration) bool {
	full := l.longest
	if l.Options.hasAny("--time-min") { // Slurm may grant less than the time limit
		if l.Options.timeLimit() == 0 { // only Slurm knows the default of the partition
			return true
		}
		full = max(full, l.Options.timeLimit())
	}
	return length > 0 && length < full-min(full/5, lengthMargin)
}

// Judge records the end of an allocation. It returns an error if further allocations would be of no
// use for one of its tasks.
func (l *Lengths) Judge(yield Yield, life Life) (err error) {
	const restarts = "if the task continues from a restart file of its own, submit it with --fail-after-losses N to permit N allocations"
	l.Learn(life.Length)
	if l.cuts == nil || len(l.cuts) >= maxCutTasks {
		l.cuts = map[string]int{}
	}
	for _, attempt := range yield.cut {
		l.cuts[attempt.task]++
		used := l.cuts[attempt.task] + cutsBeforeCircling // allocations
		// attempt.permitted is the task's --fail-after-losses.
		mayRestart := attempt.permitted == tasks.NeverFail || used < attempt.permitted
		if mayRestart || !life.isFilledBy(attempt.started, yield.ended) {
			continue
		}
		switch {
		case !l.isShort(life.Length):
			err = fmt.Errorf("task %s outlasts every allocation: give Slurm a longer --time; %s", attempt.task, restarts)
		case used >= maxShortAllocations:
			err = fmt.Errorf("%d allocations were too short for task %s: give Slurm a longer --time-min or --time; %s", used, attempt.task, restarts)
		}
	}
	return err
}

// isFilledBy reports whether an attempt has had the whole lifetime of the worker.
func (l Life) isFilledBy(started, ended time.Time) bool {
	early := l.End.Sub(ended)
	isPreempted := l.Revoked && early > 0 // that says nothing about the length of a task
	if l.End.IsZero() || early > endMargin || isPreempted {
		return false
	}
	margin := min(max(l.End.Sub(l.Ready)/startMarginDivisor, leastStartMargin), longestStartMargin)
	return started.Sub(l.Ready) <= margin
}
