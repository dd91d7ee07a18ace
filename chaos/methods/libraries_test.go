package methods

import (
	"encoding/json"
	"flag"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/tasks"
)

var withLibraries = flag.Bool("libraries", false, "download the modules of testdata/libraries, and store their types")

// outcome is what farm does with a type. The zero outcome means that all results are right, without a warning.
type outcome struct{ refusal, warning string }

// outcomes has the receivers of testdata/libraries.
var outcomes = map[string]outcome{
	"BitSet":       {}, // bits-and-blooms/bitset
	"Bloom":        {}, // bits-and-blooms/bloom
	"Currency":     {}, // x/text/currency
	"Decimal":      {}, // shopspring/decimal
	"Extensible":   {}, // protobuf
	"Geometry":     {}, // paulmach/orb
	"Graph":        {}, // gonum
	"HyperLogLog":  {}, // axiomhq/hyperloglog
	"KDTree":       {}, // gonum
	"Language":     {}, // x/text/language
	"LinkedList":   {}, // emirpasic/gods
	"Matrix":       {}, // gonum
	"OneOf":        {}, // protobuf
	"OrderedMap":   {}, // elliotchance/orderedmap
	"Roaring":      {}, // RoaringBitmap/roaring
	"Roaring64":    {}, // RoaringBitmap/roaring
	"Set":          {}, // deckarep/golang-set
	"Sketch":       {}, // DataDog/sketches-go
	"SortedMap":    {}, // tidwall/btree
	"Timestamp":    {}, // protobuf
	"UDecimal":     {}, // quagmt/udecimal
	"Uint256":      {}, // holiman/uint256
	"ULID":         {}, // oklog/ulid
	"UUID":         {}, // google/uuid
	"Version":      {}, // Masterminds/semver
	"WrappedBTree": {}, // google/btree

	"BTree":   {refusal: "it is a function"}, // google/btree
	"LRU":     {refusal: "it is a function"}, // hashicorp/golang-lru
	"TreeMap": {refusal: "it is a function"}, // emirpasic/gods

	// These use only the standard library and another package of their own module.
	"ErrorType":  {},
	"Visits":     {},
	"Customer":   {warning: "the field V shares a *plans.Plan with the package-level variable plans.byName"},
	"ErrorValue": {warning: "package-level variable plans.ErrClosed"},
	"Lazy":       {warning: "Lazy.once is a sync.Once"},
}

func TestTypesOfLibraries(t *testing.T) {
	if !*withLibraries {
		t.Skip(`"make test-libraries" runs this test`)
	}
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
	for name, expected := range outcomes {
		t.Run(name, func(t *testing.T) {
			u := newUser(t)
			switch {
			case expected.refusal != "":
				u.fails(expected.refusal+": store plain data, or wrap it", coldStep(u, name, 0))
			case expected.warning != "":
				if stderr := u.run(coldStep(u, name, 0)).Stderr; !strings.Contains(stderr, expected.warning) {
					t.Errorf("the call prints %q, want %q", stderr, expected.warning)
				}
			default:
				u.compareSteps(oracle[name], func(i int) tasks.Task { return coldStep(u, name, i) })
			}
		})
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
