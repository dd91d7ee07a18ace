package main

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/testutil/tier"
)

// columnNames returns different names with the signs that JSON tags and tables treat specially.
func columnNames(random *rand.Rand, n int) (names []string) {
	pieces := []string{"a", "A", "Pay", " (£)", "€", "°C", "%", ", net", ",", "'", `"`, "`", `\`, "$", "#", "-", ".", ";", "é", "e\u0301", "山", "😀", "²", "1", "x y", "\n", "<"}
	for len(names) < n {
		name := ""
		for range 1 + random.IntN(3) {
			name += pieces[random.IntN(len(pieces))]
		}
		// Two tags with the same text before a comma hide each other, and farm refuses them.
		key := func(s string) string { return strings.Split(s, ",")[0] }
		if name != "-" && !slices.ContainsFunc(names, func(other string) bool { return key(other) == key(name) }) {
			names = append(names, name)
		}
	}
	return names
}

// In each command the function or variable gets the records of --preview, with the value of each
// column in its field.
func TestFunctionsReceiveThePreview(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	addrs := startFarm(t, dir).Addrs()
	t.Chdir(dir)
	run := func(args ...string) string {
		t.Helper()
		var out, errs bytes.Buffer
		a := fakeApp(t, &fakeFarm{addr: addrs[0]}, &console.Streams{In: strings.NewReader(""), Out: &out, Err: &errs})
		if code := a.run(t.Context(), append([]string{"farm"}, args...)); code != 0 {
			t.Fatalf("%q: exit %d, %s", args, code, errs.String())
		}
		return out.String()
	}
	check := func(what, got, want string) {
		t.Helper()
		var g, w any
		if json.Unmarshal([]byte(got), &g) != nil || json.Unmarshal([]byte(want), &w) != nil || !reflect.DeepEqual(g, w) {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	random := rand.New(rand.NewPCG(3, 4))
	// A method of any type makes cells decode with encoding/json.
	for round, methods := range []string{"", "type M int\nfunc (*M) UnmarshalJSON([]byte) error { return nil }\n"} {
		names := columnNames(random, 60)
		var fields, terms, values []string
		object := map[string]int{}
		for i, name := range names {
			fields = append(fields, fmt.Sprintf("F%d int %q", i, "json:"+strconv.Quote(name)))
			terms, values, object[name] = append(terms, fmt.Sprintf("r.F%d", i)), append(values, strconv.Itoa(i+1)), i+1
		}
		program := fmt.Sprintf("%stype Row struct{ %s }\nfunc Values(r Row) []int { return []int{%s} }\nfunc Same(r Row) Row { return r }\nfunc Any(v any) any { return v }\nvar rows, parts []Row\n",
			methods, strings.Join(fields, "; "), strings.Join(terms, ", "))
		var table bytes.Buffer
		line, err := json.Marshal(object)
		if err != nil || csv.NewWriter(&table).WriteAll([][]string{names, values}) != nil {
			t.Fatal(err)
		}
		for name, text := range map[string][]byte{"p.go": []byte(program), "in.csv": table.Bytes(), "in.jsonl": line} {
			if err := os.WriteFile(name, text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		ns, all := fmt.Sprint("n", round), "["+strings.Join(values, ",")+"]"
		run("exec", ns, program)
		for _, in := range [][]string{{"in.csv", "--header=1"}, {"in.jsonl", "--format=jsonl"}} {
			file, flag := in[0], in[1]
			check("map "+file, run("map", flag, "--call", "Values", "--in", file, "p.go"), all)
			for _, call := range []string{"Same", "Any"} {
				check(call+" "+file, run("map", flag, "--call", call, "--in", file, "p.go"), run("map", "--preview", flag, "--call", call, "--in", file, "p.go"))
			}
			for variable, args := range map[string][]string{"rows": {"set", flag, "--in", file, ns, "rows"}, "parts": {"scatter", flag, ns, "parts", file}} {
				run("set", ns, variable, "[]")
				preview := run(slices.Insert(slices.Clone(args), 1, "--preview")...)
				check("after a preview", run("get", ns, variable), "[]")
				run(args...)
				check(args[0]+" "+file, run("get", ns, variable), "["+preview+"]")
				run("exec", ns, "got := Values("+variable+"[0])")
				check(args[0]+" "+file, run("get", ns, "got"), all)
			}
		}
	}

	// The type of the variable decides what lines of text are.
	run("exec", "text", "var words []string; var numbers []int")
	for _, c := range []struct{ file, text, variable, want string }{
		{"a.txt", "one\ntwo\n", "words", `["one","two"]`}, {"a.txt", "007\n12\n", "words", `["007","12"]`}, {"a", "one\n", "words", `["one"]`},
		{"a.txt", "[INFO] x\n", "words", `["[INFO] x"]`}, {"a", `["x","y"]`, "words", `["x","y"]`}, {"a.txt", "12\n", "numbers", "[12]"}, {"a.txt", "[1,2]\n", "numbers", "[1,2]"},
	} {
		if err := os.WriteFile(c.file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"set", "--in", c.file, "text", c.variable}, {"scatter", "text", c.variable, c.file}} {
			run("set", "text", c.variable, "[]")
			run(args...)
			check(args[0]+" "+c.text, run("get", "text", c.variable), c.want)
		}
	}
}
