package scheduler

import "farm/internal/base/wire"

// Each start of a node has a number, which the data folder and the state store. An outdated
// copy of the folder has an older number. The state therefore detects the copy, even if no
// other process uses the original.

// Start identifies a start of a node. The zero value means that there was none.
type Start struct {
	Number uint64 `json:"number"` // one more than the number of the previous start
	Mark   string `json:"mark"`   // random, so that the next starts of two copies of a folder differ
}

// NodeStarted records a start of a node. The code is Stale if the data folder of the node is an
// outdated copy.
type NodeStarted struct {
	Node     string
	Instance string // instance of the data folder, as in the address of the member
	Last     Start  // newest start that the data folder knows as recorded
	New      Start
}

// MaxNodes is the number of nodes whose starts the state keeps, including removed nodes. Beyond
// it, the state removes the record of the node that started longest ago.
const MaxNodes = 1_000

// startRecord is the record of a node's newest start.
type startRecord struct {
	instance string
	start    Start
	at       int64 // log time
}

func startKey(node string) string { return "N/" + node }

// AppendTo implements Command.
func (c *NodeStarted) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdNodeStarted), c.Node)
	b = wire.AppendString(b, c.Instance)
	return c.New.append(c.Last.append(b))
}

func readNodeStarted(r *wire.Reader) Command {
	return &NodeStarted{Node: r.String(), Instance: r.String(), Last: readStart(r), New: readStart(r)}
}

func (x Start) append(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(b, x.Number), x.Mark)
}

func readStart(r *wire.Reader) Start { return Start{r.Uint(), r.String()} }

// StartOf returns the newest recorded start of a node from the data folder with this instance.
// It returns the zero value if the record is of another data folder.
func (s *State) StartOf(node, instance string) Start {
	b := s.rec.Get(startKey(node))
	if b == nil {
		return Start{}
	}
	if x := decodeStart(b); x.instance == instance {
		return x.start
	}
	return Start{}
}

func decodeStart(b []byte) startRecord {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		panic(&VersionError{"record of a node's start", v, recordVersion})
	}
	return startRecord{r.String(), readStart(r), r.Int()}
}

func (s *State) nodeStarted(c *NodeStarted) Result {
	if !ValidName(c.Node) || len(c.Instance) > MaxIDBytes || len(c.New.Mark) > MaxIDBytes || c.New.Number == 0 {
		return refuse(Invalid, "a field of the start is out of range")
	}
	switch is := s.StartOf(c.Node, c.Instance); is {
	case c.New:
		return Result{Code: Duplicate}
	case c.Last, Start{}:
	default:
		return refuse(Stale, "the newest start of node %s has number %d, this folder knows number %d", c.Node, is.Number, c.Last.Number)
	}
	if s.rec.Get(startKey(c.Node)) == nil {
		removeOldestStart(s.rec)
	}
	b := wire.AppendString([]byte{recordVersion}, c.Instance)
	s.rec.Put(startKey(c.Node), wire.AppendInt(c.New.append(b), s.Clock))
	return Result{Code: OK}
}

// removeOldestStart removes the record of the node that started longest ago, if there are
// MaxNodes.
func removeOldestStart(rec Records) {
	n, oldest, at := 0, "", int64(0)
	rec.Scan(startKey(""), "", func(key string, b []byte) bool {
		if x := decodeStart(b); n == 0 || x.at < at {
			oldest, at = key, x.at
		}
		n++
		return true
	})
	if n >= MaxNodes {
		rec.Delete(oldest)
	}
}
