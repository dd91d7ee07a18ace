package worker

import (
	"io"
	"reflect"
	"testing"
	"time"

	"farm/internal/namespace"
	"farm/internal/value/gotypes"
)

// Each series continues with the direct messages that a response leaves out, as the tracker does.
func TestFurtherDirectMessagesEqualSingleOnes(t *testing.T) {
	const source = `import "farm"; var A, B int
		func SetA(n int) { A = 10*A + n; farm.Send("x", "F", A, make([]float64, 1000)); farm.Send("y", "F", A, make([]float64, 1000)) }
		func SetB(n int) { B = 10*B + n; farm.VoteToStop() }`
	var messages []directMessage
	for i, call := range []string{"SetA", "SetB", "SetA", "SetA"} {
		encoded, _ := gotypes.FromGo(i + 1)
		messages = append(messages, directMessage{task: "t/" + string(rune('a'+i)), call: call, inputs: [][]byte{nil}, encoded: [][]byte{encoded}})
	}
	type effects struct {
		items     map[string][]byte
		submitted [][]byte
		votes     bool
	}
	deliver := func(engine string, together, mayKeep bool) effects {
		var req *request
		e := newLiveEngine(host{stdout: io.Discard, stderr: io.Discard, nextDirectMessage: func() { req.announcedMessages++ }}).(*liveEngine)
		e.mayBeginDirectMessage = func(time.Time, int64) bool { return true }
		got := effects{items: e.run(t.Context(), &request{namespace: "s", source: source, engine: engine}).delta.Put}
		add := func(resp *response) {
			if resp.failure != nil {
				t.Fatal(resp.failure)
			}
			for key, item := range resp.delta.Put {
				got.items[key] = item
			}
			got.submitted, got.votes = append(got.submitted, resp.submitted...), got.votes || resp.votesToStop
		}
		for rest := messages; len(rest) > 0; rest = rest[1+req.announcedMessages:] {
			l := rest[0]
			req = &request{namespace: "s", isMessage: true, task: l.task, call: l.call, inputs: l.inputs, encoded: l.encoded, mayKeep: mayKeep}
			req.place.Round = 1
			if together {
				req.furtherMessages = rest[1:]
			}
			add(e.run(t.Context(), req))
			if req.announcedMessages != len(req.furtherMessages) {
				t.Errorf("%s, keeping %v: %d of %d further letters have begun", engine, mayKeep, req.announcedMessages, len(req.furtherMessages))
			}
		}
		add(e.run(t.Context(), &request{kind: encodeWorkingCopy, namespace: "s"}))
		return got
	}
	for _, engine := range namespace.Engines() {
		want := deliver(engine, false, false)
		for _, mayKeep := range []bool{false, true} {
			if got := deliver(engine, true, mayKeep); !reflect.DeepEqual(got, want) {
				t.Errorf("%s, keeping %v: the effects differ", engine, mayKeep)
			}
		}
		subtasks, f := decodeSubtasks(want.submitted, 1)
		if f != nil || &subtasks[0].Work.Encoded[1][0] != &subtasks[1].Work.Encoded[1][0] {
			t.Errorf("%s: the messages of a broadcast share no memory: %v", engine, f)
		}
	}
}
