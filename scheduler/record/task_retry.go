package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// Retry makes a failed or cancelled task live again. The task keeps its ID, its checkpoints and the
// number of its attempts. Its failures and losses start again at zero, and it is queued behind all
// others. Its job, if any, is open again until the task ends.
//
// From the level EndedBackoffs on, Retry also ends the wait of a task for its next attempt, and
// changes nothing else. From the level RetriedWaits on, that includes the wait for a change of a
// namespace.
type Retry struct {
	ID      string
	Request string // ID of the client call; repeating the last one of a task changes nothing
	// Selected means that a filter has chosen the task, so that a final answer stays. It needs the
	// level FinalAnswers.
	Selected bool
}

// RemoveTask removes a failed or cancelled task, or one with output files. A job keeps the records
// of its failed and cancelled tasks, see job_end.go.
type RemoveTask struct{ ID string }

// PurgeTask is like RemoveTask, but also removes a task that has succeeded. It needs the level
// RetentionByOutcome.
type PurgeTask struct{ ID string }

// AppendTo implements Command.
func (c *PurgeTask) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdPurgeTask), c.ID)
}

// AppendTo implements Command.
func (c *Retry) AppendTo(b []byte) []byte {
	kind := byte(cmdRetry)
	if c.Selected {
		kind = cmdRetrySelected
	}
	return wire.AppendString(wire.AppendString(append(b, kind), c.ID), c.Request)
}

// AppendTo implements Command.
func (c *RemoveTask) AppendTo(b []byte) []byte { return wire.AppendString(append(b, cmdDiscard), c.ID) }

// StartOfRetry returns the NotBefore of a finished task that becomes live again. After the first
// attempt that field has only the end of a backoff.
func (t *Task) StartOfRetry(at Moment) int64 {
	isEarly := t.Attempt == 0 && t.NotBefore > at.Now
	if at.Level >= since.KeptStarts && isEarly && t.Source().KeepsStart() {
		return t.NotBefore
	}
	return 0
}

// SetRetryID stores the ID of a client call that retries the task, unless it is empty.
func (t *Task) SetRetryID(retryID string) {
	if retryID != "" {
		t.EnsureOptions().RetryID = new(retryID)
	}
}

// EnsureOptions returns the options of a task, and creates them if necessary.
func (t *Task) EnsureOptions() *TaskOptions {
	if t.Options == nil {
		t.Options = &TaskOptions{}
	}
	return t.Options
}

// FullBackoff returns the nanoseconds of the wait after the last failure, before it is shortened.
func (t *Task) FullBackoff() int64 {
	o := t.Timing()
	d := o.Backoff
	for n := uint32(1); n < t.Failures && d < o.BackoffMax; n++ {
		d *= 2
	}
	return min(d, o.BackoffMax)
}

// Backoff returns the nanoseconds to wait after the last failure.
func (t *Task) Backoff() int64 {
	d := t.FullBackoff()
	if spread := uint64(d) / 4; spread > 0 {
		d -= int64(hashAttempt(t.ID, t.Attempt) % spread)
	}
	return d
}

// hashAttempt returns a hash of a task ID and an attempt.
func hashAttempt(id string, attempt uint32) uint64 {
	h := uint64(hashBasis)
	for i := range len(id) {
		h = (h ^ uint64(id[i])) * hashPrime
	}
	h = (h ^ uint64(attempt)) * hashPrime
	h = (h ^ h>>32) * 0x9e3779b97f4a7c15
	return h ^ h>>29
}

// InBackoff reports whether the task waits for its next attempt after a failure or a snooze. In
// a namespace, such a task is the first one, and it is also in State.delayed.
func (t *Task) InBackoff(now int64) bool { return t.Attempt > 0 && t.NotBefore > now }

// AddCause records why the current or last attempt failed.
func (t *Task) AddCause(cause string) { t.AddCauseOf(t.Attempt, cause) }

// AddCauseOf records why an attempt ended. It keeps the newest MaxCauses causes.
func (t *Task) AddCauseOf(attempt uint32, cause string) {
	cause = fmt.Sprintf("attempt %d: %s", attempt, cause)
	if len(cause) > MaxCauseBytes {
		cause = strings.Clone(cause[:MaxCauseBytes]) // or the task would hold the whole text
	}
	if len(t.Causes) == MaxCauses {
		t.Causes = t.Causes[1:]
	}
	t.Causes = append(t.Causes[:len(t.Causes):len(t.Causes)], cause)
	t.Facts.failure = LastFailure{}
}

// AddFailure is AddCause for a cause whose kind matters to the rules.
func (t *Task) AddFailure(f LastFailure, cause string) {
	t.AddCause(cause)
	if t.Facts.Source != 0 {
		t.Facts.failure = f
	}
}

