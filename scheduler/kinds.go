package scheduler

import "farm/internal/kinds"

// workKind returns the kind of work of a task that a worker runs. o can be nil.
func (o *TaskOptions) workKind() *kinds.Kind {
	if o == nil {
		return kinds.Of("", "")
	}
	return kinds.OfNeeds(o.Work, o.Needs)
}

// kindAllowed checks that the farm's level accepts the kind of work that options state. Its text is the
// same whether or not this build knows the kind.
func (s *State) kindAllowed(o *TaskOptions) Result {
	if o == nil || o.Work == "" {
		return Result{Code: OK}
	}
	if k := o.workKind(); s.Level < max(k.Level, StatedKinds) || k.Stated() == "" {
		return refuse(Invalid, "feature level %d has no such kind of work", s.Level)
	}
	return Result{Code: OK}
}

// mayStartKind checks that a token has the right for the kind of work that a command starts. The
// patterns of the token decide about the other rights.
func (s *State) mayStartKind(t *Token, c Command) Result {
	o := s.optionsStarted(c)
	if o == nil || o.Work == "" {
		return Result{Code: OK}
	}
	if r := s.kindAllowed(o); r.Code != OK {
		return r
	}
	if o.workKind().Right == kinds.Administrators && (t.Role != RoleAdmin || !t.Unrestricted()) {
		return refuse(Denied, "token %s cannot run work of the kind %s: this needs the role admin for the whole farm", t.ID, o.Work)
	}
	return Result{Code: OK}
}

// optionsStarted returns the options of the task that a command makes run, now or later. It returns nil
// if there is no such task, or if it has no options.
func (s *State) optionsStarted(c Command) *TaskOptions {
	var again *TaskRecord
	switch c := c.(type) {
	case *Submit:
		return c.Options
	case *PutSchedule:
		return c.Task.Options
	case *ChangeSchedule:
		if x := s.Schedule(c.Name); x != nil && (c.Change == RunNow || c.Change == Resume) {
			return x.Task.Options
		}
	case *Retry:
		again = s.Task(c.ID)
	case *Replace:
		again = s.Task(c.Task)
	}
	if again == nil {
		return nil
	}
	return again.Options
}
