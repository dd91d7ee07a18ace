package agent

import (
	"slices"
	"testing"
	"testing/synctest"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/superstep"
	"farm/internal/work/taskopts"
)

// attaching is like manual, and attaches arguments when the test lets it.
type attaching struct {
	*manual
	proceed chan struct{}
}

func (e attaching) Attach(subtasks []*api.Submit, _ int) ([]chunk.Chunk, error) {
	e.events <- "attach"
	<-e.proceed
	subtasks[0].Work.Encoded = nil
	return nil, nil
}

func onFastPath(task string, workingCopy uint64, place *api.StepPlace) *api.Instruction {
	i := inStoreInterval(task, workingCopy, false)
	place.Round, place.Group = 1, []string{i.GetAssign().Namespace}
	place.Stretch, place.Draft = 7, workingCopy
	i.GetAssign().Step = place
	return i
}

func batchOf(b superstep.Batch) *api.Instruction {
	b.Place = superstep.Place{FastPath: 1, Round: 1}
	return &api.Instruction{Do: &api.Instruction_Piece{Piece: &api.WavePiece{Data: slices.Concat(b.Encode()...)}}}
}

// The worker gets SIGTERM during a superstep, and its last message needs chunks.
func TestDrainReportsAFastPathWithLargeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.DrainTimeout, c.CacheBytes = lease, 1<<20 })
		e := attaching{r.manual("x"), make(chan struct{})}
		s := r.run(e)
		opening := onFastPath("loop/o", 0, &api.StepPlace{OpensSprint: 1})
		group := opening.GetAssign().Step.Group
		s.say(opening)
		s.awaitReports("loop/o")
		s.say(settle("loop/o"), batchOf(superstep.Batch{Members: group}))
		const part = "loop/r1-0-1"
		r.expect("start " + part + " as x")
		r.cancel()
		<-r.Stopping()
		report := success(part)
		report.Submits = []*api.Submit{{Id: part + "/1", Namespace: "outside", Work: &api.Work{Encoded: [][]byte{make([]byte, taskopts.MaxSubmissionBytes)}}}}
		r.do(func() { r.Finish(r.started[part], report) })
		s.await("the answer", func(m *api.FromWorker) bool { return len(m.Pieces) == 1 })
		r.wantRunning("nobody has reported its sprint")

		s.say(batchOf(superstep.Batch{Order: superstep.End, Unheard: true}), onFastPath("loop/r", 1, &api.StepPlace{ReportsSprint: 1}))
		r.expect("attach")
		r.awaitStats("the lock and a slot", func(s Stats) bool { return s.Running == 1 })
		close(e.proceed)
		if c := s.awaitReports("loop/o", "loop/r")[1]; c.Ending != api.Ending_SUCCESS || len(c.Submits) != 1 || c.Draft != 1 {
			t.Errorf("the report is %v", c)
		}
		s.say(settle("loop/r"), inStoreInterval("store", 2, true))
		s.awaitReports("loop/o", "loop/r", "store")
		s.say(settle("store"))
		if err := soon(t, r.ended); err != nil {
			t.Error(err)
		}
	})
}
