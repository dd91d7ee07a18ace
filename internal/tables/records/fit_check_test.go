package records

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/tables/codecs"
	"farm/internal/testutil/seeds"
)

const checkedRow = "struct{ID int; Name string `json:\",omitempty\"`; UnitPrice *float64; Values []float64; In *struct{N int}; By map[string]bool; At *time.Time; Any any}"

// The quick check accepts only records that the conversion leaves alone without a note.
func TestQuickCheckAgreesWithTheConversion(t *testing.T) {
	typ := compileInferred(t, checkedRow)
	keys := []string{`"id"`, `"ID"`, `"i\u0064"`, `"name"`, `"unit_price"`, `"unitprice"`, `"values"`, `"in"`, `"by"`, `"at"`, `"any"`, `"x\""`, `"_id"`, `""`}
	values := []string{`1`, `-2`, `3.0`, `1e3`, `null`, `true`, `"4"`, `"\\"`, `"a\"}, \\\""`, `"2024-01-31"`, `"2024-01-31T00:00:00Z"`, `[]`, `[ 1 , 2.5 ]`, `[1,null]`,
		`{}`, `{"n":1}`, `{"n" : "1"}`, `{"a":true,"b":false}`, `[{"]":["}"]}]`}
	accepted := 0
	for seed := range seeds.Range(20, 200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		o := &ReaderOptions{Type: typ.withZeros([]string{"ID,Values,By,Any"}), Partial: seed%2 == 0}
		quick := newFitter(nil, &Reader{}, o)
		for range 200 {
			var parts []string
			for range 1 + rnd.IntN(3) {
				space := " \t\r"[:rnd.IntN(4)]
				parts = append(parts, space+keys[rnd.IntN(len(keys))]+space+":"+space+values[rnd.IntN(len(values))]+space)
			}
			record := []byte("{" + strings.Join(parts, ",") + "}")
			if !json.Valid(record) {
				t.Fatalf("%s is not JSON", record)
			}
			end := quick.skipFitting(record, 0, o.Type)
			if end == needsSlowPath {
				continue
			}
			accepted++
			slow := newFitter(nil, &Reader{}, o)
			converted := slow.fit(record, o.Type)
			unfit, _ := typ.findUnmatchedObject(record)
			if end != len(record) || converted != nil || unfit != nil || len(slow.reader.notes) > 0 || slow.misfit != "" {
				t.Fatalf("seed %d: %s ends at %d, becomes %s, and has the notes %q", seed, record, end, converted, slow.reader.notes)
			}
		}
	}
	if accepted == 0 {
		t.Error("the check has accepted no record")
	}
}

func TestRecordsThatFitAreOnlyCopied(t *testing.T) {
	const line = `{"id": 12345, "name": "some text", "unitPrice": null, "values": [1.5, 2.5], "in": {"n": 1}, "by": {}, "any": 1, "other": [{}]}` + "\n"
	r, err := NewReader(strings.NewReader(strings.Repeat(line, 1000)), "a.jsonl", ReaderOptions{MaxRecord: 1 << 20, Codecs: codecs.All{}, Type: compileInferred(t, checkedRow)})
	if err != nil {
		t.Fatal(err)
	}
	allocations := testing.AllocsPerRun(500, func() {
		if _, err := r.Next(); err != nil {
			t.Fatal(err)
		}
	})
	if allocations > 1 {
		t.Errorf("a record needs %v allocations, want 1", allocations)
	}
}

// In arguments, each field that cannot be nil is named once, with the first record that lacks its
// key.
func TestMissingKeysAreReportedOnce(t *testing.T) {
	typ := compileInferred(t, "struct{ID, A, B int; C string; P *int; L []int; O int `json:\",omitempty\"`}")
	values := map[string]string{"A": "1", "B": "2.0", "C": `"x"`, "P": "1", "L": "[]", "O": "1", "other": "1"}
	for seed := range seeds.Range(100, 1000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		values["B"] = []string{"2", "2.0"}[rnd.IntN(2)] // the second one leaves the quick check
		file, want := "", map[string][]string{}
		for line := 1; line <= 8; line++ {
			parts := []string{`"id":1`}
			for _, key := range slices.Sorted(maps.Keys(values)) {
				copies := []int{0, 1, 1, 1, 1, 1, 2}[rnd.IntN(7)]
				parts = append(parts, slices.Repeat([]string{fmt.Sprintf("%q:%s", key, values[key])}, copies)...)
				if copies == 0 && strings.Contains("ABC", key) && want[key] == nil {
					want[key] = []string{fmt.Sprint(line)}
				}
			}
			rnd.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
			file += "{" + strings.Join(parts, ",") + "}\n"
		}
		got := map[string][]string{}
		for _, note := range readAll(strings.NewReader(file), "a.jsonl", ReaderOptions{Type: typ, Partial: true}).notes {
			start, _, _ := strings.Cut(note, ", and such a field")
			line, keys, _ := strings.Cut(strings.TrimPrefix(start, "the record on line "), " has no key ")
			for key := range strings.SplitSeq(strings.ReplaceAll(keys, `"`, ""), ", ") {
				got[key] = append(got[key], line)
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: the notes name the lines %v, want %v\n%s", seed, got, want, file)
		}
	}
}

func TestMissingKeysInsideRecords(t *testing.T) {
	for _, c := range []fileCase{
		{"a.jsonl", "{\"in\":[{\"n\":1}]}\n{\"in\":[{\"n\":1},{}]}", "struct{In []struct{N int}}", "", `line 2 has no key "N" at "in[1]"`},
		{"a.jsonl", `{"in":{"m":1}}`, "struct{In struct{N int}}", "", `no key "N" at "in"`},
		{"a.jsonl", `{}`, "struct{N int}", "", `no key "N",`},
		{"a.jsonl", `{"n":1}`, "struct{N int; *inner}\ntype inner struct{M int}", "", ""},
		{"a.jsonl", `{"n":1}`, "struct{N int; inner}\ntype inner struct{M int}", "", `no key "M"`},
	} {
		c.check(t, ReaderOptions{Partial: true})
	}
}

func TestDurationsOfJSON(t *testing.T) {
	for _, c := range []example{
		{name: "a.jsonl", text: "30\n9e1\n\"1s\"\n", want: "30 90 1000000000"},
		{name: "a.jsonl", text: "0\n30\n1.5\n", o: ReaderOptions{DurationUnit: time.Millisecond}, want: "0 30000000 1500000"},
		{name: "-", text: "0\n1234567\n", want: "0 1234567"},
		{name: "-", text: "0\n30\n", want: "0", says: "has no unit"},
		{name: "-", text: "30\n", o: ReaderOptions{DurationUnit: time.Second}, want: "30000000000"},
	} {
		c.o.Type = &Type{Kind: Integer, Name: "time.Duration", Bits: 64}
		c.run(t)
	}
}
