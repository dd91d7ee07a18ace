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

// fastPathBudget counts the memory of all fast-path runs, in bytes. Each user of the budget has a
// counter for its own share, so that it can release that share at once.
type fastPathBudget struct{ used, limit int }

// reserve reports whether some bytes fit into the memory budget. If so, it adds them to the memory
// budget and to the given counter.
func (b *fastPathBudget) reserve(counter *int, bytes int) bool {
	if bytes > b.limit-b.used {
		return false
	}
	b.used += bytes
	*counter += bytes
	return true
}

// release takes the bytes of a counter out of the memory budget, and resets the counter.
func (b *fastPathBudget) release(counter *int) {
	b.used -= *counter
	*counter = 0
}

// memoryOf returns the bytes that an answer needs after decoding. They include copies of its call
// outputs.
func memoryOf(answer *superstep.Answer, encodedBytes int) int {
	size := max(encodedBytes, superstep.SizeOf(answer.DirectMessages)) + routedDirectMessageBytes*len(answer.DirectMessages)
	for _, output := range answer.CallOutputs {
		size += output.Size()
	}
	return size
}
