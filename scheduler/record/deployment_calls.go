package record

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// A call of a deployed method is a task that names only the method and its arguments. It gets its
// program, its needs and the rights of its subtasks from the present version of its [Deployment].

// CallsMethod reports whether a task or submission with these fields runs a program in its
// namespace. options can be nil.
func CallsMethod(namespace, job string, options *TaskOptions) bool {
	if options == nil || options.Work == "" { // a cell or a handler
		return false
	}
	return kinds.CallsMethod(kinds.Target{Kind: kinds.Name(options.Work), InNamespace: namespace != "", InJob: job != ""})
}

// CallsMethod reports whether the submission runs a program in its namespace.
func (c *Submit) CallsMethod() bool { return CallsMethod(c.Namespace, c.Job, c.Options) }

// CallsMethod reports whether the task runs a program in its namespace.
func (t *Task) CallsMethod() bool { return CallsMethod(t.Namespace, t.Job, t.Options) }

// HasProgram reports whether options bring their own program. o can be nil.
func (o *TaskOptions) HasProgram() bool { return o.AttachedOrNil().hasProgram() }

// Deployment returns the version that runs a live task, or nil.
func (t *Task) Deployment() *Deployment {
	if t.Options == nil {
		return nil
	}
	return t.Options.Deployment
}

// BelongsToCode reports whether a need comes with a program: its architecture, or a grant of access
// to the network or a folder. For a deployed call, the deployment decides such needs.
func BelongsToCode(need string) bool {
	_, isArch := kinds.ArchOf(need)
	return isArch || kinds.IsGrant(need)
}

// Needs returns the labels, handlers and grants that the worker of a live task must have. The
// caller must not change them.
func (t *Task) Needs() []string {
	deployment := t.Deployment()
	switch {
	case t.Options == nil:
		return nil
	case deployment == nil:
		return t.Options.Needs
	}
	// Add the call's other needs to the needs of the deployment, and keep the list sorted.
	needs := deployment.Needs
	for _, need := range t.Options.Needs {
		if i, found := slices.BinarySearch(needs, need); !found && !BelongsToCode(need) {
			needs = slices.Insert(slices.Clone(needs), i, need)
		}
	}
	return needs
}

// DifferenceTo compares the options of a call with the version. It returns "other code", "other
// files" or "further grants" if the call brings something that the version lacks, and otherwise "".
func (d *Deployment) DifferenceTo(options *TaskOptions) string {
	attached := options.Attached
	bringsFiles := attached != nil && attached.Shared != nil
	switch {
	case options.HasProgram() && !IsSameProgram(attached.Program, d.Attached.Program):
		return "other code"
	case bringsFiles && !SameAttachments(&Attachments{Shared: attached.Shared}, &Attachments{Shared: d.Attached.Shared}):
		return "other files"
	case LackedGrant(d.Needs, options.Needs) != "":
		return "further grants"
	}
	return ""
}

// IsSameProgram reports whether two programs have a common architecture, and are equal for all
// common ones.
func IsSameProgram(a, b []Executable) (same bool) {
	for i := range a {
		j := slices.IndexFunc(b, func(other Executable) bool { return other.Arch == a[i].Arch })
		if j < 0 {
			continue
		}
		if !slices.Equal(a[i].Content.Chunks, b[j].Content.Chunks) {
			return false
		}
		same = true
	}
	return same
}

// OnlyInput returns the attached arguments of a call, or nil. a can be nil.
func (a *Attachments) OnlyInput() *Attachments {
	if a == nil || a.Input == nil {
		return nil
	}
	return &Attachments{Input: a.Input}
}

// SubtaskToken returns the token whose rights the subtasks of a live task have.
func (t *Task) SubtaskToken() string {
	if deployment := t.Deployment(); deployment != nil {
		return deployment.By
	}
	return t.By
}

// RemainingRights returns a stand-in for the deploying token after its revocation. It applies only
// to the version's pattern, so that the messages and timers within the service go on.
func (d *Deployment) RemainingRights() *Token {
	return &Token{ID: d.By, Grant: Grant{Role: RoleRun, Namespaces: []string{d.Pattern}, Queues: []string{"*"}}}
}

// Deployed calls are divided into sides, which take turns on the workers. So a backlog of calls for
// which nobody waits does not delay a client. The sides are Awaited, Background, and Pulled for a
// task that stands before an awaited call in its namespace queue.

// noSide is the side of the tasks that take no such turns.
const noSide placement.Side = 0

// OwnSide returns the side with which a deployed call takes turns: Awaited if a client waits for
// it, and otherwise Background. It returns 0 for other tasks. It ignores that the task may have the
// side Pulled, see ToPull.
func (t *Task) OwnSide(level uint64) placement.Side {
	switch {
	case level < since.ServedCallers || t.Deployment() == nil:
		return noSide
	case t.Source() == source.Call && t.isAwaited():
		return placement.Awaited
	}
	return placement.Background
}

// ShareIn returns the share of a task without a job in a side. A share is a set of tasks that take
// turns together. All queues have the same share, because their tasks compete for the same slots.
func (t *Task) ShareIn(side placement.Side) placement.Share {
	if side == noSide {
		return placement.Share{}
	}
	share := placement.Share{Side: side, Needs: strings.Join(t.Needs(), "\x00")}
	if t.Requirements() == nil { // otherwise it has an ordinary slot
		share.Pool = t.DeployedPool().Name
	}
	return share
}

// CountAwaited adds delta, which is 1 or -1, to the awaited calls of the namespace queue, if the
// task is such a call.
func (n *Namespace) CountAwaited(task *Task, delta int32) {
	if task.Placing.Side() == placement.Awaited && task.Namespace == n.Name {
		n.awaited += delta
	}
}

// ToPull returns the first task of the namespace queue if a call for which a client waits stands
// behind it. That task then gets the side Pulled, so that the call need not wait for a whole
// backlog. Otherwise ToPull returns nil. It never returns the task of a job, which takes turns for
// the job's token, or a transaction, which belongs to several namespace queues.
func (n *Namespace) ToPull() *Task {
	if n.awaited == 0 {
		return nil
	}
	first := n.Tasks[0]
	if first.Kind != Run || first.Job != "" || first.IsTransaction() || first.Placing.Side() == placement.Awaited {
		return nil
	}
	return first
}
