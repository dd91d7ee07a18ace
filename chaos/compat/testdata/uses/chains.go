package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"farm/tasks"
)

// Each step of a chain has a paused queue of its own, and the program opens one queue at a time. It also moves the clock
// of the farm. So neither the order of the steps nor the end of a period depends on timing.

const (
	maxSteps   = 10 // of one chain
	maxDepth   = 3
	shortDelay = 40 * time.Minute
	longDelay  = 4 * shortDelay
	period     = 5 * shortDelay / 2 // no sum of delays is close to it
	stepTime   = 2 * time.Minute    // a step that takes longer hangs
)

// step is a submission, and what its task does.
type step struct {
	task     tasks.Task
	fate     string
	parent   *step // nil if the client submits it
	children []*step
	runs     atomic.Int32 // of its handler
}

// chain generates steps. Each chain has only some features, because with all of them most chains would end early.
type chain struct {
	*rand.Rand
	name  string
	steps int

	hasDelays, hasFailures, repeatsIDs, mixesWork bool
}

var (
	running   atomic.Pointer[step]
	ahead     time.Duration // of the farm's clock
	clockFile = os.Getenv("FARM_CLOCK")
)

func pick[T any](c *chain, choices ...T) T { return choices[c.IntN(len(choices))] }

func queueOf(number int) string { return fmt.Sprint("step-", number) }

// generate returns a step with its descendants. There are few IDs, keys and inputs, so that they often meet.
func (c *chain) generate(parent *step, depth int) *step {
	s := &step{parent: parent, fate: "succeeds"}
	if c.hasFailures && c.IntN(2) == 0 {
		s.fate = pick(c, "fails", "fails once", "snoozes once", "is cancelled")
	}
	s.task = tasks.Task{Queue: queueOf(c.steps), Key: c.name, Retries: 1, Backoff: -1}
	if c.hasDelays {
		s.task.Delay = pick(c, 0, shortDelay, longDelay)
	}
	c.steps++
	if parent == nil {
		s.task.ID = c.name + "-" + s.task.Queue
	}
	if c.repeatsIDs && c.IntN(2) == 0 {
		s.task.ID = c.name + pick(c, "-a", "-b", "-c", "-d")
	}
	key := c.name + pick(c, "-x", "-y")
	s.task.Unique = pick(c, tasks.Unique{}, tasks.Unique{Key: key}, tasks.Unique{Key: key, While: tasks.WhileQueued}, tasks.Unique{Key: key, For: period})
	if parent != nil {
		s.task.Unique = pick(c, tasks.Unique{}, s.task.Unique, parent.task.Unique)
	}
	if parent != nil && len(parent.children) > 0 {
		s.task.AfterWhen = pick(c, "", "", tasks.AllSucceeded, tasks.AllFinished) // for the sibling before it
	}
	for range pick(c, 1, 1, 2, 3) {
		if depth < maxDepth && c.steps < maxSteps {
			s.children = append(s.children, c.generate(s, depth+1))
		}
	}
	s.task.Handler = "visit"
	if c.mixesWork {
		s.task.Handler = pick(c, "visit", "fetch", "")
	}
	if s.task.Handler == "" {
		s.task.Source = s.cell()
	} else {
		s.task.Input = []byte(pick(c, "1", "2"))
	}
	return s
}

// runStep is the handler of the steps.
func runStep(ctx context.Context) error {
	s, last := running.Load(), ""
	isFirst := s.runs.Add(1) == 1
	if s.fate == "snoozes once" && isFirst {
		return tasks.Snooze(0)
	}
	for _, child := range s.children {
		t := child.task
		if t.AfterWhen != "" {
			t.After = []string{last}
		}
		id, err := tasks.FromContext(ctx).Submit(t)
		if err != nil {
			return err
		}
		last = id
	}
	if s.fate == "fails" || (s.fate == "fails once" && isFirst) {
		return errors.New("on purpose")
	}
	return nil
}

// cell returns a cell that does the same as runStep, except that it cannot snooze.
func (s *step) cell() string {
	source := "import \"farm\"\nlast := \"\"\n"
	for _, child := range s.children {
		t, u := child.task, child.task.Unique
		fields := fmt.Sprintf("ID: %q, Source: %q, Handler: %q, Input: %q, ", t.ID, t.Source, t.Handler, string(t.Input))
		fields += fmt.Sprintf("Queue: %q, Key: %q, Retries: 1, Backoff: -1, Delay: %d, ", t.Queue, t.Key, t.Delay)
		fields += fmt.Sprintf("Unique: farm.Unique{Key: %q, While: %q, For: %d}", u.Key, u.While, u.For)
		if t.AfterWhen != "" {
			fields += fmt.Sprintf(", After: []string{last}, AfterWhen: %q", t.AfterWhen)
		}
		source += "last = farm.Submit(farm.Task{" + fields + "})\n"
	}
	failures := map[string]int{"fails": 2, "fails once": 1}[s.fate]
	return source + fmt.Sprintf("if farm.Attempt() <= %d { panic(last) }", failures)
}

