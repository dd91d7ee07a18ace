// Command oracle compares the check with the real decoder. The test adds the file with the generated versions.
package main

import (
	"cmp"
	"container/list"
	"fmt"
	"math"
	"math/big"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/program/deploycheck"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/schema"
)

// version is a generated receiver.
type version struct {
	name   string
	parent int    // index of the version that it edits, or -1
	want   string // "pass", "fail", or "" if only the decoder knows
	typ    reflect.Type
	holds  []reflect.Type // for its interfaces
}

// shape is the interface of the generated types. A struct implements it by embedding isShape.
type shape interface{ mark() }

type isShape struct{}

func (isShape) mark() {}

func main() {
	deployed := make([]*schema.Description, len(versions))
	passed, refused, wrong := 0, 0, false
	for i, v := range versions {
		var present *schema.Description
		if v.parent >= 0 {
			present = deployed[v.parent]
			if present == nil {
				continue
			}
		}
		verdict := deploycheck.Compare(present, v.describe())
		if problem := judge(v, verdict); problem != "" {
			fmt.Printf("%s: %s\n", v.name, problem)
			wrong = true
		}
		if len(verdict.Refusals) > 0 {
			refused++
			continue
		}
		passed++
		deployed[i] = must(deploycheck.Decode(must(deploycheck.Encode(verdict.Description))))
	}
	fmt.Printf("%d passed, %d refused\n", passed, refused)
	if wrong {
		os.Exit(1)
	}
}

// judge returns the fault of a verdict, or "".
func judge(v version, verdict deploycheck.Verdict) string {
	loss := ""
	for a := v.parent; a >= 0 && loss == ""; a = versions[a].parent {
		loss = cmp.Or(lossBetween(versions[a], v, false), lossBetween(versions[a], v, true))
		if loss != "" {
			loss = "from " + versions[a].name + ": " + loss
		}
	}
	passes := len(verdict.Refusals) == 0
	switch {
	case passes && loss != "":
		return "the check passes, but the decoder fails " + loss
	case !passes && v.want == "pass":
		return "the check refuses an allowed edit: " + verdict.Refusals[0]
	case loss == "" && v.want == "fail":
		return "the decoder loses nothing"
	case !passes:
		return ""
	}
	again := deploycheck.Compare(verdict.Description, v.describe())
	if len(again.Refusals) > 0 || !reflect.DeepEqual(again.Description, verdict.Description) {
		return fmt.Sprint("deploying it again is a change: ", again.Refusals)
	}
	return ""
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (v version) receiver() *gotypes.Receiver {
	return must(gotypes.NewReceiver(v.typ, v.holds, []string{"time", "sync", "container/list"}, codec.Limits{}))
}

func (v version) describe() *schema.Description {
	d := &schema.Description{Format: schema.Format}
	s := schema.Struct{Name: "Account"}
	v.receiver().Describe(d, &s, func(string) bool { return false }) // or the list could hold the types of all histories
	d.Structs = []schema.Struct{s}
	return d
}

// lossBetween stores a filled value of one version, and loads it into another one. It returns what gets lost, or "".
func lossBetween(old, now version, shares bool) string {
	from, to := old.receiver(), now.receiver()
	// The check knows the type in the list only through the field Any.
	anyField, _ := now.typ.FieldByName("Any")
	(&filler{holds: old.holds, fillsLists: anyField.Type == reflect.TypeFor[shape]()}).fill(from.Pointer.Elem(), 0)
	if shares {
		share(from.Pointer.Elem(), old.name+now.name)
	}
	for _, u := range must(from.Codec.Encode(from.Roots)) {
		if !slices.ContainsFunc(to.Roots, func(r codec.Root) bool { return r.Name == u.Names[0] }) {
			continue // the worker leaves such a variable alone
		}
		if err := to.Decode(u, false); err != nil {
			return err.Error()
		}
	}
	discarded := map[string]bool{}
	for _, t := range append(slices.Clone(now.holds), now.typ) {
		findDiscarded(t, discarded, map[reflect.Type]bool{})
	}
	want, got := newCensus(from.Pointer, discarded), newCensus(to.Pointer, discarded)
	for leaf, n := range want.leaves {
		if got.leaves[leaf] < n {
			return fmt.Sprintf("%s occurs %d times instead of %d", leaf, got.leaves[leaf], n)
		}
	}
	if len(got.addresses) != len(want.addresses) && len(to.TakeWarnings()) == 0 {
		return fmt.Sprintf("the values have %d addresses instead of %d, without a warning", len(got.addresses), len(want.addresses))
	}
	return ""
}

// filler gives each part a value that no narrower type holds.
type filler struct {
	holds      []reflect.Type
	fillsLists bool
	texts      int
}

var timeType = reflect.TypeFor[time.Time]()

func (f *filler) fill(v reflect.Value, depth int) {
	const maxDepth = 4 // of pointers and interfaces, which can lead to their own struct
	switch t := v.Type(); {
	case t == timeType:
		v.Set(reflect.ValueOf(time.Unix(1e9, 0).UTC()))
	case t.PkgPath() == "sync":
	case t == reflect.TypeFor[list.List]():
		f.fillList(v.Addr().Interface().(*list.List), depth)
	case strings.HasPrefix(t.Name(), "ordered["):
		f.fillOrdered(v, depth)
	case v.CanInt() && t.Bits() == 64: // a float64 holds this one
		v.SetInt(math.MinInt64)
	case v.CanInt():
		v.SetInt(-1<<(t.Bits()-1) + 1)
	case v.CanUint() && t.Bits() == 64:
		v.SetUint(1 << 63)
	case v.CanUint():
		v.SetUint(1<<t.Bits() - 1)
	case v.CanFloat() && t.Bits() == 64:
		v.SetFloat(1.0 / 3)
	case v.CanFloat():
		v.SetFloat(0.5)
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case t.Kind() == reflect.String:
		f.texts++
		v.SetString(fmt.Sprint("text ", f.texts))
	case t.Kind() == reflect.Struct:
		for field, x := range v.Fields() {
			if field.Tag == "" && field.IsExported() {
				f.fill(x, depth)
			}
		}
	case t.Kind() == reflect.Pointer && depth < maxDepth:
		v.Set(reflect.New(t.Elem()))
		f.fill(v.Elem(), depth+1)
	case t.Kind() == reflect.Interface && depth < maxDepth:
		x := reflect.New(f.holds[0]).Elem()
		f.fill(x, depth+1)
		v.Set(x)
	case t.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range 2 {
			key, elem := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
			f.fill(key, depth)
			f.fill(elem, depth)
			v.SetMapIndex(key, elem)
		}
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 1, 1))
		f.fill(v.Index(0), depth)
	case t.Kind() == reflect.Array:
		for i := range t.Len() {
			f.fill(v.Index(i), depth)
		}
	}
}

