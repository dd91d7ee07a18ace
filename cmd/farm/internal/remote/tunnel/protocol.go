// Package tunnel carries the connections of a worker over the standard input and output of ssh. It
// opens no port, and never starts ssh itself.
//
//	node ◀─ TCP ─ Client ◀─ ssh ─▶ Attach ◀─ local socket ─▶ Worker
//
// The worker is a process of its own, which outlives a session of ssh. Each session runs Attach,
// which starts the worker if it does not exist, and then only copies bytes. Client and Worker
// divide these bytes into streams. The client opens one stream for orders and events. The worker
// opens one for each connection to a node, and uses TLS inside it like any other worker.
//
// In an allocation of Slurm, srun takes the place of ssh. The worker then has only one session, and
// ends with Attach.
package tunnel

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/yamux"
)

// The hidden flags of "farm worker" that select the two programs on a host.
const (
	AttachFlag = "ssh-attach"
	WorkerFlag = "ssh-worker"
)

// Farewell is the last line of the input of Attach if the client has ended. An input that ends
// without it belongs to a broken connection, after which the worker must wait for the client.
const Farewell = "the client of this farm worker has ended"

const (
	pingEvery = 2 * time.Second
	// maxSilence is the time without any byte after which an end gives up a session.
	maxSilence = 15 * time.Second
	// maxAllocationSilence replaces it in an allocation, whose worker does not outlive its session.
	maxAllocationSilence = 5 * time.Minute
	// windowBytes limits the unread bytes of one stream.
	windowBytes = 1 << 20
	// maxStreams limits the connections of one worker. It needs one for each node at most.
	maxStreams = 128
	// maxMessageBytes limits one line of JSON.
	maxMessageBytes = 1 << 20
)

// Hello is the first line of the input of Attach.
type Hello struct {
	Key   string   // a secret that identifies the worker in all sessions
	Token string   // of a new worker; empty in an open farm
	Args  []string // flags of a new worker
	// Allocation is the job of Slurm in which the worker runs, or empty.
	Allocation string
}

// withSilenceLimit returns a link that fails after the silence that the worker's sessions permit.
func (h Hello) withSilenceLimit(link Link) watchedLink {
	if h.Allocation != "" {
		return watchedLink{link, maxAllocationSilence}
	}
	return watchedLink{link, maxSilence}
}

// socket returns the address of the worker. It is in the abstract namespace of Linux, so that no
// file stays behind.
func (h Hello) socket() *net.UnixAddr {
	sum := sha256.Sum256([]byte(h.Key))
	return &net.UnixAddr{Net: "unix", Name: fmt.Sprintf("@farm-ssh-%x", sum[:16])}
}

// attachRequest is the first line on a connection from Attach to the worker.
type attachRequest struct {
	Key      string
	Farewell bool // no session follows, because the client has ended
}

// Order is a message from the client to the worker.
type Order string

// The orders.
const (
	Drain Order = "drain" // finish the running attempts, and end
	End   Order = "end"   // return the running attempts, and end
)

// Event is a message from the worker to the client.
type Event struct {
	Kind EventKind
	Text string
}

// EventKind is the meaning of an Event.
type EventKind string

// The kinds of events. Each session begins with Started or Resumed.
const (
	Started EventKind = "started" // this is the first session of the worker
	Resumed EventKind = "resumed"
	Output  EventKind = "output" // Text is a line of standard output
	Logged  EventKind = "logged" // Text is a line of standard error
	Ended   EventKind = "ended"
	Failed  EventKind = "failed" // Text is the error, or empty if the worker has logged it
)

func send(w io.Writer, message any) error { return json.NewEncoder(w).Encode(message) }

// receive reads one message, and none of the bytes after it. r can be a bufio.Reader if only
// messages follow.
func receive(r io.Reader, message any) error {
	var line []byte
	var next [1]byte
	for next[0] != '\n' {
		if len(line) == maxMessageBytes {
			return bufio.ErrTooLong
		}
		if _, err := io.ReadFull(r, next[:]); err != nil {
			return err
		}
		line = append(line, next[0])
	}
	return json.Unmarshal(line, message)
}

// Link is the pair of byte streams between the two ends.
type Link interface {
	io.ReadWriteCloser
	SetReadDeadline(time.Time) error
}

// watchedLink is a link whose reads fail after some silence.
type watchedLink struct {
	Link
	silence time.Duration
}

func (l watchedLink) Read(b []byte) (int, error) {
	if err := l.SetReadDeadline(time.Now().Add(l.silence)); err != nil {
		return 0, err
	}
	return l.Link.Read(b)
}

// sessionConfig returns the settings of both ends. A ping can wait long behind data on a slow link,
// so pings only prevent silence, and watchedLink decides when a session is dead.
func sessionConfig() *yamux.Config {
	c := yamux.DefaultConfig()
	c.KeepAliveInterval = pingEvery
	c.ConnectionWriteTimeout = time.Hour
	c.StreamOpenTimeout = 0
	c.MaxStreamWindowSize = windowBytes
	c.AcceptBacklog = maxStreams
	c.LogOutput = io.Discard
	return c
}

// stream is a connection whose Close also ends reads and writes, as that of TCP does.
type stream struct{ *yamux.Stream }

func (s stream) Close() error { return errors.Join(s.SetDeadline(time.Now()), s.Stream.Close()) }
