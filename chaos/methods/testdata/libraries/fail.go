package model

import "errors"

// fail changes a receiver and returns an error, so farm must undo the change.
func fail(s stepper, i int) error {
	s.Step(i)
	s.Step(i + 1)
	return errors.New("declined")
}

func (r *BitSet) Fail(i int) error          { return fail(r, i) }
func (r *Bloom) Fail(i int) error           { return fail(r, i) }
func (r *Constraints) Fail(i int) error     { return fail(r, i) }
func (r *Currency) Fail(i int) error        { return fail(r, i) }
func (r *Decimal) Fail(i int) error         { return fail(r, i) }
func (r *ErrorType) Fail(i int) error       { return fail(r, i) }
func (r *Extensible) Fail(i int) error      { return fail(r, i) }
func (r *Geometry) Fail(i int) error        { return fail(r, i) }
func (r *Graph) Fail(i int) error           { return fail(r, i) }
func (r *HyperLogLog) Fail(i int) error     { return fail(r, i) }
func (r *KDTree) Fail(i int) error          { return fail(r, i) }
func (r *Language) Fail(i int) error        { return fail(r, i) }
func (r *LinkedList) Fail(i int) error      { return fail(r, i) }
func (r *Matrix) Fail(i int) error          { return fail(r, i) }
func (r *OneOf) Fail(i int) error           { return fail(r, i) }
func (r *OrderedMap) Fail(i int) error      { return fail(r, i) }
func (r *Roaring) Fail(i int) error         { return fail(r, i) }
func (r *Roaring64) Fail(i int) error       { return fail(r, i) }
func (r *Set) Fail(i int) error             { return fail(r, i) }
func (r *Sketch) Fail(i int) error          { return fail(r, i) }
func (r *Timestamp) Fail(i int) error       { return fail(r, i) }
func (r *UDecimal) Fail(i int) error        { return fail(r, i) }
func (r *ULID) Fail(i int) error            { return fail(r, i) }
func (r *UUID) Fail(i int) error            { return fail(r, i) }
func (r *Uint256) Fail(i int) error         { return fail(r, i) }
func (r *Version) Fail(i int) error         { return fail(r, i) }
func (r *Visits) Fail(i int) error          { return fail(r, i) }
func (r *WrappedBTree) Fail(i int) error    { return fail(r, i) }
func (r *WrappedBigInt) Fail(i int) error   { return fail(r, i) }
func (r *WrappedLRU) Fail(i int) error      { return fail(r, i) }
func (r *WrappedMachine) Fail(i int) error  { return fail(r, i) }
func (r *WrappedSnapshot) Fail(i int) error { return fail(r, i) }
func (r *WrappedTreeMap) Fail(i int) error  { return fail(r, i) }
