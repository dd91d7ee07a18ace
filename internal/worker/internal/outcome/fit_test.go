package outcome

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// TestStoredOutcome checks that the stored outcome fits its limits and ends with a whole
// line, that chunks contain the rest, and that a large result is stored if the cluster
// supports it.
func TestStoredOutcome(t *testing.T) {
	lines := []byte(strings.Repeat("0123456789\n", 1000))
	large := bytes.Repeat([]byte("1"), MaxBytes)
	for name, x := range map[string]struct {
		o      *api.Outcome
		out    int  // bytes of standard output in the stored outcome
		whole  bool // chunks contain the complete output
		result bool // the result is too large for the outcome
	}{
		"small":            {&api.Outcome{Value: []byte("1"), Stdout: []byte("a")}, 1, false, false},
		"output":           {&api.Outcome{Value: []byte("1"), Stdout: lines}, 990, true, false},
		"much output":      {&api.Outcome{Value: []byte("1"), Stdout: bytes.Repeat(lines, 100)}, 990, true, false},
		"one line":         {&api.Outcome{Stdout: bytes.Repeat([]byte("é"), 1000)}, 998, true, false},
		"value":            {&api.Outcome{Value: large, Stdout: []byte("a")}, 1, false, true},
		"value and output": {&api.Outcome{Value: bytes.Repeat(large, 7), Stdout: lines}, 990, true, true},
		"results":          {&api.Outcome{Results: [][]byte{large, nil, large}, Encoded: [][]byte{large}, ResultType: "int"}, 0, false, true},
	} {
		for _, stores := range []bool{false, true} {
			if !stores && x.o.Results != nil {
				continue // such results are refused earlier
			}
			w := Limits{OutputBytes: 999, Chunks: stores}
			r := &api.Complete{Outcome: proto.CloneOf(x.o)}
			chunks, err := w.Fit(r)
			if err != nil {
				t.Fatal(err)
			}
			have := map[chunk.Hash][]byte{}
			for _, p := range chunks {
				have[p.Hash] = p.Bytes
			}
			read := func(m *api.Manifest) *api.Outcome {
				o := &api.Outcome{}
				if m == nil {
					return o
				}
				x, err := transfer.DecodeManifest(m)
				if err != nil {
					t.Fatal(err)
				}
				b, err := chunk.Join(*x, x.Size, func(h chunk.Hash) []byte { return have[h] })
				if err != nil || proto.Unmarshal(b, o) != nil {
					t.Fatal(err)
				}
				return o
			}
			o := r.Outcome
			if len(o.Stdout) != x.out || o.StdoutCut != (x.out < len(x.o.Stdout)) || storedSize(o) > MaxBytes {
				t.Errorf("%s: %d bytes of output, cut %v, %d bytes in all", name, len(o.Stdout), o.StdoutCut, storedSize(o))
			}
			if (o.Whole != nil) != (x.whole && stores) || (r.LargeResult != nil) != (x.result && stores) || (o.ValueMissing != "") != (x.result && !stores) {
				t.Errorf("%s: whole %v, large result %v, missing %q", name, o.Whole, r.LargeResult, o.ValueMissing)
			}
			if !stores {
				continue
			}
			whole, result := read(o.Whole), read(r.LargeResult)
			if !x.whole {
				whole.Stdout = x.o.Stdout
			}
			value := result.Value
			if !x.result {
				value = o.Value
			}
			if !bytes.Equal(whole.Stdout, x.o.Stdout) || !bytes.Equal(value, x.o.Value) || len(result.Results) != len(x.o.Results) || result.ResultType != x.o.ResultType || len(result.Encoded) != len(x.o.Encoded) {
				t.Errorf("%s: the chunks do not have the rest: %d bytes of output, %d of the value, %d results", name, len(whole.Stdout), len(value), len(result.Results))
			}
		}
	}
}

func TestFormForPeopleNeverDisplacesTheValue(t *testing.T) {
	for _, c := range []struct{ value, shown, want int }{{2, 10, 10}, {2, 2 * maxShownBytes, maxShownBytes}, {MaxBytes - 1000, 2000, 0}} {
		o := &api.Outcome{Value: bytes.Repeat([]byte("1"), c.value), ValueShown: bytes.Repeat([]byte("2"), c.shown)}
		if _, err := new(Limits).Fit(&api.Complete{Outcome: o}); err != nil || len(o.Value) != c.value || len(o.ValueShown) != c.want {
			t.Errorf("%+v: the value has %d bytes, and its form for people %d; %v", c, len(o.Value), len(o.ValueShown), err)
		}
	}
}
