package scheduler

// RetryOfLoop returns the command that continues a stopped or failed loop with its own code and
// options. by is the token of the client. That command gives the loop its token, so only the loop's
// owner may use it: the code of a user must not get the rights of an administrator who retries it.
func (s *State) RetryOfLoop(id, by string) (*OpenStep, Result) {
	x := s.steps.find(id)
	if x == nil || !x.isLoop() || !s.Token(by).seesStep(x) {
		return nil, refuse(NotFound, "there is no loop %.200s", id)
	}
	isOwner := x.by == "" || s.access.tokens.ownerOf(x.by) == by
	switch {
	case x.isUndoneForGood():
		return nil, refuse(Conflict, "loop %s was undone, so it cannot continue", id)
	case x.hasSucceeded():
		return nil, refuse(Conflict, "loop %s has succeeded: only failed and stopped loops can be retried", id)
	case !isOwner:
		return nil, refuse(Denied, "loop %s belongs to another token: use that token, or repeat the loop's command with --id %[1]s", id)
	case !x.holds && x.task.Options.attached() != nil:
		return nil, refuse(Conflict, "loop %s has been stopped for so long that farm has released its program and files: "+
			"repeat its command with --id %[1]s", id)
	}
	c := &OpenStep{ID: id, Group: x.group, Resume: true, Rounds: x.rounds, Task: x.task.asStepTask(), StoreEvery: x.stretch.statedInterval()}
	return c, Result{Code: OK}
}