// NewestCause returns the newest cause without its "attempt N", or "".
func (t *Task) NewestCause() string {
	if len(t.Causes) == 0 {
		return ""
	}
	return withoutLabel(t.Causes[len(t.Causes)-1])
}

func withoutLabel(text string) string {
	_, rest, _ := strings.Cut(text, KindMark)
	return rest
}

// verdict returns the kind of a failure that no worker has reported, and source.Other for all
// others.
func (t *Task) verdict() source.Failure {
	kind := t.Failure().Kind
	if t.State != Failed || len(t.Outcome) > 0 || kind == source.Returned || kind == source.Refused {
		return source.Other
	}
	return kind
}

// Verdict returns the reason why Step failed a task without a report of a worker. kind is
// "expired", "dependency", "skipped" or "interrupted", and detail is for people. For other tasks,
// kind is empty.
func (t *Task) Verdict() (kind, detail string) {
	verdict := t.verdict()
	if verdict == source.Other {
		return "", ""
	}
	return FailureWords[verdict], withoutLabel(t.NewestCause())
}

// Refusal returns the reason why Step refused to execute a task that needs no worker, or to
// accept the tasks that it submitted. detail is for people. The result has no meaning for a
// task whose outcome has the reason of its failure. A client can plan a patch again that was
// refused with Conflict.
func (t *Task) Refusal() (Code, string) {
	if t.State != Failed {
		return 0, ""
	}
	return t.Failure().Code, withoutLabel(t.NewestCause())
}

// Outdated reports whether the task is a change that was planned for an older version of its
// namespace. Its client has planned the change again as another task.
func (t *Task) Outdated() bool {
	code, _ := t.Refusal()
	isPlanned := t.Kind == Patch || t.Kind == PatchChunks || t.Kind == Commit
	return code == Conflict && isPlanned
}

// During an outage, many tasks wait for their next attempt, and each has the errors of the earlier
// ones. So from the level StoredHistory on, they move to records that Load leaves on disk:
//
//	y/<task>:<number>   an EarlierAttempt; the numbers count up, so that an attempt writes only its own outcome
//	yc/<task>           the causes before the newest one, if they are long
//
// The rules still append to Task.Earlier and Task.Causes, and StoreHistory moves the data when the
// command ends. The outcomes stay where they are until the finished task is removed. The causes
// return into the record of a finished task.
const (
	EarlierPrefix = "y/"
	CausesPrefix  = "yc/"
	// historyVersion is the mark before the record of a task with such records.
	historyVersion = 99
)

// taskHistory refers to the records of a task's earlier attempts.
type taskHistory struct {
	first, next uint32 // range of the numbers of the outcomes
	size        uint32 // of these outcomes, in bytes
	hasCauses   bool
	rec         Records
}

func earlierKey(task string, number uint32) string {
	return string(binary.BigEndian.AppendUint32([]byte(EarlierPrefix+task+":"), number))
}

// append encodes the beginning of a task's record. h can be nil.
func (h *taskHistory) append(b []byte) []byte {
	if h == nil {
		return b
	}
	b = append(b, historyVersion)
	for _, n := range [...]uint32{h.first, h.next, h.size} {
		b = wire.AppendUint(b, uint64(n))
	}
	return wire.AppendBool(b, h.hasCauses)
}

// readTaskHistory returns nil if the record of a task does not continue with the mark.
func readTaskHistory(r *wire.Reader) *taskHistory {
	if rest := r.Rest(); len(rest) == 0 || rest[0] != historyVersion {
		return nil
	}
	r.Byte()
	return &taskHistory{first: uint32(r.Uint()), next: uint32(r.Uint()), size: uint32(r.Uint()), hasCauses: r.Bool()}
}

// Bytes returns the size of the stored outcomes. h can be nil.
func (h *taskHistory) Bytes() uint64 {
	if h == nil {
		return 0
	}
	return uint64(h.size)
}

// Outcomes returns the number of the stored outcomes. h can be nil.
func (h *taskHistory) Outcomes() int {
	if h == nil {
		return 0
	}
	return int(h.next - h.first)
}

// read returns a stored attempt. It is empty if the state has removed the task.
func (h *taskHistory) read(task string, number uint32) EarlierAttempt {
	r := wire.NewReader(h.rec.Get(earlierKey(task, number)))
	r.Byte() // the format
	return EarlierAttempt{Attempt: uint32(r.Uint()), Outcome: r.Bytes(), Usage: readUsage(r)}
}

