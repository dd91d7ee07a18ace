package consensus

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"farm/internal/testutil/tier"
)

// raft's own transport sends each type of message, and understands the answer.
func TestReceiverSpeaksTheProtocolOfRaft(t *testing.T) {
	from, to := newTestTransport(t), newTestTransport(t)
	at := to.LocalAddr()
	exchangeOne(t, to, "", raft.AppendEntriesRequest{Term: 1}, raft.AppendEntriesResponse{Term: 2}, from.AppendEntries)
	exchangeOne(t, to, "", raft.RequestVoteRequest{Term: 3}, raft.RequestVoteResponse{Term: 4}, from.RequestVote)
	exchangeOne(t, to, "", raft.RequestPreVoteRequest{Term: 5}, raft.RequestPreVoteResponse{Term: 6}, from.RequestPreVote)
	exchangeOne(t, to, "", raft.TimeoutNowRequest{}, raft.TimeoutNowResponse{}, from.TimeoutNow)
	exchangeOne(t, to, "state", raft.InstallSnapshotRequest{Size: 5}, raft.InstallSnapshotResponse{Term: 7},
		func(id raft.ServerID, _ raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse) error {
			return from.InstallSnapshot(id, at, q, a, strings.NewReader("state"))
		})
}

// exchangeOne sends a request twice. The second answer has an error. data must follow the request.
func exchangeOne[Q, A any](t *testing.T, to transport, data string, request Q, response A, send func(raft.ServerID, raft.ServerAddress, *Q, *A) error) {
	for _, refusal := range []error{nil, errors.New("refused")} {
		var got A
		sent := make(chan error, 1)
		go func() { sent <- send("b", to.LocalAddr(), &request, &got) }()
		rpc := <-to.Consumer()
		var following []byte
		if rpc.Reader != nil {
			following, _ = io.ReadAll(rpc.Reader) // an error shortens the result
		}
		rpc.Respond(&response, refusal)
		if err := <-sent; (err == nil) != (refusal == nil) || !reflect.DeepEqual(got, response) {
			t.Errorf("%T gets %+v, %v", request, got, err)
		}
		if !reflect.DeepEqual(rpc.Command, &request) || string(following) != data {
			t.Errorf("%T arrives as %#v with %q", request, rpc.Command, following)
		}
	}
}

func TestReceiverRefusesBrokenMessages(t *testing.T) {
	for _, message := range []string{"\x05\x80", "\xff", "\x00", "\x00\x81\xa4Te", "\x02\xc1"} {
		in := bufio.NewReader(strings.NewReader(message))
		if _, err := readMessage(in, codec.NewDecoder(in, &codec.MsgpackHandle{})); err == nil {
			t.Errorf("%q is accepted", message)
		}
	}
}

// leastAllocated returns the bytes that the cheapest of several calls allocates. Other goroutines
// and empty pools only add.
func leastAllocated(call func()) uint64 {
	least := uint64(math.MaxUint64)
	for range 12 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		call()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// A follower allocates an entry once to receive it, and not at all to store it, even in a new
// segment.
func TestBudgetsOfLargeEntries(t *testing.T) {
	tier.NoRace(t, "sync.Pool drops memory at random there")
	const size = 1 << 20
	entry := &raft.Log{Term: 1, Data: bytes.Repeat([]byte{1}, size)}
	from, to := newTestTransport(t), newTestTransport(t)
	received := leastAllocated(func() {
		go func() {
			rpc := <-to.Consumer()
			intact := bytes.Equal(rpc.Command.(*raft.AppendEntriesRequest).Entries[0].Data, entry.Data)
			rpc.Respond(&raft.AppendEntriesResponse{Success: intact}, nil)
		}()
		var answer raft.AppendEntriesResponse
		if err := from.AppendEntries("b", to.LocalAddr(), &raft.AppendEntriesRequest{Entries: []*raft.Log{entry}}, &answer); err != nil || !answer.Success {
			t.Fatalf("%+v, %v", answer, err)
		}
	})
	s, err := openWAL(t.TempDir(), size, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	stored := leastAllocated(func() {
		entry.Index++
		if err := s.StoreLog(entry); err != nil {
			t.Fatal(err)
		}
	})
	if received > size*5/4 || stored > size/2 {
		t.Errorf("an entry of %d bytes allocates %d on the network and %d in the log", size, received, stored)
	}
}