// String describes the step in the words by which the list of corrected results can name it.
func (s *step) String() string {
	t, u := s.task, s.task.Unique
	delay := map[time.Duration]string{0: "no delay", shortDelay: "short delay", longDelay: "long delay"}[t.Delay]
	key := "key " + u.Key
	if s.parent != nil && u == s.parent.task.Unique {
		key = "key of its parent"
	}
	switch {
	case u.Key == "":
		key = "no key"
	case u.For > 0:
		key += " for a period"
	case u.While != "":
		key += " while queued"
	}
	work := "cell"
	if t.Handler != "" {
		work = t.Handler + " " + string(t.Input)
	}
	from := "the client"
	if s.parent != nil {
		from = s.parent.task.Queue
	}
	return fmt.Sprintf("%s from %s (%s, %s, ID %q, after %q, %s, %s)", t.Queue, from, delay, key, t.ID, t.AfterWhen, work, s.fate)
}

// find returns the task that the submission of the step has created, or nil.
func (s *step) find() *tasks.Info {
	list := must(client.List(ctx, tasks.Filter{Queue: s.task.Queue, Key: s.task.Key}))
	switch len(list) {
	case 0:
		return nil
	case 1:
		return must(client.Get(ctx, list[0].ID))
	}
	panic(fmt.Sprintf("%s: %v has %d tasks", s.task.Key, s, len(list)))
}

// finish brings the task of a step to its end. It cancels a task that cannot start now.
func (s *step) finish(info *tasks.Info) *tasks.Info {
	isOpen := func(id string) bool { return !must(client.Get(ctx, id)).State.Final() }
	waitsForEver := slices.ContainsFunc(info.Awaits, isOpen)
	switch {
	case info.State.Final():
		return info
	case s.fate == "is cancelled", waitsForEver:
		return must(client.Cancel(ctx, info.ID))
	}
	running.Store(s)
	if s.task.Delay > 0 {
		ahead += s.task.Delay
		must(0, os.WriteFile(clockFile, fmt.Append(nil, ahead, ahead), 0o600))
	}
	must(0, client.ResumeQueue(ctx, s.task.Queue))
	limited, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	_, err := client.Wait(limited, info.ID)
	if isOpen(info.ID) {
		panic(fmt.Sprintf("%s: %v does not end: %v", s.task.Key, s, err))
	}
	must(0, client.PauseQueue(ctx, s.task.Queue))
	return must(client.Get(ctx, info.ID))
}

// play runs a step. It returns the outcome, and the subtasks that were dropped for their unique keys.
func (s *step) play() (outcome string, duplicates map[string]string) {
	if s.parent == nil {
		answer, err := client.Submit(ctx, s.task)
		if errors.Is(err, tasks.ErrConflict) {
			return "conflict", nil
		}
		outcome = "answered with " + must(answer, err).ID + ", "
	}
	info := s.find()
	if info == nil {
		return outcome + "no task", nil
	}
	if s.task.Delay > 0 && info.NotBefore.After(time.Now().Add(ahead+shortDelay/2)) {
		outcome += fmt.Sprintf("delayed by %s, ", info.NotBefore.Sub(info.Submitted).Round(shortDelay/2))
	}
	info = s.finish(info)
	outcome += fmt.Sprintf("%s %s, and its handler ran %d times", info.ID, info.State, s.runs.Load())
	if info.Error != nil {
		outcome += ", kind " + info.Error.Kind
	}
	return outcome, info.DuplicateSubtasks
}

// useChain generates a chain, and plays its steps in a random order.
func useChain(number int) {
	c := &chain{Rand: rand.New(rand.NewPCG(*seed, uint64(number))), name: fmt.Sprint("chain", number)}
	for _, feature := range []*bool{&c.hasDelays, &c.hasFailures, &c.repeatsIDs, &c.mixesWork} {
		*feature = pick(c, false, true)
	}
	var ready []*step
	for c.steps < maxSteps {
		ready = append(ready, c.generate(nil, pick(c, 0, 1, 2)))
	}
	var lines, dropped []string
	for len(ready) > 0 {
		i := pick(c, 0, c.IntN(len(ready))) // mostly after the sibling for which it can wait
		s := ready[i]
		ready = append(slices.Delete(ready, i, i+1), s.children...)
		outcome, duplicates := s.play()
		lines = append(lines, fmt.Sprint(s, ": ", outcome))
		if len(duplicates) > 0 {
			dropped = append(dropped, fmt.Sprint(duplicates))
		}
	}
	lines = append(lines, fmt.Sprint("duplicates: ", dropped))
	record(fmt.Sprint("chain ", number), strings.Join(lines, "\n"), nil)
}

func useChains() {
	for i := range maxSteps {
		must(0, client.PauseQueue(ctx, queueOf(i)))
	}
	for i := range *chains {
		useChain(i)
	}
}
