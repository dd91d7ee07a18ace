package record

import "farm/internal/work/kinds"

// Outsiders is a set of flags that tell how other tokens than the task's own were involved in a
// task. A worker can be set up to run the work of one token without the sandbox. It makes no such
// exception for a task with one of these flags.
type Outsiders uint8

// The flags of Outsiders.
const (
	// OutsiderStarted means that another token has retried the task, or has run or resumed its
	// schedule. It ends when the token of the task does so itself.
	OutsiderStarted Outsiders = 1 << iota
	// OutsiderChose means that another token has chosen the work. A retry does not change that.
	OutsiderChose
)

// OutsiderParts returns the outsider flags in the options. o can be nil.
func (o *TaskOptions) OutsiderParts() Outsiders {
	if o == nil {
		return 0
	}
	return o.Outsiders
}

// Requester returns the token by which a worker decides about the sandbox. If another token was
// involved in the task, the result is the ID of no token. A deployment offers its methods to all
// callers, so a deployed call counts as work of the token that has deployed it.
func (t *Task) Requester() string {
	if deployment := t.Deployment(); deployment != nil {
		return deployment.By
	}
	if t.Options.OutsiderParts() != 0 {
		return t.By + kinds.OutsiderSuffix // the suffix makes an ID that no token has
	}
	return t.By
}

// LeadsToMachineCode reports whether a task is a program or command, or can submit one. That holds
// for every kind of work but a cell.
func LeadsToMachineCode(options *TaskOptions) bool { return options.WorkKind().Name != kinds.Cell }

// WithOutsiders returns a copy of a schedule's task with other outsider flags. It returns a cell
// unchanged, because a cell never runs without the sandbox.
func (c *Submit) WithOutsiders(flags Outsiders) *Submit {
	if c.Options.OutsiderParts() == flags || !LeadsToMachineCode(c.Options) {
		return c
	}
	copied := *c
	copied.Options = c.Options.Clone()
	copied.Options.Outsiders = flags
	return &copied
}