func findDiscarded(t reflect.Type, names map[string]bool, seen map[reflect.Type]bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			names[f.Name] = names[f.Name] || f.Tag != ""
			findDiscarded(f.Type, names, seen)
		}
	case reflect.Map:
		findDiscarded(t.Key(), names, seen)
		findDiscarded(t.Elem(), names, seen)
	case reflect.Slice, reflect.Array, reflect.Pointer:
		findDiscarded(t.Elem(), names, seen)
	}
}

// census counts the numbers and texts in a value.
type census struct {
	discarded map[string]bool
	followed  map[pointerField]bool
	leaves    map[string]int   // each with the name of its field
	addresses map[uintptr]bool // of the leaves that are not zero; a copy of shared memory adds some
}

type pointerField struct {
	name   string
	target uintptr
	typ    reflect.Type
}

func newCensus(v reflect.Value, discarded map[string]bool) *census {
	c := &census{discarded: discarded, followed: map[pointerField]bool{}, leaves: map[string]int{}, addresses: map[uintptr]bool{}}
	c.count(v, "")
	return c
}

func (c *census) count(v reflect.Value, name string) {
	leaf := func(text any) {
		c.leaves[fmt.Sprint(name, "=", text)]++
		if v.CanAddr() && !v.IsZero() {
			c.addresses[v.UnsafeAddr()] = true
		}
	}
	switch {
	case !v.IsValid(), v.Type().PkgPath() == "sync":
	case v.CanInt():
		leaf(new(big.Rat).SetInt64(v.Int()))
	case v.CanUint():
		leaf(new(big.Rat).SetUint64(v.Uint()))
	case v.CanFloat():
		leaf(new(big.Rat).SetFloat64(v.Float()))
	case v.Type() == timeType, v.Kind() == reflect.String, v.Kind() == reflect.Bool:
		leaf(v)
	case v.Kind() == reflect.Struct:
		for f, x := range v.Fields() {
			if f.Tag == "" && !c.discarded[f.Name] {
				c.count(x, f.Name)
			}
		}
	case v.Kind() == reflect.Pointer:
		if p := (pointerField{name, v.Pointer(), v.Type()}); !c.followed[p] {
			c.followed[p] = true
			c.count(v.Elem(), name)
		}
	case v.Kind() == reflect.Interface:
		c.count(v.Elem(), name)
	case v.Kind() == reflect.Map:
		for key, elem := range v.Seq2() {
			c.count(key, name)
			c.count(elem, name)
		}
	default:
		for _, elem := range v.Seq2() {
			c.count(elem, name)
		}
	}
}
