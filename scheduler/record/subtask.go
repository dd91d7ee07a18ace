package record

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// A running task can submit further tasks, its subtasks, which begin when its report is accepted. A
// subtask in a namespace is a message. This file has the limits and the IDs of subtasks, the depth
// of their chains, and their origin, by which a client finds the failed messages that its task has
// caused.

// Limits of tasks that submit tasks.
const (
	MaxSubmits     = 500     // submissions in one report
	MaxSubmitBytes = 5 << 18 // 1.25 MiB, for their bodies and names
	MaxDerived     = 40      // bytes of a derived ID after the first '/'
)

// MaxBroadcast replaces MaxSubmits from the level Broadcasts on. That many small tasks are about as
// much work as one log entry may do, and MaxSubmitBytes still limits their bodies.
const MaxBroadcast = 2000

// SubmitLimit returns the greatest number of submissions in one report.
func SubmitLimit(level uint64) int {
	if level < since.Broadcasts {
		return MaxSubmits
	}
	return MaxBroadcast
}

// DerivedFrom reports whether id is a valid ID for a subtask of parent that has no chosen ID. Such
// an ID begins with the ID of the first ancestor, as "a/2/1" does for a subtask of "a/2". Up to
// MaxDerived bytes of names follow the first '/'. Clients cannot create such an ID, and it is never
// the ID of a fold task.
func DerivedFrom(parent *Task, id string) bool {
	if parent == nil {
		return false
	}
	root, _, _ := strings.Cut(parent.ID, "/")
	rest, ok := strings.CutPrefix(id, root+"/")
	if !ok || len(rest) > MaxDerived {
		return false
	}
	lastName := ""
	for name := range strings.SplitSeq(rest, "/") {
		lastName = name
		if !ValidName(name) {
			return false
		}
	}
	return FoldID(root) != root+"/"+lastName // the last name must not be "fold"
}

// AppendSubmits appends submissions, each encoded as a Submit.
func AppendSubmits(b []byte, submits []*Submit) []byte {
	b = wire.AppendUint(b, uint64(len(submits)))
	for _, c := range submits {
		b = wire.AppendBytes(b, c.AppendTo(nil))
	}
	return b
}

// ReadSubmits reads the result of AppendSubmits.
func ReadSubmits(r *wire.Reader) ([]*Submit, error) {
	var submits []*Submit
	for range r.Count() {
		b := r.Bytes()
		if len(b) == 0 || b[0] == CmdCompleteSubmits || b[0] == cmdAccessed { // would allow endless nesting
			return nil, wire.ErrCorrupt
		}
		nested := wire.NewReader(b)
		c, err := DecodeCommand(nested)
		if err != nil {
			return nil, err
		}
		submit, ok := c.(*Submit)
		if !ok || nested.Done() != nil {
			return nil, fmt.Errorf("%w: %T inside a report", wire.ErrCorrupt, c)
		}
		submits = append(submits, submit)
	}
	return submits, r.Err()
}

// In a chain, each task submits the next one. These tasks are the links of the chain.
// Task.Depth counts them, and its limit stops a runaway recursion.
//
// A chain with delays is a timer, and has no end. Once the count has reached MaxDepth, a delayed
// link therefore resets it. That link also begins a new trace, so nothing grows with the age of a
// timer.

// Limits of chains.
const (
	// MaxDepth is the depth at which a timer restarts its count. Below the level EndlessTimers, it
	// limits the parents above a task without a namespace, and below Transactions above any task.
	MaxDepth = 1000
	// MaxMessageDepth limits the parents in all other cases, as for a message of a simulation.
	MaxMessageDepth = 1_000_000
)

// DepthAllowed checks that the chains of a task's submissions are not too long.
func (t *Task) DepthAllowed(submits []*Submit, at Moment) Result {
	if t.Depth < maxDepth(at.Level, submits) {
		return Result{Code: OK}
	}
	if at.Level < since.EndlessTimers {
		return Refuse(Limit, "the task has %d parents, one above the other, which is the limit: it cannot submit tasks", t.Depth)
	}
	startsAtOnce := func(c *Submit) bool { return !c.IsTimerLink(t, at) }
	if slices.ContainsFunc(submits, startsAtOnce) {
		return Refuse(Limit, "the task is step %d of a chain, which is the limit: end the recursion, or give its subtasks a delay", t.Depth)
	}
	return Result{Code: OK}
}

