package scheduler

import (
	"math"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// farm decides by itself when a batch yields or is divided, so that must not change who runs next.
// The parts of a task therefore keep its priority, and wait for a worker in its place: behind all
// earlier tasks, ahead of all later ones, and among themselves in the order of their inputs. Tokens
// and keys take their turns as if the client had submitted the parts instead of the batch.
//
// For example, j.0 and j.100 have the Orders 7 and 8, and j.0 leaves its inputs to j.10 and j.50.
// These get the Orders 9 and 10, but the places (7, 10) and (7, 50). If j.10 yields too, its part
// j.11 gets (7, 11). So a concurrency of 1 runs j.11, j.50 and j.100 in this order, and idle slots
// get the slow inputs before they get j.100.
//
// Below the level keptPlaces, a part waits with its own Order and a higher priority. It keeps both
// when the level rises, because no record has the earlier values, and passes them on to its parts.

// keptPlace is the place of a live task that does not wait with its own Order.
type keptPlace struct {
	order    uint64 // of the undivided task
	position uint64 // of the part's first input in its job; 0 in a fold, whose line has the order
}

func (p *keptPlace) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, p.order), p.position)
}

func readKeptPlace(r *wire.Reader) *keptPlace {
	return &keptPlace{order: r.Uint(), position: r.Uint()}
}

// place returns the position of a task among the candidates with its priority.
func (t *TaskRecord) place() placement.Place {
	if t.Options == nil || t.Options.place == nil {
		return placement.Place{Order: t.Order}
	}
	kept := t.Options.place
	part := &placement.Part{Position: kept.position, Serial: t.Order}
	return placement.Place{Order: kept.order, Part: part}
}

// inheritPlace lets a part, which must not be a candidate, wait in the place of the whole task.
func inheritPlace(part, whole *TaskRecord, position, level uint64) {
	if level >= keptPlaces {
		part.options().place = &keptPlace{order: whole.place().Order, position: position}
	}
}

// dropPlace ends the place of a finished task. A user's retry queues it behind all others.
func (t *TaskRecord) dropPlace() {
	if t.Options != nil {
		t.Options.place = nil
	}
}

// hurriedPriority returns the priority for parts that must not wait behind the rest of their job.
func (t *TaskRecord) hurriedPriority(level uint64) int32 {
	if level >= keptPlaces || t.Priority == math.MaxInt32 {
		return t.Priority
	}
	return t.Priority + 1
}
