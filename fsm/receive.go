package fsm

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
)

// Raft installs a snapshot from another replica in three calls. It writes the data to a sink, which
// builds a state file from it (incomingSnapshot). It opens the snapshot by its ID
// (receivedSnapshots, receivedStream). Then it passes the stream to Restore, which takes the
// finished file and does not read the stream.

// incomingSnapshot builds a state file from a snapshot while another replica sends it. So the disk
// holds one additional copy of the state, and never the snapshot itself.
type incomingSnapshot struct {
	data  *io.PipeWriter
	built chan struct{} // closed when store and err are set
	store *store
	err   error
}

// beginIncoming starts to build the file. c is the position in the log that raft assigns to the
// snapshot.
func (m *Machine) beginIncoming(c *claim) *incomingSnapshot {
	r, w := io.Pipe()
	in := &incomingSnapshot{data: w, built: make(chan struct{})}
	go func() {
		defer close(in.built)
		in.store, in.err = m.buildStore(r, c)
		r.CloseWithError(in.err) // further writes fail
	}()
	return in
}

// end ends the data and waits for the file.
func (in *incomingSnapshot) end() (*store, error) {
	_ = in.data.Close() // always nil
	<-in.built
	return in.store, in.err
}

// receivedSnapshots contains the files of received snapshots that nobody has opened yet.
type receivedSnapshots struct {
	mu   sync.Mutex
	byID map[string]*store
}

// add returns the ID of the snapshot in a store.
func (r *receivedSnapshots) add(st *store) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = map[string]*store{}
	}
	id := filepath.Base(st.path)
	r.byID[id] = st
	return id
}

// remove returns the store of a snapshot, or nil.
func (r *receivedSnapshots) remove(id string) *store {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := r.byID[id]
	delete(r.byID, id)
	return st
}

// discard deletes all files.
func (r *receivedSnapshots) discard() (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, st := range r.byID {
		err = errors.Join(err, st.discard())
	}
	clear(r.byID)
	return err
}

// receivedStream reads a snapshot that another replica sent. Close deletes its file, unless Restore
// has taken it.
type receivedStream struct {
	*snapshotStream
	ended bool // the file is taken or deleted
}

// openReceived opens a received snapshot for raft. Each can be opened only once.
func (m *Machine) openReceived(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	st := m.received.remove(id)
	if st == nil {
		return nil, nil, fmt.Errorf("fsm: there is no snapshot %q", id)
	}
	stream, err := st.openStream()
	if err != nil {
		return nil, nil, errors.Join(err, st.discard())
	}
	description := stream.meta.raftMeta()
	description.ID = id
	return description, &receivedStream{snapshotStream: stream}, nil
}

// take ends the stream and passes its store to the caller.
func (r *receivedStream) take() (*store, error) {
	if r.ended {
		return nil, ErrClosed
	}
	r.ended = true
	return r.store, r.snapshotStream.Close()
}

// Close implements io.Closer.
func (r *receivedStream) Close() error {
	if r.ended {
		return nil
	}
	r.ended = true
	return r.store.discard()
}
