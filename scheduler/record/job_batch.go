package record

import (
	"math"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// The task of a map is a batch of inputs. It can become several tasks, which are its parts: it is
// divided if its attempt fails as a whole, and it yields, which means that it leaves its unstarted
// inputs to other tasks, if its inputs are slow. These parts have nothing to do with the parts of a
// step. The scheduler cannot read bodies, so the leader puts the parts into the report.

// Part is one of the tasks into which a task is divided. The first part is that task itself.
type Part struct {
	ID   string
	Body []byte
	Span Span
}

// MaxParts is the number of parts into which one report can divide a task.
const MaxParts = 256

// appendParts appends the parts of a task before the Complete to which they belong.
func appendParts(b []byte, parts []Part) []byte {
	if len(parts) == 0 {
		return b
	}
	return appendPartList(append(b, cmdParts), parts)
}

func appendPartList(b []byte, parts []Part) []byte {
	b = wire.AppendUint(b, uint64(len(parts)))
	for _, p := range parts {
		b = wire.AppendBytes(wire.AppendString(b, p.ID), p.Body)
		b = p.Span.append(b)
	}
	return b
}

func readPartList(r *wire.Reader) (parts []Part) {
	for range r.Count() {
		parts = append(parts, Part{ID: r.String(), Body: r.Bytes(), Span: readSpan(r)})
	}
	return parts
}

// decodeParts decodes the parts of a task and the Complete to which they belong.
func decodeParts(r *wire.Reader) (Command, error) {
	parts := readPartList(r)
	cmdType := r.Byte()
	// No prefix that comes before cmdParts in an encoded command can come after it.
	if len(parts) == 0 || cmdType == cmdParts || cmdType == cmdConditioned || cmdType == CmdAs {
		return nil, wire.ErrCorrupt
	}
	report, err := decodeCompleteOfType(r, cmdType)
	if err != nil {
		return nil, err
	}
	report.Parts = parts
	return report, nil
}

// Yield is the part of a report whose attempt has not started all inputs of its task.
type Yield struct {
	// Unstarted is the number of those inputs. The leader computes the other fields from it.
	Unstarted uint32
	// Parts begins with the task itself, which keeps the started inputs.
	Parts []Part
	// Hurries raises the priority of the new tasks, but only below the level KeptPlaces. It is
	// false when such a new task yields again, because a slow job would otherwise climb above all
	// other work.
	Hurries bool
}

func (y *Yield) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(y.Unstarted))
	b = appendPartList(b, y.Parts)
	return wire.AppendBool(b, y.Hurries)
}

func readYield(r *wire.Reader) *Yield {
	return &Yield{Unstarted: uint32(r.Uint()), Parts: readPartList(r), Hurries: r.Bool()}
}

// farm decides by itself when a batch yields or is divided, so that must not change who runs next.
// The parts of a task therefore keep its priority, and wait for a worker in its place: behind all
// earlier tasks, ahead of all later ones, and among themselves in the order of their inputs. Tokens
// and keys take their turns as if the client had submitted the parts instead of the batch.
//
// For example, j.0 and j.100 have the Orders 7 and 8, and j.0 leaves its inputs to j.10 and j.50.
// These get the Orders 9 and 10, but the places (7, 10) and (7, 50), written as (Order, Position)
// of a KeptPlace. If j.10 yields too, its part j.11 gets (7, 11). So a concurrency of 1 runs j.11,
// j.50 and j.100 in this order, and idle slots get the slow inputs before they get j.100.
//
// Below the level KeptPlaces, a part waits with its own Order and a higher priority. It keeps both
// when the level rises, because no record has the earlier values, and passes them on to its parts.

// KeptPlace is the position among the waiting tasks that a live task has taken over from another
// task, in place of its own Order.
type KeptPlace struct {
	Order    uint64 // of the undivided task
	Position uint64 // of the part's first input in its job; 0 in a fold, whose namespace queue has the order
}

func (p *KeptPlace) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, p.Order), p.Position)
}

func readKeptPlace(r *wire.Reader) *KeptPlace {
	return &KeptPlace{Order: r.Uint(), Position: r.Uint()}
}

// Place returns the position of a task among the candidates with its priority.
func (t *Task) Place() placement.Place {
	if t.Options == nil || t.Options.Place == nil {
		return placement.Place{Order: t.Order}
	}
	kept := t.Options.Place
	part := &placement.Part{Position: kept.Position, Serial: t.Order}
	return placement.Place{Order: kept.Order, Part: part}
}

// DropPlace ends the place of a finished task. A user's retry queues it behind all others.
func (t *Task) DropPlace() {
	if t.Options != nil {
		t.Options.Place = nil
	}
}

// HurriedPriority returns the priority for parts that must not wait behind the rest of their job.
// It is one above the task's, except from the level KeptPlaces on, where the parts keep the place
// of their batch instead.
func (t *Task) HurriedPriority(level uint64) int32 {
	if level >= since.KeptPlaces || t.Priority == math.MaxInt32 {
		return t.Priority
	}
	return t.Priority + 1
}
