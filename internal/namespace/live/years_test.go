package live

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// The tests of this file let all versions of a type read and write the same state, in a random
// order. The model of a value is the set of its numbers that are not zero, by the names of their
// fields.
type numberSet map[string]string

// numbersOfKind has the numbers that each kind holds exactly.
var numbersOfKind = map[reflect.Kind][]string{
	reflect.Int8:    {"-100"},
	reflect.Uint16:  {"300"},
	reflect.Int32:   {"-100", "300", "70000"},
	reflect.Int64:   {"-100", "300", "70000", "9007199254740993"},
	reflect.Float32: {"-100", "300", "70000", "2.5"},
	reflect.Float64: {"-100", "300", "70000", "2.5"},
}

// eachNumber visits the numbers and the removed fields of a value. With create, it gives each
// pointer and slice one element.
func eachNumber(v reflect.Value, create bool, visit func(name string, isRemoved bool, v reflect.Value)) {
	switch {
	case v.Kind() == reflect.Pointer && create:
		v.Set(reflect.New(v.Type().Elem()))
	case v.Kind() == reflect.Slice && create:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	}
	switch v.Kind() {
	case reflect.Pointer:
		eachNumber(v.Elem(), create, visit)
	case reflect.Slice:
		eachNumber(v.Index(0), create, visit)
	default:
		for f, x := range v.Fields() {
			if isRemoved := f.Tag.Get("farm") == "-"; isRemoved || numbersOfKind[x.Kind()] != nil {
				visit(f.Name, isRemoved, x)
			} else {
				eachNumber(x, create, visit)
			}
		}
	}
}

// fillNumbers sets some numbers of a value, and returns them.
func fillNumbers(rnd *rand.Rand, v reflect.Value) numberSet {
	all := numberSet{}
	eachNumber(v, true, func(name string, isRemoved bool, x reflect.Value) {
		if list := numbersOfKind[x.Kind()]; !isRemoved && rnd.IntN(2) == 0 {
			all[name] = list[rnd.IntN(len(list))]
			_ = json.Unmarshal([]byte(all[name]), x.Addr().Interface()) // the kind holds the number
		}
	})
	return all
}

func numbersIn(v reflect.Value) numberSet {
	all := numberSet{}
	eachNumber(v, false, func(name string, _ bool, x reflect.Value) {
		if !x.IsZero() {
			all[name] = fmt.Sprint(x)
		}
	})
	return all
}

// readBy returns the numbers that a version reads, and reports whether it can hold all that its
// source does not discard.
func (stored numberSet) readBy(version reflect.Type) (read numberSet, fits bool) {
	read, left := numberSet{}, maps.Clone(stored)
	eachNumber(reflect.New(version).Elem(), true, func(name string, isRemoved bool, x reflect.Value) {
		if isRemoved {
			delete(left, name)
		} else if slices.Contains(numbersOfKind[x.Kind()], stored[name]) {
			read[name] = stored[name]
			delete(left, name)
		}
	})
	return read, len(left) == 0
}

// checkRead compares a read with the model, and reports whether the read has succeeded.
func (stored numberSet) checkRead(t *testing.T, got reflect.Value, err error) bool {
	t.Helper()
	want, fits := stored.readBy(got.Type())
	if fits != (err == nil) {
		t.Fatalf("%v reads %v: the error is %v, but it fits: %v", got.Type(), stored, err, fits)
	}
	if fits && !maps.Equal(numbersIn(got), want) {
		t.Fatalf("%v reads %v as %v, want %v", got.Type(), stored, numbersIn(got), want)
	}
	return fits
}

