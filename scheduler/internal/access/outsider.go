package access

import (
	"cmp"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file keeps other tokens from using the rights of a task's token, in two ways: with outsider
// flags, and with confinements.
//
// A worker can run the programs and commands of one token without the sandbox. But a task keeps its
// token when another token retries it. The tasks of a schedule and the subtasks of a handler also
// inherit their token. So a task has flags which record that another token, an outsider, was
// involved. A worker runs a task with such a flag in the sandbox.
//
// For example, Ann's command has failed on her own machine, which runs her work without the
// sandbox. If Bob retries that task, he decides that it runs a second time, so it gets the flag
// OutsiderStarted, and Ann's worker treats it like the work of a stranger. A retry by Ann removes
// the flag. But if a handler on Bob's worker has submitted the command for a task of Ann, Bob has
// chosen its text. It has the flag OutsiderChose, which stays through every retry.
//
// A worker that serves handlers chooses the subtasks in its reports. The confinement of a subtask
// lists the tokens of the workers that have submitted it or its ancestors. The subtask can use only
// the namespaces to which all these tokens apply.

// IsOutsider reports whether the current command comes from another token than the given owner of
// some work. It returns false below the level that records outsiders.
func (c *Control) IsOutsider(owner string, level uint64) bool {
	return level >= since.NotedOutsiders && c.Actor != "" && c.Actor != owner
}

// outsidersAfterStart returns the outsider flags that the work of an owner has after the current
// command has started it.
func (c *Control) outsidersAfterStart(options *record.TaskOptions, owner string, level uint64) record.Outsiders {
	flags := options.OutsiderParts()
	switch {
	case !record.LeadsToMachineCode(options): // only programs, commands and their parents need flags
		return flags
	case c.Actor == "": // the command has no token, for example because it is a node's
		return flags
	case c.IsOutsider(owner, level):
		return flags | record.OutsiderStarted
	}
	return flags &^ record.OutsiderStarted
}

// RecordStarter updates the outsider flags of a task that the current command retries.
func (c *Control) RecordStarter(task *record.Task, level uint64) {
	if task.Options != nil {
		task.Options.Outsiders = c.outsidersAfterStart(task.Options, task.By, level)
	}
}

// InheritOutsiders passes the outsider flags of a task on to a new subtask. If the parent is a
// handler, its worker has chosen the subtask, so the token of that worker can be an outsider too.
func (c *Control) InheritOutsiders(child, parent *record.Task, level uint64) {
	if !record.LeadsToMachineCode(child.Options) {
		return
	}
	child.Options.Outsiders |= parent.Options.OutsiderParts()
	if parent.Options.WorkKind().Name == kinds.Handler && c.IsOutsider(parent.By, level) {
		child.Options.Outsiders |= record.OutsiderChose
	}
}

// StartedTask returns the task of a schedule with the outsider flags that it has after the current
// command has run or resumed the schedule.
func (c *Control) StartedTask(schedule *record.Schedule, level uint64) *record.Submit {
	return schedule.Task.WithOutsiders(c.outsidersAfterStart(schedule.Task.Options, schedule.By, level))
}

// HandedTask returns the task of a schedule with the outsider flags that it has after the current
// command has handed the schedule over to a new owner.
func (c *Control) HandedTask(schedule *record.Schedule, newOwner string, level uint64) *record.Submit {
	const noOutsiders = 0
	switch {
	case c.Actor == newOwner: // a token that takes a schedule itself accepts its work
		return schedule.Task.WithOutsiders(noOutsiders)
	case c.IsOutsider(newOwner, level) && schedule.By != newOwner:
		return schedule.Task.WithOutsiders(record.OutsiderChose)
	}
	return schedule.Task
}

// ConfinementBelow returns the confinement for the subtasks in the current report: that of their
// parent, with the token of the reporting worker added. The result nil limits nothing.
func (c *Control) ConfinementBelow(parent *record.Task, level uint64) *record.Confinement {
	if level < since.ConfinedSubtasks {
		return nil
	}
	if parent.Deployment() != nil { // no caller chooses what a deployed method submits
		return nil
	}
	return parent.Options.Confinement().With(c.Tokens.Get(c.Actor))
}

// WidenConfinement gives a retried task further namespaces, if a token that confines it has been
// replaced by one with the same name and further patterns. The newest such token counts.
func (c *Control) WidenConfinement(task *record.Task, now int64) {
	confinement := task.Options.Confinement()
	if confinement == nil {
		return
	}
	byAge := func(a, b *record.Token) int { return cmp.Compare(a.Created, b.Created) }
	widened := slices.Clone(confinement.Tokens) // other tasks share the confinement
	for i, old := range confinement.Tokens {
		replacements := c.Tokens.Where(func(t *record.Token) bool { return old.IsExtendedBy(t) && !t.Expired(now) })
		if len(replacements) > 0 {
			widened[i].Namespaces = slices.MaxFunc(replacements, byAge).Namespaces
		}
	}
	task.Options.Confined = &record.Confinement{Tokens: widened}
}
