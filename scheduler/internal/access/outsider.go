package access

import (
	"cmp"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A worker can run the programs and commands of one token without the sandbox. But a task keeps its
// token when another token retries it, and the tasks of a schedule or of a handler have the token
// of their origin. Such a task records that another token, an outsider, was involved, and its
// worker then does not take it for the work of its token alone.
//
// For example, Ann's command has failed on her own machine, which runs her work without the
// sandbox. If Bob retries that task, he decides that it runs a second time, so it gets the flag
// OutsiderStarted, and Ann's worker treats it like the work of a stranger. A retry by Ann removes
// the flag. But if a handler on Bob's worker has submitted the command for a task of Ann, Bob has
// chosen its text. It has the flag OutsiderChose, which stays through every retry.

// IsOutsider reports whether the current command comes from another token than the given owner of
// some work. It returns false below the level that records outsiders.
func (a *Control) IsOutsider(owner string, level uint64) bool {
	return level >= since.NotedOutsiders && a.Actor != "" && a.Actor != owner
}

// afterStart returns the outsider flags that some work has after the current command has started
// it.
func (a *Control) afterStart(o *record.TaskOptions, owner string, level uint64) record.Outsiders {
	parts := o.OutsiderParts()
	switch {
	// The flags matter only for work that can lead to a program or command. Actor is the token of
	// the current command, and empty for the commands of nodes.
	case !record.LeadsToMachineCode(o), a.Actor == "":
		return parts
	case a.IsOutsider(owner, level):
		return parts | record.OutsiderStarted
	}
	return parts &^ record.OutsiderStarted
}

// RecordStarter records who runs a task again.
func (a *Control) RecordStarter(t *record.Task, level uint64) {
	if t.Options != nil {
		t.Options.Outsiders = a.afterStart(t.Options, t.By, level)
	}
}

// InheritOutsiders passes the outsider flags of a task on to a new subtask. The bearer of a
// worker's token chooses what its handlers submit, and so is an outsider too.
func (a *Control) InheritOutsiders(child, parent *record.Task, level uint64) {
	if !record.LeadsToMachineCode(child.Options) {
		return
	}
	child.Options.Outsiders |= parent.Options.OutsiderParts()
	if parent.Options.WorkKind().Name == kinds.Handler && a.IsOutsider(parent.By, level) {
		child.Options.Outsiders |= record.OutsiderChose
	}
}

// StartedTask returns the task of a schedule that the current command runs or resumes.
func (a *Control) StartedTask(x *record.Schedule, level uint64) *record.Submit {
	return x.Task.WithOutsiders(a.afterStart(x.Task.Options, x.By, level))
}

// HandedTask returns the task of a schedule that the current command hands over to a token. A token
// that takes a schedule itself accepts its work.
func (a *Control) HandedTask(x *record.Schedule, token string, level uint64) *record.Submit {
	switch {
	case a.Actor == token:
		return x.Task.WithOutsiders(0)
	case a.IsOutsider(token, level) && x.By != token:
		return x.Task.WithOutsiders(record.OutsiderChose)
	}
	return x.Task
}

// ConfinementBelow returns the confinement for the subtasks in the current report: the tokens that
// must all apply to their namespaces. It adds the token of the reporting worker to the confinement
// of the parent. nil limits nothing.
func (a *Control) ConfinementBelow(parent *record.Task, level uint64) *record.Confinement {
	if level < since.ConfinedSubtasks || parent.Deployment() != nil { // no caller chooses what a deployed method submits
		return nil
	}
	return parent.Options.Confinement().With(a.Tokens.Get(a.Actor))
}

// WidenConfinement gives a retried task further namespaces, if a token that confines it has been
// replaced by one with the same name and further patterns. The newest such token counts.
func (a *Control) WidenConfinement(t *record.Task, now int64) {
	k := t.Options.Confinement()
	if k == nil {
		return
	}
	tokens := slices.Clone(k.Tokens)
	for i, x := range k.Tokens {
		extensions := a.Tokens.Where(func(y *record.Token) bool { return x.IsExtendedBy(y) && !y.Expired(now) })
		if len(extensions) > 0 {
			tokens[i].Namespaces = slices.MaxFunc(extensions, func(y, z *record.Token) int { return cmp.Compare(y.Created, z.Created) }).Namespaces
		}
	}
	t.Options.Confined = &record.Confinement{Tokens: tokens}
}
