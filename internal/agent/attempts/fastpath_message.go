package attempts

import (
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/superstep"
)

// On the fast path, only direct messages pass outside the log: subtasks without options that call
// another member of the loop's group. This file recognises them. Any other subtask needs the
// scheduler, and so ends the run.

// maxLocalBytes limits the arguments of the direct messages that one superstep sends to members on
// the same worker. The leader never sees these messages, so its limits do not count them.
const maxLocalBytes = 256 << 20

// collectSubtasks keeps the subtasks of a call until the next superstep.
func (m *member) collectSubtasks(subtasks []*api.Submit) {
	run := m.fastPath
	m.sent = append(m.sent, subtasks...)
	for _, subtask := range subtasks {
		to, isInGroup := run.positions[subtask.Namespace]
		if !isInGroup || !m.isDirectMessage(subtask) {
			run.exitWith(superstep.OtherSubtask)
			continue
		}
		message := superstep.DirectMessage{From: m.position, To: to, Call: subtask.Work.Call, Inputs: subtask.Work.Inputs, Encoded: subtask.Work.Encoded}
		m.directMessages = append(m.directMessages, message)
		if isLocal := run.byPosition[to] != nil; isLocal {
			run.countLocal(message)
		}
	}
}

// countLocal counts a direct message that stays on this worker.
func (f *fastPath) countLocal(message superstep.DirectMessage) {
	f.localCount++
	f.localBytes += unsharedBytes(message.Inputs, f.lastLocal.Inputs) + unsharedBytes(message.Encoded, f.lastLocal.Encoded)
	f.lastLocal = message
	if f.localBytes > maxLocalBytes {
		f.exitWith(superstep.FullSuperstep)
	}
}

// unsharedBytes returns the size of the arguments that do not use the memory of the previous
// message's arguments. So a broadcast counts once.
func unsharedBytes(arguments, previous [][]byte) (size int) {
	for i, b := range arguments {
		isShared := i < len(previous) && len(b) > 0 && len(b) == len(previous[i]) && &b[0] == &previous[i][0]
		if !isShared {
			size += len(b)
		}
	}
	return size
}

// isDirectMessage reports whether a subtask can travel on the fast path. It can if a
// superstep.DirectMessage and the templates of its receiver express every field of the subtask. A
// wrong "no" only costs time, but a wrong "yes" would ignore an option. So a test sets each
// protobuf field in turn.
func (t *templates) isDirectMessage(subtask *api.Submit) bool {
	return subtask.Work != nil && !hasOptions(subtask) && isPlainMessage(subtask.Work) && t.runsLikePart(subtask)
}

// runsLikePart reports whether a message can run with the code, the grants and the files of the
// loop's parts. Its ID must also begin with the loop's ID, because a direct message carries no ID,
// and so would lose one that the sender has chosen.
func (t *templates) runsLikePart(subtask *api.Submit) bool {
	for _, need := range subtask.Needs {
		// A need for a feature level does not keep a message from the fast path.
		if !kinds.IsLevel(need) && !slices.Contains(t.partAssign.Grants, need) {
			return false
		}
	}
	callsMethod := kinds.ReceiverOf(subtask.Work.Call) != ""
	isInProgram := t.partAssign.Kind == string(kinds.Program)
	hasSameCode := subtask.Kind == t.partAssign.Kind && callsMethod == isInProgram
	hasSameFiles := !isInProgram || subtask.Work.FileAttributes == t.partWork.FileAttributes
	return hasSameCode && hasSameFiles && strings.HasPrefix(subtask.Id, t.loopPrefix)
}

// hasOptions reports whether a subtask sets any option that a direct message cannot express.
func hasOptions(subtask *api.Submit) bool {
	// The bitwise OR of numbers is 0 only if all of them are 0.
	times := subtask.Timeout | subtask.Delay | subtask.Linger | subtask.Backoff | subtask.BackoffMax |
		subtask.Deadline | subtask.Within | subtask.At | subtask.Keep | subtask.Duration | subtask.CachedSince | subtask.ReuseSince
	numbers := subtask.RoomWait | subtask.RoomWaited | subtask.Memory | int64(subtask.Retries|subtask.Cpus) | int64(subtask.Priority|subtask.FailAfterLosses)
	texts := len(subtask.Job) + len(subtask.Queue) + len(subtask.Key) + len(subtask.AfterWhen) +
		len(subtask.Trace) + len(subtask.ReuseJob) + len(subtask.Follows) + len(subtask.Step)
	hasFlag := subtask.Wait || subtask.Detached || subtask.Awaited || subtask.ReportsWaits ||
		subtask.Reuse || subtask.NoReceipt || subtask.Leftovers != api.Leftovers_LEFTOVERS_UNSTATED
	hasStruct := subtask.Unique != nil || subtask.Attached != nil || len(subtask.After)+len(subtask.Resources)+len(subtask.Members) > 0
	return times|numbers != 0 || texts > 0 || hasFlag || hasStruct
}

// isPlainMessage reports whether work consists of a call and its arguments.
func isPlainMessage(work *api.Work) bool {
	numbers := work.First | work.ReadAt | work.Repeat | uint64(work.DividedAfter|work.BlockInputs)
	texts := len(work.Source) + len(work.Engine) + len(work.DefaultEngine) + len(work.Handler) + len(work.Host)
	data := len(work.Input) + len(work.Block) + len(work.Declared) + len(work.Purpose)
	lists := len(work.Originals) + len(work.Args) + len(work.Files) + len(work.Argv) + len(work.Env) + len(work.Named) + len(work.Folders) +
		len(work.Exported) + len(work.OwnArguments)
	hasFlag := work.Divisible || work.Automatic || work.Yielded || work.KeepFiles || work.KeepFailedFiles || work.Leftovers != api.Leftovers_LEFTOVERS_UNSTATED
	hasStruct := work.Set != nil || work.FoldPart != nil
	hasMore := numbers != 0 || texts+data+lists > 0 || hasFlag || hasStruct
	return work.IsMessage && work.Call != "" && !hasMore
}
