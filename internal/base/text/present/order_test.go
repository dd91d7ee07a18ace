package present

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
)

func TestNumericKeysHaveTheOrderOfNumbers(t *testing.T) {
	for seed := range seeds.Range(20, 200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var keys []int64
		for range 2 + rnd.IntN(MaxColumns-2) {
			keys = append(keys, []int64{rnd.Int64N(30), -rnd.Int64N(200), -math.MaxInt64 + rnd.Int64N(9)}[rnd.IntN(3)])
		}
		slices.Sort(keys)
		numbers, lists := map[int64]int{}, map[int64][]int{}
		var want, entries []string
		for i, key := range slices.Compact(keys) {
			numbers[key], lists[key] = i, []int{i}
			want, entries = append(want, fmt.Sprint(key)), append(entries, fmt.Sprintf(`"%d": %d`, key, i))
		}
		v := valueOf(t, numbers)
		bars, y, _ := BarsOf(v.JSON)
		var rows, names []string
		for _, line := range strings.Split(Render(v).Text, "\n")[1:] {
			rows = append(rows, strings.Fields(line)[0])
		}
		series, _ := SeriesOf("", valueOf(t, lists))
		for _, s := range series {
			names = append(names, s.Name)
		}
		columns := NewTable(Elements(valueOf(t, []any{numbers}).JSON)).Columns
		for _, got := range [][]string{bars, rows, names, columns} {
			if !slices.Equal(got, want) || !slices.IsSorted(y) {
				t.Fatalf("seed %d: the order is %v with %v, want %v", seed, got, y, want)
			}
		}
		if got := Line(v, maxLineBytes); got != "{"+strings.Join(entries, ", ")+"}" {
			t.Fatalf("seed %d: the line is %s", seed, got)
		}
	}
}

func TestOrderOfOtherKeys(t *testing.T) {
	for _, c := range []struct {
		value Value
		want  string
	}{
		{raw(`{"10":1,"9":2,"x":3}`, "T"), `{"10": 1, "9": 2, "x": 3}`},
		{raw(`{"+Inf":1,"10.5":2,"9":3}`, "T"), `{"9": 3, "10.5": 2, "+Inf": 1}`},
		{Value{Shown: `{"10":1,"9":2,"1":[3,…`}, `{"9": 2, "10": 1, "1": [3, …], …}`},
		{Value{JSON: []byte("{}"), Shown: `"a b\nc d"`}, "a b\nc d"},
	} {
		if got := Render(c.value).Text; got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
