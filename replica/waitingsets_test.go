package replica

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/testutil/tier"
	"farm/internal/work/resources/offer"
	"farm/replica/internal/background"
	"farm/scheduler"
	"farm/tasks"
)

// blockedNamespace is the namespace c0 of a node without a worker, so that a cell holds up the sets
// of its variable x.
type blockedNamespace struct {
	client
	node    *Node
	library *tasks.Client
}

func startBlockedNamespace(t *testing.T, value string) blockedNamespace {
	n := startConfigured(t, Config{Data: t.TempDir(), Logger: testLogger(t), NoWork: true})
	library, err := tasks.Dial(testContext(t), n.API())
	b := blockedNamespace{dial(t, n.API()), n, library}
	b.must(err)
	t.Cleanup(func() { _ = library.Close() })
	succeeded(t, "the first set", b.set("first", "c0", "x", value).GetTask())
	b.block("cell")
	return b
}

func (b blockedNamespace) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b blockedNamespace) block(id string) {
	_, err := b.library.Submit(testContext(b.t), tasks.Task{ID: id, Namespace: "c0", Source: "x"})
	b.must(err)
}

func (b blockedNamespace) unblock(id string) {
	_, err := b.library.Cancel(testContext(b.t), id)
	b.must(err)
}

// send sends a set in a stream that ends with ctx, and waits until the set has a task or an answer.
func (b blockedNamespace) send(ctx context.Context, id, value string) <-chan *api.Reply {
	stream, err := b.Do(ctx)
	b.must(err)
	set := &api.SetKey{Id: id, Namespace: "c0", Key: "x", Json: []byte(value)}
	b.must(stream.Send(&api.Calls{Calls: []*api.Call{{Op: &api.Call_Set{Set: set}}}}))
	answer := make(chan *api.Reply, 1)
	go func() {
		defer close(answer)
		for r, err := stream.Recv(); err == nil; r, err = stream.Recv() {
			if len(r.Replies) > 0 {
				answer <- r.Replies[0]
				return
			}
		}
	}()
	eventually(b.t, "the set arrives", func() (exists bool) {
		b.node.store.FSM.View(func(s *scheduler.State) { exists = s.Task(id) != nil })
		return exists || len(answer) > 0
	})
	return answer
}

func quotedText(size int) string { return strconv.Quote(strings.Repeat("a", size)) }

// A set of the current value still has an effect if an earlier task changes the variable.
func TestWaitingSetRestoresTheValue(t *testing.T) {
	tier.Nightly(t)
	for _, size := range []int{1, headroom.LargeBytes} {
		b := startBlockedNamespace(t, quotedText(size))
		b.send(testContext(t), "other", `"other"`)
		answer := b.send(testContext(t), "back", quotedText(size))
		b.unblock("cell")
		succeeded(t, "the last set", (<-answer).GetTask())
		var got string
		b.must(b.library.Namespace("c0").Get(testContext(t), "x", &got))
		if len(got) != size {
			t.Errorf("x is %.10q, want %d letters", got, size)
		}
	}
}

// A repeated set must not report a refusal, because the task of its first call takes effect.
func TestRepeatedSetNeedsNoMemory(t *testing.T) {
	tier.Nightly(t)
	b, value := startBlockedNamespace(t, `""`), quotedText(headroom.LargeBytes)
	b.send(testContext(t), "large", value)
	refused := make(chan struct{}, 1)
	headroom.SetCheck(func(int64) *headroom.Error {
		background.Signal(refused)
		return &headroom.Error{}
	})
	defer headroom.SetCheck(nil)
	answer := b.send(testContext(t), "large", value)
	eventually(t, "the plan is refused", func() bool { return len(refused) > 0 })
	if r := b.set("new", "c0", "x", value); r.GetError().GetCode() != api.Code_LIMIT {
		t.Errorf("a new set: %v", r)
	}
	b.unblock("cell")
	succeeded(t, "the repeated set", (<-answer).GetTask())
}

// A set whose client has left keeps its credit only until its task ends.
func TestAbandonedSetReleasesItsCredit(t *testing.T) {
	tier.Nightly(t)
	defer func(before func() offer.Machine) { offer.Enforced = before }(offer.Enforced)
	offer.Enforced = func() offer.Machine { return offer.Machine{Memory: 100_000} }
	b, value := startBlockedNamespace(t, `""`), quotedText(3000) // one such value can wait
	ctx, leave := context.WithCancel(testContext(t))
	answer := b.send(ctx, "abandoned", value)
	leave()
	<-answer
	if r := b.set("second", "c0", "x", value); r.GetError().GetReason() != api.Reason_NO_ROOM {
		t.Fatalf("a set behind the abandoned one: %v", r)
	}
	b.unblock("cell")
	b.block("later")
	eventually(t, "a set may wait again", func() bool {
		ctx, leave := context.WithCancel(testContext(t))
		defer leave()
		return len(b.send(ctx, "second", value)) == 0
	})
}