// generatedVersions returns the versions of a type after random edits. Reflection can neither name
// nor embed types.
func generatedVersions(rnd *rand.Rand) (versions []reflect.Type) {
	kinds := []any{int8(0), uint16(0), int32(0), int64(0), float32(0), 0.0}
	var structs [3][]reflect.StructField
	for i := range 12 {
		fields := &structs[rnd.IntN(len(structs))]
		number, at := reflect.TypeOf(kinds[rnd.IntN(len(kinds))]), rnd.IntN(len(*fields)+1)
		switch edit := rnd.IntN(4); {
		case at == len(*fields) || edit == 0 || (*fields)[at].Tag != "":
			*fields = slices.Insert(*fields, at, reflect.StructField{Name: "N" + strconv.Itoa(i), Type: number})
		case edit == 1:
			(*fields)[at].Type = number
		case edit == 2:
			(*fields)[at].Type, (*fields)[at].Tag = reflect.TypeFor[struct{}](), `farm:"-"`
		default:
			*fields = slices.Delete(*fields, at, at+1)
		}
		with := func(fields []reflect.StructField, name string, t reflect.Type) reflect.Type {
			return reflect.StructOf(append(slices.Clone(fields), reflect.StructField{Name: name, Type: t}))
		}
		item := with(structs[0], "ID", reflect.TypeFor[int32]())
		versions = append(versions, with(structs[2], "Cart", reflect.PointerTo(with(structs[1], "Items", reflect.SliceOf(item)))))
	}
	return versions
}

// namedVersions returns the versions of a type with the edits that need names.
func namedVersions() (versions []reflect.Type) {
	add := func(v any) { versions = append(versions, reflect.TypeOf(v)) }
	type Item struct{ Count int32 }
	type Order struct {
		Zip, Fax int32
		Items    []Item
	}
	add(Order{})
	type Purchase struct {
		Items            []Item
		Parcel, Fax, Zip int32
	}
	add(Purchase{})
	{
		type Item struct{ Count float64 }
		type Address struct{ Zip int64 }
		type Order struct {
			Address
			Items []Item
			Fax   int64
		}
		add(Order{})
		type Purchase struct {
			Address
			Items  []Item
			Parcel int32
			Fax    struct{} `farm:"-"`
		}
		add(Purchase{})
	}
	{
		type Line struct{ Count, Price float64 }
		type Place struct{ Zip, Parcel int64 }
		type Order struct {
			Place
			Items []Line
			Fax   struct{} `farm:"-"`
		}
		add(Order{})
	}
	return versions
}

// eachHistory runs a test with generated and with named versions.
func eachHistory(t *testing.T, test func(*testing.T, *rand.Rand, []reflect.Type)) {
	for seed := range uint64(16) {
		rnd, versions := rand.New(rand.NewPCG(seed, 0)), namedVersions()
		if seed%2 == 0 {
			versions = generatedVersions(rnd)
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { test(t, rnd, versions) })
	}
}

func TestVersionsOfDeclaredVariables(t *testing.T) {
	eachHistory(t, func(t *testing.T, rnd *rand.Rand, versions []reflect.Type) {
		items, model := ns.Items{}, map[string]numberSet{}
		names := []string{"x", "y"}[:1+rnd.IntN(2)]
		for step := range 60 {
			name, v := names[rnd.IntN(len(names))], reflect.New(versions[rnd.IntN(len(versions))]).Elem()
			if stored, err := ns.LocateValue(items, name); err == nil {
				model[name].checkRead(t, v, gotypes.Exact.Decode(codec.Codec{}, stored.Data, 0, codec.Root{Value: v}))
			}
			v.SetZero()
			model[name] = fillNumbers(rnd, v)
			unit, err := gotypes.Exact.Encode(v)
			if err != nil {
				t.Fatal(err)
			}
			d, err := ns.Given{Value: unit, Unit: true, Mode: gotypes.Exact}.Set(items, name)
			if err != nil {
				t.Fatalf("%v sets %v: %v", v.Type(), model[name], err)
			}
			d.Apply(items)
			if step%10 == 9 {
				checkCellsRead(t, items, model)
			}
		}
	})
}

// checkCellsRead loads a namespace, and compares the numbers that a cell reads with the model.
func checkCellsRead(t *testing.T, items ns.Items, model map[string]numberSet) {
	t.Helper()
	cold := New(LoadOptions{})
	defer cold.Close()
	if err := cold.Restore(maps.Clone(items)); err != nil {
		t.Fatal(err)
	}
	for name, want := range model {
		result, err := runOn(t, cold, ns.EngineVM, name)
		if err != nil {
			t.Fatal(err)
		}
		got, d, key := numberSet{}, json.NewDecoder(bytes.NewReader(result.JSON)), ""
		d.UseNumber()
		for token, err := d.Token(); err == nil; token, err = d.Token() {
			if n, isNumber := token.(json.Number); isNumber && n != "0" {
				got[key] = n.String()
			}
			key = fmt.Sprint(token)
		}
		if !maps.Equal(got, want) {
			t.Fatalf("a cell reads %s as %s, want %v", name, result.JSON, want)
		}
	}
}

