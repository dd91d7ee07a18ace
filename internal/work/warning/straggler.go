package warning

import (
	"fmt"
	"time"
)

// This file has the sentences about attempts that take far longer than is typical, for all that
// show them. It never decides which attempts these are.

// RoughDuration returns a duration with about three digits, such as 1.23s or 14m5s.
func RoughDuration(d time.Duration) string {
	unit := time.Nanosecond
	for d/unit >= 1000 && unit < time.Second {
		unit *= 10
	}
	return d.Round(unit).String()
}

// DescribeStraggler returns the sentence about an attempt that takes far longer than is typical.
// The attempt has count inputs from the position first on. value is its only input, or empty.
func DescribeStraggler(first, count uint64, value, worker string, age, typical time.Duration) string {
	subject := fmt.Sprintf("input %d has", first)
	switch {
	case count > 1:
		subject = fmt.Sprintf("inputs %d to %d have", first, first+count-1)
	case value != "":
		subject = fmt.Sprintf("input %d, %s, has", first, value)
	}
	return fmt.Sprintf("%s run for %v on worker %s, and a typical input takes %s", subject, age.Round(time.Second), worker, RoughDuration(typical))
}

// Straggler has what decides about the remedy for an attempt that hangs.
type Straggler struct {
	Job, Task, Worker string
	Node              string        // node of the worker, or empty
	Inputs            uint64        // number of inputs in the task
	Age               time.Duration // of the attempt
	// The batch leaves its unstarted inputs to new tasks when its running input ends.
	WillYield    bool
	CanSpeculate bool   // the attempt could get a second one beside it if its job had --speculate
	FailedOn     string // worker on which another attempt has failed meanwhile, or empty
}

// yieldGracePeriod is the age below which a batch that will yield gets no advice for a hung
// machine. Its age is about that of one input, and farm spreads the other inputs by itself.
const yieldGracePeriod = 2 * time.Minute

// StragglerRemedy returns the remedies for a straggler. farm cannot tell slow inputs from a hung
// machine.
func StragglerRemedy(o Straggler) string {
	remedy := forSlowInputs(o)
	if !o.WillYield || o.Age >= yieldGracePeriod {
		remedy += "; " + forHungMachine(o)
	}
	switch {
	case o.FailedOn != "":
		return fmt.Sprintf(`another attempt has failed on worker %s, and "farm task show %s" has the cause; %s`, o.FailedOn, o.Task, remedy)
	case o.CanSpeculate:
		return fmt.Sprintf(`%s; if an input may run twice at once and its result is not random, you can instead repeat the command with "--id %s --speculate" among its flags`, remedy, o.Job)
	}
	return remedy
}

func forSlowInputs(o Straggler) string {
	switch {
	case o.WillYield:
		return "one of these inputs may just be slow, and when it ends, farm gives the unstarted ones to free slots"
	case o.Inputs > 1:
		return `if these inputs are slow themselves, "--chunk 1" lets the next job run them side by side`
	}
	return "the input may just be slow"
}

func forHungMachine(o Straggler) string {
	if o.Node != "" {
		return fmt.Sprintf(`if that machine hangs, use "farm node drain %s", and then cancel and retry the job`, o.Node)
	}
	return fmt.Sprintf(`if that machine hangs, "farm worker stop %s" moves its inputs to other workers`, o.Worker)
}

// NoSecondAttempts is the warning for a job that asks both for second attempts and for a folder to
// write.
const NoSecondAttempts = "this job gets no second attempts, because two attempts of one input could damage each other's files in the granted folder"
