package chaos

import (
	"testing"

	"github.com/anishathalye/porcupine"
)

// TestOverlappingLargeWrites checks a history in which twelve writes are always under way. Each
// takes effect just before it returns, and a read follows it at once.
func TestOverlappingLargeWrites(t *testing.T) {
	var calls []porcupine.Operation
	for n := 1; n <= 300; n++ {
		at, written := int64(n)*10, 1+n%9
		calls = append(calls,
			porcupine.Operation{Input: Op{Kind: opBig, Arg: written}, Output: n, Call: at - 120, Return: at},
			porcupine.Operation{Input: Op{Kind: opBigGet}, Output: written, Call: at + 1, Return: at + 2})
	}
	if got := porcupine.CheckOperationsTimeout(counterModel, calls, linearizabilityTimeout); got != porcupine.Ok {
		t.Errorf("the verdict on a correct history is %s", got)
	}
	calls[len(calls)-1].Output = calls[len(calls)-3].Output
	if got := porcupine.CheckOperationsTimeout(counterModel, calls, linearizabilityTimeout); got != porcupine.Illegal {
		t.Errorf("the verdict on a history with a stale read is %s", got)
	}
}
