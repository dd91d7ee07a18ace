package send

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/payload"
)

// A group is the tasks whose files travel together. It has at most maxGroupBytes, unless one input
// has more. It has at most GroupTasks tasks, so that a later map finds the tasks behind the gap
// that an interrupted group leaves.
const (
	GroupTasks    = describe.MaxChunk
	maxGroupBytes = 64 << 20
)

// fileSender is the outlet of a map with input files. It uploads the files of a group only when the
// map may submit its tasks, and submits them before it begins the next group. So few chunks are
// ever unused, and not for long.
type fileSender struct {
	*batcher
	onAccepted func(*mapTask) // gets each task when it is durable, in their order
	meter      *payload.Meter

	// The present group.
	group       []*mapTask
	calls       []*api.Call
	parcels     []*payload.Parcel // for each task; nil if it has no files
	groupSize   int64
	groupExists bool // the job already has these tasks, so the farm only compares them
}

// sendWithFiles submits all inputs with their files. If the map reads results, pace.flow limits how
// far it submits ahead.
func (b *batcher) sendWithFiles(ctx context.Context, accepted func(*mapTask)) error {
	s := &fileSender{batcher: b, onAccepted: accepted, meter: b.farm.Payload.Expect(b.plan.Listed.Bytes)}
	defer s.meter.Close()
	return b.sendAll(ctx, s)
}

// compareFiles returns ErrConflict if the existing job has other inputs, or other files for them.
func (b *batcher) compareFiles(ctx context.Context, inputs *describe.Feed) error {
	s := &fileSender{batcher: b, onAccepted: func(*mapTask) {}, meter: b.farm.Payload.Expect(0)}
	err := b.continueJob(ctx, inputs, func(ctx context.Context) error {
		if b.taskExists {
			return s.add(ctx)
		}
		b.nextBatch()
		return nil
	})
	if err != nil {
		return err
	}
	return s.flush(ctx)
}

// await does not wait, because add must first send the group.
func (*fileSender) await(context.Context) error { return nil }

// add adds the task of the current batch to the group. It first sends a group that cannot take the
// task now.
func (s *fileSender) add(ctx context.Context) error {
	parcel, _, err := s.plan.ScanInput(s.first, s.batch[0])
	if err != nil {
		return err
	}
	var size int64
	if parcel != nil {
		size = parcel.Size
	}
	isFull := len(s.group) == GroupTasks || s.groupSize+size > maxGroupBytes
	mustWait := s.pace.flow != nil && !s.pace.flow.hasRoom()
	wouldMix := s.groupExists != s.taskExists // a group has either only existing tasks or only new ones
	if isFull || mustWait || wouldMix {
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
	msg, err := s.request(ctx, ackOnly)
	if err != nil {
		return err
	}
	// The task needs a worker that can unpack its bundle.
	switch {
	case parcel.IsLarge():
		payload.AskForSize(msg, parcel)
	case parcel.HasAttributes():
		payload.NeedAttributes(msg)
	}
	task := s.newMapTask()
	if s.pace.flow != nil {
		if err := s.pace.flow.wait(ctx); err != nil {
			return err
		}
		s.pace.flow.add(task.inputBytes)
	}
	s.group = append(s.group, task)
	s.calls = append(s.calls, conn.SubmitCall(ctx, msg))
	s.parcels = append(s.parcels, parcel)
	s.groupSize += size
	s.groupExists = s.taskExists
	s.nextBatch()
	return nil
}

// flush submits the group with its files, and waits until the farm has accepted it.
func (s *fileSender) flush(ctx context.Context) error {
	if len(s.group) == 0 {
		return nil
	}
	ctx = payload.ForJob(ctx, s.plan.ID)
	var parcels []*payload.Parcel
	for _, parcel := range s.parcels {
		if parcel != nil {
			parcels = append(parcels, parcel)
		}
	}
	if err := s.prepareParcels(ctx, parcels); err != nil {
		return err
	}
	for i, parcel := range s.parcels {
		if parcel != nil {
			s.calls[i].GetSubmit().Attached = &api.Attachments{Input: parcel.Manifest}
		}
	}
	if err := s.submit(ctx, parcels); err != nil {
		return err
	}
	s.recordSent()
	for _, task := range s.group {
		s.onAccepted(task)
	}
	s.group, s.calls, s.parcels, s.groupSize = nil, nil, nil, 0
	return nil
}

// submit makes the calls of the group, whose parcels have their manifests.
func (s *fileSender) submit(ctx context.Context, parcels []*payload.Parcel) (err error) {
	calls := s.calls
	if s.groupExists {
		return s.handleRefusal(calls, s.compareGroup(ctx, parcels))
	}
	if s.plan.Reuse { // only the inputs without a reusable result need their files
		if calls, parcels, err = s.submitWithoutFiles(ctx); err != nil || len(calls) == 0 {
			return s.handleRefusal(s.calls, err)
		}
		if err := s.farm.Payload.Upload(ctx, parcels, s.meter); err != nil {
			return err
		}
	}
	return s.handleRefusal(calls, s.farm.Payload.DoAll(ctx, calls, parcels, func(int, *api.Reply) {}))
}

// prepareParcels sets the manifests of the group's parcels. If the farm will need the parcels, it
// also uploads them.
func (s *fileSender) prepareParcels(ctx context.Context, parcels []*payload.Parcel) error {
	if !s.groupExists && !s.plan.Reuse {
		return s.farm.Payload.Upload(ctx, parcels, s.meter)
	}
	for _, parcel := range parcels {
		if err := parcel.DescribeBundle(ctx); err != nil {
			return err
		}
		if s.groupExists {
			s.meter.Add(parcel.Size)
		}
	}
	return nil
}

// handleRefusal names the input whose task the farm has refused. err can be nil. If the job has
// stopped, handleRefusal passes on the tasks before that one, because the map ends with their
// results.
func (s *fileSender) handleRefusal(calls []*api.Call, err error) error {
	var failed *conn.CallError
	if !errors.As(err, &failed) {
		return err
	}
	position := calls[failed.Index].GetSubmit().Work.First
	if s.recordIfStopped(failed.Err) {
		for _, task := range s.group[:position-s.group[0].first] {
			s.onAccepted(task)
		}
	}
	return fmt.Errorf("input %d (%.100s): %w", position, s.plan.Listed.Inputs[position], failed.Err)
}

// submitWithoutFiles submits the calls of a group without sending files, which a reused result does
// not need. It returns the calls that the farm has not accepted, with their parcels.
func (s *fileSender) submitWithoutFiles(ctx context.Context) (calls []*api.Call, parcels []*payload.Parcel, err error) {
	copies := make([]*api.Call, len(s.calls)) // the connection changes a call, and the caller may repeat it
	for i, call := range s.calls {
		copies[i] = proto.CloneOf(call)
	}
	accepted := make([]bool, len(copies))
	err = s.farm.Conn.DoAll(ctx, copies, func(i int, _ *api.Reply) { accepted[i] = true })
	if err != nil && !conn.RefusedFor(err, api.Reason_MISSING_CHUNKS) {
		return nil, nil, err
	}
	for i, parcel := range s.parcels {
		if !accepted[i] {
			calls = append(calls, s.calls[i])
		}
		if parcel == nil { // the input has no files
			continue
		}
		if accepted[i] {
			s.meter.Add(parcel.Size)
		} else {
			parcels = append(parcels, parcel)
		}
	}
	return calls, parcels, nil
}

// probe does nothing, because inputs with files stay single.
func (*fileSender) probe(context.Context) error { return nil }