func newReceiver(t *testing.T, rt reflect.Type, others ...reflect.Type) *gotypes.Receiver {
	t.Helper()
	r, err := gotypes.NewReceiver(rt, others, nil, codec.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func unitsOf(t *testing.T, r *gotypes.Receiver) []codec.Unit {
	t.Helper()
	units, err := r.Codec.Encode(r.Roots)
	if err != nil {
		t.Fatal(err)
	}
	return units
}

func TestVersionsOfFields(t *testing.T) {
	eachHistory(t, func(t *testing.T, rnd *rand.Rand, versions []reflect.Type) {
		var stored codec.Unit
		var model numberSet
		var wasEmbedded bool
		for range 60 {
			version := versions[rnd.IntN(len(versions))]
			list := reflect.SliceOf(version)
			r := newReceiver(t, reflect.StructOf([]reflect.StructField{
				{Name: "All", Type: list}, {Name: "Best", Type: reflect.PointerTo(version)}, {Name: "Head", Type: list}, {Name: "Self", Type: reflect.PointerTo(list)}}))
			fields := r.Pointer.Elem()
			all, best, head, self := fields.Field(0), fields.Field(1), fields.Field(2), fields.Field(3)
			if model != nil {
				switch err := r.Decode(stored, false); {
				case err != nil && wasEmbedded: // outside the program's own package, the bytes do not show that
				case err != nil:
					model.checkRead(t, reflect.New(version).Elem(), err)
				default:
					model.checkRead(t, all.Index(1), nil)
					shares := [...]bool{best.Pointer() == all.Index(1).Addr().Pointer(), head.Pointer() == all.Pointer(), head.Cap() == 2, self.Pointer() == all.Addr().Pointer()}
					if shares != [...]bool{true, true, true, true} {
						t.Fatalf("%v: the element, the array, its capacity and the field are shared: %v", version, shares)
					}
				}
			}
			all.Set(reflect.MakeSlice(list, 2, 2))
			model = fillNumbers(rnd, all.Index(1))
			best.Set(all.Index(1).Addr())
			head.Set(all.Slice(0, rnd.IntN(2)))
			self.Set(all.Addr())
			stored, wasEmbedded = unitsOf(t, r)[0], version.Field(0).Anonymous
		}
	})
}

// A type changes while interfaces and a cycle hold it.
func TestVersionsInInterfaces(t *testing.T) {
	type Node struct {
		N    int32
		Next *Node
	}
	type State struct {
		Held []any
		Ring *Node
	}
	old, ring := newReceiver(t, reflect.TypeFor[State]()), &Node{N: 7}
	ring.Next = ring
	*old.Pointer.Interface().(*State) = State{[]any{ring, Node{N: 8}, "s", nil}, ring}
	stored := unitsOf(t, old)[0]
	{
		type Node struct {
			N    float64
			Next *Node
		}
		type State struct {
			Held []any
			Ring *Node
		}
		r := newReceiver(t, reflect.TypeFor[State]())
		if err := r.Decode(stored, false); err != nil {
			t.Fatal(err)
		}
		s := r.Pointer.Interface().(*State)
		if want := []any{s.Ring, Node{N: 8}, "s", nil}; !slices.Equal(s.Held, want) {
			t.Errorf("the interfaces hold %v, want %v", s.Held, want)
		}
		if *s.Ring != (Node{7, s.Ring}) {
			t.Errorf("the ring is %v", s.Ring)
		}
	}
	{
		type Node struct {
			N    string
			Next *Node
		}
		type State struct {
			Held []any
			Ring *Node
		}
		if err := newReceiver(t, reflect.TypeFor[State]()).Decode(stored, false); !strings.Contains(fmt.Sprint(err), "field N was int32") {
			t.Errorf("a number that becomes a string: %v", err)
		}
	}
}
