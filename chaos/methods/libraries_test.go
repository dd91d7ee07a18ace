package methods

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// outcome is what farm does with a type. The zero outcome means that all results are right, without
// a warning.
type outcome struct {
	refusal, warning string
	fault            string // a text in the refusal of a call whose results would be wrong
	unproved         string // a module that a deployment refuses, because the results are wrong
}

// outcomes has the receivers of testdata/libraries.
var outcomes = map[string]outcome{
	"BitSet":      {}, // bits-and-blooms/bitset
	"Bloom":       {}, // bits-and-blooms/bloom
	"Constraints": {}, // Masterminds/semver
	"Currency":    {}, // x/text/currency
	"Decimal":     {}, // shopspring/decimal
	"Extensible":  {}, // protobuf
	"Geometry":    {}, // paulmach/orb
	"Graph":       {}, // gonum
	"HyperLogLog": {}, // axiomhq/hyperloglog
	"KDTree":      {}, // gonum
	"Language":    {}, // x/text/language
	"LinkedList":  {}, // emirpasic/gods
	"Matrix":      {}, // gonum
	"OneOf":       {}, // protobuf
	"OrderedMap":  {}, // elliotchance/orderedmap
	"Roaring":     {}, // RoaringBitmap/roaring
	"Roaring64":   {}, // RoaringBitmap/roaring
	"Set":         {}, // deckarep/golang-set
	"Sketch":      {}, // DataDog/sketches-go
	"Timestamp":   {}, // protobuf
	"UDecimal":    {}, // quagmt/udecimal
	"Uint256":     {}, // holiman/uint256
	"ULID":        {}, // oklog/ulid
	"UUID":        {}, // google/uuid
	"Version":     {}, // Masterminds/semver

	"BTree":   {refusal: "it is a function"}, // google/btree
	"LRU":     {refusal: "it is a function"}, // hashicorp/golang-lru
	"Machine": {refusal: "it is a function"}, // looplab/fsm
	"TreeMap": {refusal: "it is a function"}, // emirpasic/gods

	"BigInt":   {unproved: "github.com/cockroachdb/apd/v3"},
	"Snapshot": {unproved: "github.com/tidwall/btree"},

	// These follow the advice for the types above.
	"WrappedBigInt":   {},
	"WrappedBTree":    {},
	"WrappedLRU":      {},
	"WrappedMachine":  {},
	"WrappedSnapshot": {},
	"WrappedTreeMap":  {},

	// These use only the standard library and another package of their own module.
	"ErrorType":  {},
	"Visits":     {},
	"Customer":   {warning: "the field V shares a *plans.Plan with the package-level variable plans.byName"},
	"ErrorValue": {fault: "package-level variable plans.ErrClosed"},
	"Lazy":       {fault: "Lazy.once: farm stores this sync.Once"},
}

func TestTypesOfLibraries(t *testing.T) {
	tier.Nightly(t)
	const steps = 4
	first := newUser(t)
	program, err := shared.client.Build(t.Context(), "testdata/libraries", tasks.BuildOptions{})
	first.must(err)
	var oracle map[string][]string
	info := first.run(tasks.Task{Program: program, Call: "Oracle", Inputs: []json.RawMessage{[]byte(strconv.Itoa(steps))}})
	first.must(json.Unmarshal(info.Results[0], &oracle))

	coldStep := func(u *user, receiver string, i int) tasks.Task {
		u.program = program
		task := u.task(receiver+".Step", i)
		task.Args = map[string]string{"step": strconv.Itoa(i)} // other arguments need another process
		return task
	}
	for i := range steps {
		first.want(`"1"`, first.run(coldStep(first, "Calls", i)))
	}
	delete(oracle, "Calls")
	if got, want := slices.Sorted(maps.Keys(oracle)), slices.Sorted(maps.Keys(outcomes)); !slices.Equal(got, want) {
		t.Fatalf("the oracle has the receivers %q, and the table has %q", got, want)
	}
	first.checkUnproved(program)
	for name, expected := range outcomes {
		t.Run(name, func(t *testing.T) {
			u := newUser(t)
			if _, isFollowed := outcomes["Wrapped"+name]; expected.refusal+expected.unproved != "" && !isFollowed {
				t.Error("no receiver follows the advice")
			}
			switch {
			case expected.unproved != "":
			case expected.refusal != "":
				u.fails(expected.refusal+": store plain data, or wrap it", coldStep(u, name, 0))
			case expected.fault != "":
				u.fails(expected.fault, coldStep(u, name, 0))
			case expected.warning != "":
				if stderr := u.run(coldStep(u, name, 0)).Stderr; !strings.Contains(stderr, expected.warning) {
					t.Errorf("the call prints %q, want %q", stderr, expected.warning)
				}
			default:
				u.compareSteps(oracle[name], func(i int) tasks.Task { return coldStep(u, name, i) })
				warm := newUser(t)
				warm.program = program
				warm.compareSteps(oracle[name], func(i int) tasks.Task {
					warm.fails("declined", warm.task(name+".Fail", i))
					return warm.task(name+".Step", i)
				})
			}
		})
	}
}

// checkUnproved checks that the first deployment of a program refuses exactly the unproved modules,
// and the second one none.
func (u *user) checkUnproved(program *tasks.Program) {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(outcomes)) {
		if module := outcomes[name].unproved; module != "" {
			list = append(list, name+".V: farm copies the private pointers of the module "+module+",")
		}
	}
	for _, want := range [][]string{list, nil} {
		info, err := shared.client.Deploy(u.Context(), tasks.Deployment{Pattern: u.ns.Name() + "-*", Program: program, Force: true})
		u.must(err)
		got := slices.DeleteFunc(info.Overridden, func(text string) bool { return !strings.Contains(text, "module") })
		if !slices.EqualFunc(got, want, strings.Contains) {
			u.Errorf("the deployment overrides %q, want %q", got, want)
		}
	}
}

func (u *user) want(value string, info *tasks.Info) {
	u.Helper()
	if string(info.Value) != value {
		u.Fatalf("the result is %s, want %s", info.Value, value)
	}
}

func (u *user) compareSteps(results []string, step func(int) tasks.Task) {
	for i, want := range results {
		info := u.run(step(i))
		var got string
		u.must(info.Decode(&got))
		if got != want {
			u.Errorf("step %d returns %s, want %s", i, got, want)
		}
		if info.Stderr != "" {
			u.Errorf("step %d prints %q", i, info.Stderr)
		}
	}
}