// add stores an attempt, and removes the oldest ones beyond MaxEarlierBytes.
func (h *taskHistory) add(task string, e EarlierAttempt) {
	b := wire.AppendUint([]byte{RecordVersion}, uint64(e.Attempt))
	h.rec.Put(earlierKey(task, h.next), e.Usage.Append(wire.AppendBytes(b, e.Outcome)))
	h.next++
	h.size += uint32(len(e.Outcome))
	for h.size > MaxEarlierBytes {
		h.size -= uint32(len(h.read(task, h.first).Outcome))
		h.rec.Delete(earlierKey(task, h.first))
		h.first++
	}
}

// ReadEarlier returns the earlier attempts that have an outcome, oldest first. It is a read of the
// state, and needs the same lock.
func (t *Task) ReadEarlier() []EarlierAttempt {
	var list []EarlierAttempt
	for i := range uint32(t.History.Outcomes()) {
		list = append(list, t.History.read(t.ID, t.History.first+i))
	}
	return append(list, t.Earlier...)
}

// ReadCauses returns all causes that the task keeps, oldest first. For a live task it is a read of
// the state, and needs the same lock.
func (t *Task) ReadCauses() []string {
	if t.History == nil || !t.History.hasCauses {
		return t.Causes
	}
	r := wire.NewReader(t.History.rec.Get(CausesPrefix + t.ID))
	r.Byte() // the format
	all := append(ReadStrings(r), t.Causes...)
	return all[max(len(all)-MaxCauses, 0):]
}

// StoreHistory moves the earlier outcomes and the long causes of a live task out of memory.
func (t *Task) StoreHistory(rec Records) {
	causeBytes := 0
	for _, cause := range t.Causes {
		causeBytes += len(cause)
	}
	hasLongCauses := causeBytes > MaxCauseBytes // so there are at least two
	if len(t.Earlier) == 0 && !hasLongCauses {
		return
	}
	if t.History == nil {
		t.History = &taskHistory{rec: rec}
	}
	for _, e := range t.Earlier {
		t.History.add(t.ID, e)
	}
	t.Earlier = nil
	if hasLongCauses {
		all := t.ReadCauses()
		newest := len(all) - 1
		rec.Put(CausesPrefix+t.ID, AppendStrings([]byte{RecordVersion}, all[:newest]))
		t.Causes, t.History.hasCauses = slices.Clone(all[newest:]), true
	}
}

// RecallCauses returns the stored causes to Task.Causes.
func (t *Task) RecallCauses() {
	if t.History == nil || !t.History.hasCauses {
		return
	}
	t.Causes, t.History.hasCauses = t.ReadCauses(), false
	t.History.rec.Delete(CausesPrefix + t.ID)
}

// HistoryKeys returns the keys of the records of a task's history.
func (t *Task) HistoryKeys() (keys []string) {
	for i := range uint32(t.History.Outcomes()) {
		keys = append(keys, earlierKey(t.ID, t.History.first+i))
	}
	if t.History != nil && t.History.hasCauses {
		keys = append(keys, CausesPrefix+t.ID)
	}
	return keys
}

// MaxEarlierBytes is the size of all outcomes that a task keeps of its earlier attempts. It
// removes the oldest ones first.
const MaxEarlierBytes = 256 << 10

// EarlierAttempt is an earlier attempt of a task and its outcome.
type EarlierAttempt struct {
	Attempt uint32
	Outcome []byte
	Usage   AttemptUsage
}

// KeepOutcome stores the outcome of the current attempt before the next one.
func (t *Task) KeepOutcome(outcome []byte, level uint64) {
	if level < since.KeptOutcomes || len(outcome) == 0 || len(outcome) > MaxEarlierBytes {
		return
	}
	size := len(outcome)
	for i := len(t.Earlier) - 1; i >= 0; i-- {
		size += len(t.Earlier[i].Outcome)
		if size > MaxEarlierBytes {
			t.Earlier = t.Earlier[i+1:]
			break
		}
	}
	t.Earlier = append(t.Earlier[:len(t.Earlier):len(t.Earlier)], EarlierAttempt{t.Attempt, bytes.Clone(outcome), t.Usage})
}

func appendEarlier(b []byte, list []EarlierAttempt, used bool) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, e := range list {
		b = wire.AppendBytes(wire.AppendUint(b, uint64(e.Attempt)), e.Outcome)
		if used {
			b = e.Usage.Append(b)
		}
	}
	return b
}

func readEarlier(r *wire.Reader, used bool) (list []EarlierAttempt) {
	for range r.Count() {
		e := EarlierAttempt{Attempt: uint32(r.Uint()), Outcome: r.Bytes()}
		if used {
			e.Usage = readUsage(r)
		}
		list = append(list, e)
	}
	return list
}
