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
// first is the position of its first input, and count the number of its inputs. value shows the
// input if there is only one, and can be empty.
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

// Straggler has the facts about a slow attempt on which its remedy depends.
type Straggler struct {
	Job, Task, Worker string
	Node              string        // node of the worker, or empty
	Inputs            uint64        // number of inputs in the task
	Age               time.Duration // of the attempt
	// WillYield means that the task, a batch of inputs, leaves its unstarted inputs to new tasks
	// when its running input ends.
	WillYield    bool
	CanSpeculate bool   // the attempt could get a second one beside it if its job had --speculate
	FailedOn     string // worker on which another attempt has failed meanwhile, or empty
}

// yieldGracePeriod is the age below which a batch that will yield gets no advice for a hung
// machine. Its age is about that of one input, and farm spreads the other inputs by itself.
const yieldGracePeriod = 2 * time.Minute

// StragglerRemedy returns the remedies for a straggler. farm cannot tell slow inputs from a hung
// machine.
func StragglerRemedy(s Straggler) string {
	remedy := slowInputsRemedy(s)
	if !s.WillYield || s.Age >= yieldGracePeriod {
		remedy += "; " + hungMachineRemedy(s)
	}
	switch {
	case s.FailedOn != "":
		return fmt.Sprintf(`another attempt has failed on worker %s, and "farm task show %s" has the cause; %s`, s.FailedOn, s.Task, remedy)
	case s.CanSpeculate:
		return fmt.Sprintf(`%s; if an input may run twice at once and its result is not random, you can instead repeat the command with "--id %s --speculate" among its flags`, remedy, s.Job)
	}
	return remedy
}

func slowInputsRemedy(s Straggler) string {
	switch {
	case s.WillYield:
		return "one of these inputs may just be slow, and when it ends, farm gives the unstarted ones to free slots"
	case s.Inputs > 1:
		return `if these inputs are slow themselves, "--chunk 1" lets the next job run them side by side`
	}
	return "the input may just be slow"
}

func hungMachineRemedy(s Straggler) string {
	if s.Node != "" {
		return fmt.Sprintf(`if that machine hangs, use "farm node drain %s", and then cancel and retry the job`, s.Node)
	}
	return fmt.Sprintf(`if that machine hangs, "farm worker stop %s" moves its inputs to other workers`, s.Worker)
}

// NoSecondAttempts is the warning for a job that asks both for second attempts and for a folder to
// write.
const NoSecondAttempts = "this job gets no second attempts, because two attempts of one input could damage each other's files in the granted folder"
