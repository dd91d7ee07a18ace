package leases

import "farm/internal/work/superstep"

// The leader counts the memory of all fast-path runs together: the pieces of answers that are
// arriving, the decoded answers, their direct messages until the next superstep is answered, one
// encoding of each batch, and the call outputs that wait for the log. If something does not fit,
// its fast-path run ends and the log takes over, so no work is lost. An answer names its size in
// its first piece, so the leader can skip it without storing it.

const (
	// fastPathMemory is the bound for all fast-path runs.
	fastPathMemory = 256 << 20
	// answerRoom is the size in bytes that each batch allows for its answer.
	answerRoom = 64 << 20
	// maxAnswer is the size of the largest valid answer.
	maxAnswer = answerRoom + 1<<20
	// routedDirectMessageBytes is the memory of a direct message in the list of its receiver's home
	// worker, which grows by doubling.
	routedDirectMessageBytes = 176
)

// fastPathBudget counts that memory.
type fastPathBudget struct{ used, limit int }

// reserve reports whether some bytes fit into the memory budget. If so, it adds them to the memory
// budget and to the given counter.
func (m *fastPathBudget) reserve(part *int, bytes int) bool {
	if bytes > m.limit-m.used {
		return false
	}
	m.used += bytes
	*part += bytes
	return true
}

// release takes the bytes of a counter out of the memory budget, and resets the counter.
func (m *fastPathBudget) release(part *int) {
	m.used -= *part
	*part = 0
}

// memoryOf returns the bytes that an answer needs after decoding. They include copies of its call
// outputs.
func memoryOf(a *superstep.Answer, encodedBytes int) int {
	size := max(encodedBytes, superstep.SizeOf(a.DirectMessages)) + routedDirectMessageBytes*len(a.DirectMessages)
	for _, n := range a.CallOutputs {
		size += n.Size()
	}
	return size
}
