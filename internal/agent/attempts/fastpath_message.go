package attempts

import (
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/superstep"
)

// maxLocalBytes limits the arguments of the direct messages that one superstep sends to members on
// the same worker. The leader never sees these messages, so its limits do not count them.
const maxLocalBytes = 256 << 20

// collect keeps the subtasks of a call until the next superstep.
func (m *member) collect(subtasks []*api.Submit) {
	s := m.fastPath
	m.sent = append(m.sent, subtasks...)
	for _, x := range subtasks {
		to, isInGroup := s.positions[x.Namespace]
		if !isInGroup || !m.isDirectMessage(x) {
			s.exitWith(superstep.OtherSubtask)
			continue
		}
		m.directMessages = append(m.directMessages, superstep.DirectMessage{From: m.position, To: to, Call: x.Work.Call, Inputs: x.Work.Inputs, Encoded: x.Work.Encoded})
		if s.byPosition[to] != nil {
			s.countLocal(m.directMessages[len(m.directMessages)-1])
		}
	}
}

// countLocal counts a direct message that stays on this worker.
func (s *fastPath) countLocal(l superstep.DirectMessage) {
	s.local++
	s.localBytes += unsharedBytes(l.Inputs, s.lastLocal.Inputs) + unsharedBytes(l.Encoded, s.lastLocal.Encoded)
	s.lastLocal = l
	if s.localBytes > maxLocalBytes {
		s.exitWith(superstep.FullSuperstep)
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
func (p *templates) isDirectMessage(x *api.Submit) bool {
	return x.Work != nil && !hasOptions(x) && isPlainMessage(x.Work) && p.runsLikePart(x)
}

// runsLikePart reports whether a message can run with the code, the grants and the files of the
// loop's parts. Its ID must also begin with the loop's ID, because the call replaces it.
func (p *templates) runsLikePart(x *api.Submit) bool {
	for _, need := range x.Needs {
		// A need for a feature level does not keep a message from the fast path.
		if !kinds.IsLevel(need) && !slices.Contains(p.part.Grants, need) {
			return false
		}
	}
	callsMethod, isInProgram := kinds.ReceiverOf(x.Work.Call) != "", p.part.Kind == string(kinds.Program)
	hasSameCode := x.Kind == p.part.Kind && callsMethod == isInProgram
	hasSameFiles := !isInProgram || x.Work.FileAttributes == p.partWork.FileAttributes
	return hasSameCode && hasSameFiles && strings.HasPrefix(x.Id, p.loop)
}

// hasOptions reports whether a subtask sets any option that a direct message cannot express.
func hasOptions(x *api.Submit) bool {
	// The bitwise OR of numbers is 0 only if all of them are 0.
	times := x.Timeout | x.Delay | x.Linger | x.Backoff | x.BackoffMax | x.Deadline | x.Within | x.At | x.Keep | x.Duration
	numbers := x.RoomWait | x.RoomWaited | x.Memory | int64(x.Retries|x.Cpus) | int64(x.Priority|x.FailAfterLosses)
	texts := len(x.Job) + len(x.Queue) + len(x.Key) + len(x.AfterWhen) + len(x.Trace) + len(x.ReuseJob) + len(x.Follows) + len(x.Step)
	hasFlag := x.Wait || x.Detached || x.Awaited || x.ReportsWaits || x.Reuse || x.NoReceipt || x.Leftovers != api.Leftovers_LEFTOVERS_UNSTATED
	hasPart := x.Unique != nil || x.Attached != nil || len(x.After)+len(x.Resources) > 0
	return times|numbers != 0 || texts > 0 || hasFlag || hasPart
}

// isPlainMessage reports whether work consists of a call and its arguments.
func isPlainMessage(w *api.Work) bool {
	numbers := w.First | w.ReadAt | w.Repeat | uint64(w.DividedAfter)
	texts := len(w.Source) + len(w.Engine) + len(w.DefaultEngine) + len(w.Handler) + len(w.Host)
	data := len(w.Input) + len(w.Declared) + len(w.Purpose)
	lists := len(w.Originals) + len(w.Args) + len(w.Files) + len(w.Argv) + len(w.Env) + len(w.Named) + len(w.Folders) + len(w.Exported)
	hasFlag := w.Divisible || w.Automatic || w.Yielded || w.KeepFiles || w.KeepFailedFiles || w.Leftovers != api.Leftovers_LEFTOVERS_UNSTATED
	hasPart := w.Set != nil || w.FoldPart != nil
	hasMore := numbers != 0 || texts+data+lists > 0 || hasFlag || hasPart
	return w.IsMessage && w.Call != "" && !hasMore
}
