package consensus

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"farm/internal/base/net/slowlink"
)

// slowNetwork connects a transport with itself in memory, at the lowest supported speed.
type slowNetwork struct {
	dialed chan net.Conn
	silent bool // the network drops everything
}

func (n slowNetwork) Addr() net.Addr { return &net.TCPAddr{} }
func (n slowNetwork) Close() error   { close(n.dialed); return nil }

func (n slowNetwork) Accept() (net.Conn, error) {
	if c, ok := <-n.dialed; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (n slowNetwork) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	if n.silent {
		go func() { _, _ = io.Copy(io.Discard, far) }()
	} else {
		n.dialed <- slowReader{far}
	}
	return near, nil
}

type slowReader struct{ net.Conn }

func (c slowReader) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(slowlink.Allowance(n))
	return n, err
}

// slowTransport returns a transport that accepts its own messages. It needs simulated time.
func slowTransport(t *testing.T, silent bool) *raft.NetworkTransport {
	n := raft.NewNetworkTransportWithLogger(&scaledStream{StreamLayer: slowNetwork{make(chan net.Conn), silent}}, 0, rpcTimeout, hclog.NewNullLogger())
	t.Cleanup(func() { _ = n.Close(); time.Sleep(time.Hour) }) // lets sleeping readers end
	go func() {
		for {
			select {
			case rpc := <-n.Consumer():
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			case <-t.Context().Done():
				return
			}
		}
	}()
	return n
}

func largeMessage() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Entries: entriesOfSize(1, 3, 2<<20)}
}

func TestSlowFollowerReceivesLargeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := slowTransport(t, false)
		if err := n.AppendEntries("b", "b", largeMessage(), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		pipeline, err := n.AppendEntriesPipeline("b", "b")
		if err != nil {
			t.Fatal(err)
		}
		defer pipeline.Close()
		for _, m := range []*raft.AppendEntriesRequest{largeMessage(), {}} {
			go func() { <-pipeline.Consumer() }()
			answer, err := pipeline.AppendEntries(m, &raft.AppendEntriesResponse{})
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := answer.Error(); err != nil {
					t.Errorf("a message with %d entries in a pipeline: %v", len(m.Entries), err)
				}
				synctest.Wait()
			}()
		}
	})
}

func TestSilentFollowerGetsNoAllowance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, begun := slowTransport(t, true), time.Now()
		go func() { _ = n.AppendEntries("b", "b", &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}) }()
		err := n.AppendEntries("b", "b", largeMessage(), &raft.AppendEntriesResponse{})
		if err == nil || time.Since(begun) > rpcTimeout+time.Second {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
	})
}

func TestSlowDiskStoresLargeEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		m.write = func() error { time.Sleep(2 * StallLimit); return nil }
		g := newGuardedStore(m, StallLimit)
		if err := g.StoreLogs(entriesOfSize(1, 5, 2<<20)); err != nil {
			t.Errorf("large entries: %v", err)
		}
		if err := g.StoreLogs(entries(6, 6)); !errors.Is(err, ErrStalled) {
			t.Errorf("a small entry: %v", err)
		}
	})
}

// slowDeletions is a log of large entries. Like the real stores, it makes one write at a time.
type slowDeletions struct {
	store
	first, last uint64
	writing     chan struct{}
}

func (s *slowDeletions) FirstIndex() (uint64, error) { return s.first, nil }
func (s *slowDeletions) LastIndex() (uint64, error)  { return s.last, nil }

func (s *slowDeletions) StoreLogs([]*raft.Log) error {
	s.writing <- struct{}{}
	<-s.writing
	return nil
}

func (s *slowDeletions) DeleteRange(from, to uint64) error {
	s.writing <- struct{}{}
	time.Sleep(time.Duration(to-from) * 5 * time.Millisecond)
	s.first = to + 1
	<-s.writing
	return nil
}

func TestSlowDeletionIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuardedStore(&slowDeletions{first: 1, last: 18432, writing: make(chan struct{}, 1)}, StallLimit)
		deleted := make(chan error)
		go func() { deleted <- g.DeleteRange(1, 8192) }()
		synctest.Wait()
		if err := errors.Join(g.StoreLogs(entries(18433, 18433)), <-deleted); err != nil {
			t.Errorf("a write while old entries are deleted: %v", err)
		}
		if err := g.DeleteRange(8193, 18433); err != nil {
			t.Errorf("deleting the whole log: %v", err)
		}
	})
}

func TestDeletionInSteps(t *testing.T) {
	for _, kind := range []string{LogStoreWAL, LogStoreBoltDB} {
		g, _ := openGuarded(t, t.TempDir(), kind)
		const n = deleteStep
		if err := errors.Join(g.StoreLogs(entries(1, 8*n)), g.DeleteRange(1, 2*n), g.DeleteRange(1, 4*n+1), g.DeleteRange(5*n+1, 8*n)); err != nil {
			t.Fatal(err)
		}
		hasEntries(t, g, 4*n+2, 5*n)
	}
}
