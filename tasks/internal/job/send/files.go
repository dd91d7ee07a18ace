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

// A group is the tasks whose files travel together. It has at most groupBytes, unless one input has
// more. It has at most GroupTasks tasks, so that a later map finds the tasks behind the gap that an
// interrupted group leaves.
const (
	GroupTasks = describe.MaxChunk
	groupBytes = 64 << 20
)

// fileSender is the outlet of a map with input files. It uploads the files of a group only when the
// map may submit its tasks, and submits them before it begins the next group. So few chunks are
// ever unused, and not for long.
type fileSender struct {
	*batcher
	accepted func(*mapTask) // gets each task when it is durable, in their order
	progress *payload.Meter

	// The present group.
	group   []*mapTask
	calls   []*api.Call
	parcels []*payload.Parcel // for each task; nil if it has no files
	bytes   int64
	exists  bool // the job already has these tasks, so the farm only compares them
}

// sendWithFiles submits all inputs with their files. If the map reads results, pace.flow limits how
// far it submits ahead.
func (b *batcher) sendWithFiles(ctx context.Context, accepted func(*mapTask)) error {
	s := &fileSender{batcher: b, accepted: accepted, progress: b.farm.Payload.Expect(b.plan.Listed.Bytes)}
	defer s.progress.Close()
	return b.sendAll(ctx, s)
}

// compareFiles returns ErrConflict if the existing job has other inputs, or other files for them.
func (b *batcher) compareFiles(ctx context.Context, inputs *describe.Feed) error {
	s := &fileSender{batcher: b, accepted: func(*mapTask) {}, progress: b.farm.Payload.Expect(0)}
	err := b.continueJob(ctx, inputs, func(ctx context.Context) error {
		if b.found {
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
	p, _, err := s.plan.ScanInput(s.first, s.batch[0])
	if err != nil {
		return err
	}
	var size int64
	if p != nil {
		size = p.Size
	}
	full := len(s.group) == GroupTasks || s.bytes+size > groupBytes
	mustWait := s.pace.flow != nil && !s.pace.flow.open()
	// A group has either only existing tasks or only new ones.
	if full || mustWait || s.exists != s.found {
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
	msg, err := s.request(ctx, false)
	if err != nil {
		return err
	}
	switch {
	case p.IsLarge():
		payload.AskForSize(msg, p)
	case p.HasAttributes():
		payload.NeedAttributes(msg)
	}
	task := s.newMapTask()
	if s.pace.flow != nil {
		if err := s.pace.flow.wait(ctx); err != nil {
			return err
		}
		s.pace.flow.add(task.size)
	}
	s.group, s.calls, s.parcels = append(s.group, task), append(s.calls, conn.SubmitCall(ctx, msg)), append(s.parcels, p)
	s.bytes, s.exists = s.bytes+size, s.found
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
	for _, p := range s.parcels {
		if p != nil {
			parcels = append(parcels, p)
		}
	}
	if err := s.read(ctx, parcels); err != nil {
		return err
	}
	for i, p := range s.parcels {
		if p != nil {
			s.calls[i].GetSubmit().Attached = &api.Attachments{Input: p.Manifest}
		}
	}
	if err := s.submit(ctx, parcels); err != nil {
		return err
	}
	s.recordSent()
	for _, task := range s.group {
		s.accepted(task)
	}
	s.group, s.calls, s.parcels, s.bytes = nil, nil, nil, 0
	return nil
}

// submit makes the calls of the group, whose parcels have their manifests.
func (s *fileSender) submit(ctx context.Context, parcels []*payload.Parcel) (err error) {
	calls := s.calls
	if s.exists {
		return s.explain(calls, s.compareGroup(ctx, parcels))
	}
	if s.plan.Reuse {
		if calls, parcels, err = s.offer(ctx); err != nil || len(calls) == 0 {
			return s.explain(s.calls, err)
		}
		if err := s.farm.Payload.Upload(ctx, parcels, s.progress); err != nil {
			return err
		}
	}
	return s.explain(calls, s.farm.Payload.DoAll(ctx, calls, parcels, func(int, *api.Reply) {}))
}

// read sets the manifests of the group's parcels. If the farm will need the parcels, it also
// uploads them.
func (s *fileSender) read(ctx context.Context, parcels []*payload.Parcel) error {
	if !s.exists && !s.plan.Reuse {
		return s.farm.Payload.Upload(ctx, parcels, s.progress)
	}
	for _, p := range parcels {
		if err := p.DescribeBundle(ctx); err != nil {
			return err
		}
		if s.exists {
			s.progress.Add(p.Size)
		}
	}
	return nil
}

// explain names the input whose task the farm has refused. err can be nil. If the job has stopped,
// explain passes on the tasks before that one, because the map ends with their results.
func (s *fileSender) explain(calls []*api.Call, err error) error {
	var failed *conn.CallError
	if !errors.As(err, &failed) {
		return err
	}
	position := calls[failed.Index].GetSubmit().Work.First
	if s.refusedAsStopped(failed.Err) {
		for _, task := range s.group[:position-s.group[0].first] {
			s.accepted(task)
		}
	}
	return fmt.Errorf("input %d (%.100s): %w", position, s.plan.Listed.Inputs[position], failed.Err)
}

// offer submits the calls of a group without sending files, which a reused result does not need. It
// returns the calls that the farm has not accepted, with their parcels.
func (s *fileSender) offer(ctx context.Context) (calls []*api.Call, parcels []*payload.Parcel, err error) {
	copies := make([]*api.Call, len(s.calls))
	for i, call := range s.calls {
		copies[i] = proto.CloneOf(call)
	}
	accepted := make([]bool, len(copies))
	err = s.farm.Conn.DoAll(ctx, copies, func(i int, _ *api.Reply) { accepted[i] = true })
	if err != nil && !conn.RefusedFor(err, api.Reason_MISSING_CHUNKS) {
		return nil, nil, err
	}
	for i, p := range s.parcels {
		if !accepted[i] {
			calls = append(calls, s.calls[i])
		}
		switch {
		case p == nil: // the input has no files
		case accepted[i]:
			s.progress.Add(p.Size)
		default:
			parcels = append(parcels, p)
		}
	}
	return calls, parcels, nil
}
