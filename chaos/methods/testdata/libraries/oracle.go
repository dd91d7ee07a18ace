package model

import "reflect"

type stepper interface{ Step(int) string }

// Oracle returns the results of each receiver for some steps on one value.
func Oracle(steps int) map[string][]string {
	results := map[string][]string{}
	for _, s := range []stepper{
		new(Roaring), new(Roaring64), new(Sketch), new(HyperLogLog), new(BitSet), new(Bloom), new(Decimal), new(UDecimal),
		new(Uint256), new(UUID), new(ULID), new(Version), new(Set), new(OrderedMap), new(LinkedList), new(Snapshot),
		new(Geometry), new(Language), new(Currency), new(Graph), new(KDTree), new(Matrix), new(Timestamp), new(OneOf),
		new(Extensible), new(BTree), new(WrappedBTree), new(TreeMap), new(LRU), new(Calls), new(Visits), new(ErrorType),
		new(ErrorValue), new(Customer), new(Lazy), new(Constraints), new(BigInt), new(Machine), new(WrappedBigInt),
		new(WrappedMachine), new(WrappedLRU), new(WrappedSnapshot), new(WrappedTreeMap),
	} {
		name := reflect.TypeOf(s).Elem().Name()
		for i := range steps {
			results[name] = append(results[name], s.Step(i))
		}
	}
	return results
}
