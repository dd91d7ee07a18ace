// Package fake is a node whose answers a test chooses, for the tests of the client. It has no state
// and no rules; package taskstest has a farm with both.
package fake

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
)

// Answer returns the reply to a call, or nil to send none now. A test can also answer later on the
// stream, in any order. A returned status without a level gets api.FloorLevel.
type Answer func(n *Node, st *Stream, call *api.Call) *api.Reply

// Node is a node that records its calls. Set its fields before the first call.
type Node struct {
	api.UnimplementedFarmServer
	Addr    string       // set by Listen
	Server  *grpc.Server // can get further services before Listen
	OnWatch func(q *api.WatchRequest, stream api.Farm_WatchServer) error
	Forgets bool // the node records no calls, for benchmarks

	answer Answer

	mu       sync.Mutex
	batches  []int
	clusters []string
	calls    []*api.Call
}

// New returns a node that does not listen yet.
func New(answer Answer, options ...grpc.ServerOption) *Node {
	n := &Node{answer: answer, Server: grpc.NewServer(append(options, grpc.MaxRecvMsgSize(api.MaxMessage))...)}
	api.RegisterFarmServer(n.Server, n)
	return n
}

// Listen serves at an address until Stop.
func (n *Node) Listen(addr string) error {
	l, err := hosts.Listen(addr)
	if err != nil {
		return err
	}
	n.Addr = l.Addr().String()
	go func() { _ = n.Server.Serve(l) }() // Serve returns after Stop
	return nil
}

// AnyPort is the address with which Listen chooses a free port.
const AnyPort = "127.0.0.1:0"

// Start starts a node that stops with the test. Inside faketime.Test it listens in memory.
func Start(t testing.TB, answer Answer, options ...grpc.ServerOption) *Node {
	t.Helper()
	n := New(answer, options...)
	n.StartAt(t, AnyPort)
	return n
}

// StartAt is like Start, for an existing node and a certain address.
func (n *Node) StartAt(t testing.TB, addr string) {
	t.Helper()
	if err := n.Listen(addr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Stop)
}

// Stop breaks all connections, like the death of a process.
func (n *Node) Stop() { n.Server.Stop() }

// Stream is one stream of a client.
type Stream struct {
	mu     sync.Mutex
	server api.Farm_DoServer
}

// Send sends replies, which must have the numbers of their calls.
func (s *Stream) Send(replies ...*api.Reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.server.Send(&api.Replies{Replies: replies}) // the client may have left
}

// Do implements api.FarmServer.
func (n *Node) Do(stream api.Farm_DoServer) error {
	md, _ := metadata.FromIncomingContext(stream.Context())
	n.mu.Lock()
	n.clusters = append(n.clusters, strings.Join(md.Get(api.ClusterKey), ","))
	n.mu.Unlock()
	client := &Stream{server: stream}
	for {
		msg, err := stream.Recv()
		if err != nil {
			return err
		}
		n.record(msg.Calls)
		var replies []*api.Reply
		for _, call := range msg.Calls {
			if r := n.answer(n, client, call); r != nil {
				r.Seq = call.Seq
				if s := r.GetStatus(); s != nil && s.Level == 0 {
					s.Level = api.FloorLevel
				}
				replies = append(replies, r)
			}
		}
		if len(replies) > 0 {
			client.Send(replies...)
		}
	}
}

func (n *Node) record(batch []*api.Call) {
	if n.Forgets {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	before := len(n.calls)
	for _, call := range batch {
		// Leave out the questions that the client asks by itself.
		status := call.GetStatus()
		isInternal := status != nil && (call.Stale || status.GetMembers())
		if !isInternal {
			n.calls = append(n.calls, call)
		}
	}
	if len(n.calls) > before {
		n.batches = append(n.batches, len(n.calls)-before)
	}
}

// Watch implements api.FarmServer.
func (n *Node) Watch(q *api.WatchRequest, stream api.Farm_WatchServer) error {
	return n.OnWatch(q, stream)
}

// Calls returns the calls that have arrived, without the reads of the status that a client makes by
// itself.
func (n *Node) Calls() []*api.Call {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.calls)
}

// Batches returns how many of these calls each message had.
func (n *Node) Batches() []int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.batches)
}

// Clusters returns, for each stream, the cluster that the client has named.
func (n *Node) Clusters() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.clusters)
}

// Done returns a reply with a task that has succeeded.
func Done(id string) *api.Reply {
	return &api.Reply{Result: &api.Reply_Task{Task: &api.Task{Id: id, State: "succeeded", Value: []byte("1"), Type: "int", SentNothing: true}}}
}

// Failure returns a reply with an error.
func Failure(code api.Code, message string) *api.Reply {
	return &api.Reply{Error: &api.Error{Code: code, Message: message}}
}

// Default is the Answer of a node whose status is empty, and whose tasks all succeed at once.
func Default(_ *Node, _ *Stream, call *api.Call) *api.Reply {
	switch op := call.Op.(type) {
	case *api.Call_Status:
		return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{}}}
	case *api.Call_Submit:
		return Done(op.Submit.Id)
	case *api.Call_Wait:
		return Done(op.Wait.Id)
	case *api.Call_CheckCode:
		return &api.Reply{Result: &api.Reply_Findings{Findings: &api.Findings{}}}
	case *api.Call_ListQueues, *api.Call_ListMapTasks:
		return Failure(api.Code_NOT_FOUND, "the list is empty")
	}
	return Failure(api.Code_INVALID, "unknown")
}

// Eventually waits until a condition is true, and fails the test after ten seconds. Call it inside
// faketime.Test, where a busy machine cannot use up that time.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not in time: %s", what)
		}
	}
}
