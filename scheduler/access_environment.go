package scheduler

// MayReadEnvironment reports whether the token may read the values of the environment variables of a task
// or schedule that belongs to the token by. These values are often secrets, so only administrators and the
// token that has chosen them may. A token that has adopted the work by a retry, or has received it by a
// hand-over, has not chosen them. No rule of Step depends on the answer.
func (t *Token) MayReadEnvironment(by string, o *TaskOptions) bool {
	hasChosen := by == t.ID && o.outsiderParts()&outsiderChose == 0
	return hasChosen || t.May(MayManage).Code == OK
}
