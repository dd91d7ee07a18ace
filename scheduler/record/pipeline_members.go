package record

import (
	"slices"

	"farm/internal/base/wire"
)

// An input of a stage usually gets the product at its own position in each job with the use FromEach.
// In a stage that groups or spreads, each task has one input, and names these positions itself. They
// are its members.

// Shape is how the inputs of a stage relate to those of its jobs with the use FromEach.
type Shape uint8

// The values of Shape. Records have these numbers.
const (
	Paired  Shape = iota // the stage has the same inputs
	Spread               // each input has one member in each job
	Grouped              // each input has any number of members in each job, and gets their products as a list
)

// MaxMemberSpans is the number of separate ranges of inputs that the members of a task can have.
const MaxMemberSpans = 100_000

// Members has the members of a task in each earlier job with the use FromEach. It never changes.
type Members []Spans

func (m Members) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(m)))
	for _, spans := range m {
		b = spans.append(b)
	}
	return b
}

func readTaskMembers(r *wire.Reader) (m Members) {
	for range r.Count() {
		m = append(m, readSpans(r))
	}
	return m
}

// SpanCount returns the number of ranges in all jobs.
func (m Members) SpanCount() (count int) {
	for _, spans := range m {
		count += len(spans)
	}
	return count
}

// Members returns nil unless the task belongs to a stage that groups or spreads. o can be nil.
func (o *TaskOptions) Members() Members {
	if o == nil || o.Remarks == nil {
		return nil
	}
	return o.Remarks.members
}

// SetMembers gives the task of a submission its members.
func (s *RunState) SetMembers(members Members) {
	copied := s.Remarks.Get()
	copied.members = members
	s.Remarks = &copied
}

// SourcesIn returns the positions whose products the task gets from the earlier job with an index.
// That job must have the use FromEach.
func (t *Task) SourcesIn(index int) Spans {
	if members := t.Options.Members(); members != nil {
		return members[index]
	}
	return Spans{t.InputSpan()}
}

// AreMembers reports whether the ranges can be members of a stage with the shape, in a job with the
// given number of inputs.
func (s Spans) AreMembers(shape Shape, inputs uint64) bool {
	var end uint64
	for _, span := range s {
		if span.First < end || span.First >= inputs || span.Count == 0 || span.Count > inputs-span.First {
			return false
		}
		end = span.End()
	}
	return len(s) > 0 && (shape == Grouped || end == s[0].First+1)
}

// From returns the parts of the ranges from a position on.
func (s Spans) From(position uint64) Spans {
	rest := s[s.search(position):]
	if len(rest) == 0 || rest[0].First >= position {
		return rest
	}
	return slices.Concat(Spans{{First: position, Count: rest[0].End() - position}}, rest[1:])
}
