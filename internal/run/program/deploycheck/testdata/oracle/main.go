// Command oracle compares the check with the real decoder. The test adds the file with the generated versions.
package main

import (
	"fmt"
	"math"
	"math/big"
	"os"
	"reflect"
	"slices"
	"time"

	"farm/internal/program/schema"
	"farm/internal/run/program/deploycheck"
	"farm/namespace/value"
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
		loss = lossBetween(versions[a], v)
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

func (v version) receiver() *value.Receiver {
	return must(value.NewReceiver(v.typ, v.holds, []string{"time", "sync"}, value.CodecLimits{}))
}

func (v version) describe() *schema.Description {
	d := &schema.Description{Format: schema.Format}
	s := schema.Struct{Name: "Account"}
	v.receiver().Describe(d, &s, func(string) bool { return true })
	d.Structs = []schema.Struct{s}
	return d
}

// lossBetween stores a filled value of one version, and loads it into another one. It returns what gets lost, or "".
func lossBetween(old, now version) string {
	from, to := old.receiver(), now.receiver()
	(&filler{holds: old.holds}).fill(from.Pointer.Elem(), 0)
	for _, u := range must(from.Codec.Encode(from.Roots)) {
		if !slices.ContainsFunc(to.Roots, func(r value.Root) bool { return r.Name == u.Names[0] }) {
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
	want, got := map[string]int{}, map[string]int{}
	count(from.Pointer.Elem(), "", discarded, want)
	count(to.Pointer.Elem(), "", nil, got)
	for leaf, n := range want {
		if got[leaf] < n {
			return fmt.Sprintf("%s occurs %d times instead of %d", leaf, got[leaf], n)
		}
	}
	return ""
}

// filler gives each part a value that no narrower type holds.
type filler struct {
	holds []reflect.Type
	texts int
}

var timeType = reflect.TypeFor[time.Time]()

func (f *filler) fill(v reflect.Value, depth int) {
	const maxDepth = 4 // of pointers and interfaces, which can lead to their own struct
	switch t := v.Type(); {
	case t == timeType:
		v.Set(reflect.ValueOf(time.Unix(1e9, 0).UTC()))
	case t.PkgPath() == "sync":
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

// count counts the numbers and texts in a value, each with the name of its field.
func count(v reflect.Value, name string, discarded map[string]bool, leaves map[string]int) {
	switch {
	case !v.IsValid(), v.Type().PkgPath() == "sync":
	case v.CanInt():
		leaves[name+"="+new(big.Rat).SetInt64(v.Int()).String()]++
	case v.CanUint():
		leaves[name+"="+new(big.Rat).SetUint64(v.Uint()).String()]++
	case v.CanFloat():
		leaves[name+"="+new(big.Rat).SetFloat64(v.Float()).String()]++
	case v.Type() == timeType, v.Kind() == reflect.String, v.Kind() == reflect.Bool:
		leaves[fmt.Sprint(name, "=", v)]++
	case v.Kind() == reflect.Struct:
		for f, x := range v.Fields() {
			if f.Tag == "" && !discarded[f.Name] {
				count(x, f.Name, discarded, leaves)
			}
		}
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Interface:
		count(v.Elem(), name, discarded, leaves)
	case v.Kind() == reflect.Map:
		for key, elem := range v.Seq2() {
			count(key, name, discarded, leaves)
			count(elem, name, discarded, leaves)
		}
	default:
		for _, elem := range v.Seq2() {
			count(elem, name, discarded, leaves)
		}
	}
}
