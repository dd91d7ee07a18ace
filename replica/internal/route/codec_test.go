package route

import (
	"context"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/text"
)

func TestCodecRefusesWhatWouldGrowTooMuch(t *testing.T) {
	submit := func(s *api.Submit) *api.Call { return &api.Call{Op: &api.Call_Submit{Submit: s}} }
	inputs := func(n int) *api.Call { return submit(&api.Submit{Work: &api.Work{Inputs: make([][]byte, n)}}) }
	calls := func(n int, c *api.Call) *api.Calls {
		m := &api.Calls{}
		for range n {
			m.Calls = append(m.Calls, c)
		}
		return m
	}
	codec := LimitCalls(text.NewCodec(text.Repair))
	for i, c := range []struct {
		m  proto.Message
		ok bool
	}{
		{calls(MaxCallsPerStream, inputs(10)), true},
		{calls(1, inputs(1<<20)), true}, // the most that fit into a task
		{calls(100_000, &api.Call{}), false},
		{calls(3, inputs(1<<20)), false},
		{submit(&api.Submit{Needs: make([]string, 2_500_000)}), false},
	} {
		data, err := codec.Marshal(c.m)
		if err != nil {
			t.Fatal(err)
		}
		got := c.m.ProtoReflect().New().Interface()
		err = codec.Unmarshal(data, got)
		if (err == nil) != c.ok {
			t.Errorf("case %d: %v", i, err)
		}
		if c.ok && proto.Size(got) != data.Len() {
			t.Errorf("case %d has changed", i)
		}
	}
}

func TestUnreadRepliesHoldBackCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := NewStream()
		for range MaxCallsPerStream + 1 {
			s.countCalls(1)
			s.reply(&api.Reply{})
		}
		resumed := make(chan bool, 1)
		go func() { resumed <- s.waitForClientToRead(ctx) }()
		synctest.Wait()
		if len(resumed) > 0 {
			t.Fatal("the stream reads further calls")
		}
		go func() { _ = s.write(ctx, func(any) error { return nil }) }()
		if !<-resumed {
			t.Error("the stream has not resumed")
		}
	})
}