// maxDepth returns the greatest Depth of the submitted tasks.
func maxDepth(level uint64, submits []*Submit) uint32 {
	if level >= since.EndlessTimers {
		return MaxMessageDepth
	}
	lacksNamespace := func(c *Submit) bool { return c.Namespace == "" }
	if level < since.Transactions || slices.ContainsFunc(submits, lacksNamespace) {
		return MaxDepth
	}
	return MaxMessageDepth
}

// IsTimerLink reports whether a subtask has a delay, or a start time after the submission of its
// parent. That time may have passed already, because a link can take longer than the period of its
// timer.
func (c *Submit) IsTimerLink(parent *Task, at Moment) bool {
	startsLater := c.Options != nil && c.Options.At > 0 && at.LogTime(c.Options.At) > parent.Submitted
	return c.Delay > 0 || startsLater
}

// restartsChain reports whether a subtask begins the count of its chain again.
func (c *Submit) restartsChain(parent *Task, at Moment) bool {
	return at.Level >= since.EndlessTimers && parent.Depth >= MaxDepth && c.IsTimerLink(parent, at)
}

// DepthOf returns the Depth of a new subtask. It is never 0, which means that a client has
// submitted the task.
func (c *Submit) DepthOf(parent *Task, at Moment) uint32 {
	if c.restartsChain(parent, at) {
		return 1
	}
	return parent.Depth + 1
}

// WithoutOldTrace returns a submission without the trace of its parent if it restarts its chain.
func (c *Submit) WithoutOldTrace(parent *Task, at Moment) *Submit {
	if c.Options == nil || !c.restartsChain(parent, at) {
		return c
	}
	copied, options := *c, *c.Options
	options.Trace = ""
	copied.Options = &options
	return &copied
}

// Origin returns the ID of the client's task that has caused a message, directly or through other
// messages, or "". t can be nil.
func (t *Task) Origin() string {
	if t == nil || t.Options == nil {
		return ""
	}
	return t.Options.Origin
}

// SetOrigin gives a new subtask the origin of its parent. A parent that a client has submitted
// outside a job becomes the origin itself, if it or the subtask has a namespace. A delayed subtask
// gets no origin.
func (t *Task) SetOrigin(c *Submit, parent *Task, at Moment) {
	// The task is a named timer or a reply. A reply gets its origin when its request ends.
	if t.Source().Bound() {
		return
	}
	origin := parent.Origin()
	usesNamespace := parent.Namespace != "" || t.Namespace != ""
	if !parent.isSubtask() && parent.Job == "" && usesNamespace {
		origin = parent.ID
	}
	if at.Level >= since.MessageOrigins && origin != "" && !c.IsTimerLink(parent, at) {
		t.EnsureOptions().Origin = origin
	}
}

// IsFailedMessage reports whether a task with an origin has failed or was cancelled. A request does
// not count if its reply gets that outcome, because the sender then handles it.
func (t *Task) IsFailedMessage() bool {
	hasFailed := t.State == Failed || t.State == Cancelled
	return t.Origin() != "" && hasFailed && !t.Binding().Replied
}

// FailuresFrom returns the prefix of the records that list the failed messages with an origin.
func FailuresFrom(origin string) string { return "go/" + origin + " " }

// FailuresIn returns the prefix of the records that list the failed messages to a namespace.
func FailuresIn(namespace string) string { return "gn/" + namespace + " " }

// ListingKeys returns the keys of the records that list a finished task as a message with files, as
// a failed input, as a failure of its step, and as a failed message. The newest failed message
// sorts first.
func (t *Task) ListingKeys() (keys []string) {
	if link := t.Link(); link != nil && link.createdFiles {
		keys = append(keys, t.createdFilesKey())
	}
	if t.State == Failed && t.Options.FingerprintOrNil().HasInput() && !t.OnlySkipped() {
		keys = append(keys, t.FailedInputKey())
	}
	if t.hasFailedInStep() {
		keys = append(keys, StepFailureKey(t.Link().Serial, t.Link().Sent))
	}
	if !t.IsFailedMessage() {
		return keys
	}
	// The Order is inverted, so that the newest sorts first.
	order := string(binary.BigEndian.AppendUint64(nil, ^t.Order))
	return append(keys, FailuresFrom(t.Origin())+order, FailuresIn(t.Namespace)+order)
}

// StartsInOrder reports whether a client has submitted a task to run at once, so that no later task
// of its namespace has run before it. No rule depends on the answer.
func (t *Task) StartsInOrder() bool {
	return t.Source() == source.Client && len(t.Timing().After) == 0 && t.Timing().RetryID == nil
}
