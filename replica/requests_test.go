package replica

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/route"
	"farm/replica/internal/streams"
	"farm/scheduler/record"
)

const largeInput = 1000 << 10

func (c *securedCluster) newStream(node int) api.Farm_DoClient {
	ch, err := credential.Dial(c.cfg[node].Listen, c.secret.Handshake)
	c.must(err)
	c.t.Cleanup(func() { ch.Close() })
	stream, err := api.NewFarmClient(ch).Do(c.t.Context())
	c.must(err)
	return stream
}

// submitLarge submits a task with largeInput bytes, and returns its stream.
func (c *securedCluster) submitLarge(stream api.Farm_DoClient, i int, wait bool) api.Farm_DoClient {
	task := &api.Submit{Id: fmt.Sprint("t", i), Wait: wait, Work: &api.Work{Source: "1", Files: map[string][]byte{"f": []byte(strings.Repeat("x", largeInput))}}}
	c.must(stream.Send(&api.Calls{Calls: []*api.Call{{Op: &api.Call_Submit{Submit: task}}}}))
	synctest.Wait()
	return stream
}

// nextReply skips the empty messages of a stream.
func nextReply(stream api.Farm_DoClient) (*api.Reply, error) {
	for {
		m, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if len(m.Replies) > 0 {
			return m.Replies[0], nil
		}
	}
}

// While the log stands still, requests fill the budget, then wait, and then are refused. A
// cancellation is not.
func TestRequestsShareABudget(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		const admitted = route.MaxRequestBytes / 2 / largeInput
		const waiting = route.MaxWaitingRequestBytes / (largeInput + streams.Window)
		c := startWithoutWork(newFakeCluster(t))
		resume := c.hold("log.before-apply", 0)
		var accepted []api.Farm_DoClient
		for i := range admitted + waiting {
			accepted = append(accepted, c.submitLarge(c.newStream(0), i, false))
		}
		surplus := c.submitLarge(c.newStream(0), admitted+waiting, false)
		cancelled := make(chan error, 1)
		go func() {
			_, err := c.admin.Cancel(t.Context(), "t0")
			cancelled <- err
		}()
		time.Sleep(15 * time.Second) // no request gives up its wait or its credit
		resume()
		if r, err := nextReply(surplus); status.Code(err) != codes.Unavailable {
			t.Errorf("beyond the limit: %v, %v", r, err)
		}
		c.must(<-cancelled)
		for i, stream := range accepted {
			if r, err := nextReply(stream); err != nil || r.Error != nil {
				t.Errorf("request %d: %v, %v", i, r, err)
			}
		}
	})
}

// A call that waits for its result holds neither credit nor its inputs.
func TestAwaitedTasksLeaveTheMemory(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		const count = 40 // enough to fill the cache of the log
		c := startWithoutWork(newFakeCluster(t))
		stream := c.newStream(0)
		heapAfter := func(first int) int64 {
			for i := range count {
				c.submitLarge(stream, first+i, true)
			}
			time.Sleep(3 * time.Second) // the state goes to the disk
			_, err := c.admin.Get(t.Context(), fmt.Sprint("t", first+count-1))
			c.must(err)
			runtime.GC()
			runtime.GC() // empties the pools
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return int64(m.HeapAlloc)
		}
		before := heapAfter(0)
		if growth := heapAfter(count) - before; growth > count*largeInput/2 {
			t.Errorf("%d further tasks of %d bytes need %d bytes of memory", count, largeInput, growth)
		}
	})
}

// A follower frees the credit of an awaited task when the leader has it. It keeps some inputs for
// the next leader, and asks the client for the rest.
func TestFollowerForgetsAwaitedTasks(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		const kept, forgotten = route.MaxKeptRequestBytes / largeInput, 2
		c := startWithSecret(newFakeCluster(t))
		c.must(c.admin.PauseQueue(t.Context(), record.DefaultQueue))
		follower := slices.Max(c.followers())
		stream := c.newStream(follower)
		for i := range kept + forgotten {
			c.submitLarge(stream, i, true)
		}
		time.Sleep(time.Second)
		_, err := c.admin.Get(t.Context(), fmt.Sprint("t", kept+forgotten-1))
		c.must(err)
		c.replaceLeader()
		for i := range kept {
			_, err := c.admin.Cancel(t.Context(), fmt.Sprint("t", i))
			c.must(err)
		}
		var ended, refused int
		for ended+refused < kept+forgotten {
			m, err := stream.Recv()
			c.must(err)
			for _, r := range m.Replies {
				switch {
				case r.Error.GetCode() == api.Code_UNAVAILABLE:
					refused++
				case r.GetTask().GetState() == record.Cancelled.String():
					ended++
				default:
					t.Fatal(r)
				}
			}
		}
		if refused != forgotten {
			t.Errorf("the client must repeat %d calls, want %d", refused, forgotten)
		}
	})
}

// A request keeps its credit after its client has left, until the log has it.
func TestAbandonedRequestsKeepTheirCredit(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		const admitted = route.MaxRequestBytes / 2 / largeInput
		c := startWithoutWork(newFakeCluster(t))
		resume := c.hold("log.before-apply", 0)
		for i := range admitted {
			c.must(c.submitLarge(c.newStream(0), i, i%2 == 0).CloseSend())
		}
		synctest.Wait()
		before := c.nodes[0].store.Raft.Stats().WaitingBytes
		last := c.submitLarge(c.newStream(0), admitted, false)
		if more := c.nodes[0].store.Raft.Stats().WaitingBytes - before; more >= largeInput {
			t.Errorf("%d further bytes wait for the log", more)
		}
		resume()
		if r, err := nextReply(last); err != nil || r.Error != nil {
			t.Errorf("the last request: %v, %v", r, err)
		}
	})
}
