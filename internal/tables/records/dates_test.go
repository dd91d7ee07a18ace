package records

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
)

// Package time writes dates in one order. With this order, each format gives the dates back,
// whatever the rows show.
func TestStatedOrderOfDates(t *testing.T) {
	layouts := map[DateOrder][]string{
		dayFirst:   {"2/1/2006", "02/01/2006", "02-01-2006", "2.1.2006", "2006-01-02", "Jan 2 2006"},
		monthFirst: {"1/2/2006", "01/02/2006", "01-02-2006", "1.2.2006", "2006/01/02", "2 Jan 2006"},
	}
	for seed := range seeds.Range(200, 2000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		order := []DateOrder{dayFirst, monthFirst}[rnd.IntN(2)]
		lastDay := []int{12, 31}[rnd.IntN(2)]
		table, lines, want := "At,N\n", "", ""
		for range 1 + rnd.IntN(4) {
			layout := layouts[order][rnd.IntN(len(layouts[order]))] + []string{"", " 15:04", " 3:04 PM", "T15:04:05Z"}[rnd.IntN(4)]
			text := time.Date(1900+rnd.IntN(200), time.Month(1+rnd.IntN(12)), 1+rnd.IntN(lastDay), rnd.IntN(24), 30, 0, 0, time.UTC).Format(layout)
			moment, err := time.Parse(layout, text)
			if err != nil {
				t.Fatal(err)
			}
			table += text + ",1\n"
			lines += fmt.Sprintf("{\"At\":%q,\"N\":1}\n", text)
			want += fmt.Sprintf("{\"At\":%q,\"N\":1}\n", moment.Format(time.RFC3339))
		}
		o := ReaderOptions{Dates: order}
		fileCase{"a.csv", table, "struct{At time.Time; N int}", want, ""}.check(t, o)
		fileCase{"a.jsonl", lines, "struct{At time.Time; N int}", want, ""}.check(t, o)
		_, list, notes := load(t, table, o)
		var got strings.Builder
		for _, record := range list {
			fmt.Fprintf(&got, "%s\n", record)
		}
		if got.String() != want || notes != "" {
			t.Fatalf("seed %d: %q is loaded as %q with the notes %q, want %q", seed, table, got.String(), notes, want)
		}
	}
}

func TestDateAgainstTheStatedOrder(t *testing.T) {
	const table = "At,N\n2/4/2012,1\n13/4/2012,2\n"
	o := ReaderOptions{Dates: monthFirst}
	for _, c := range []fileCase{
		{"a.csv", table, "struct{At time.Time}", "", `"13/4/2012" does not fit --dates month-first`},
		{"a.csv", "At,N\n13.4.2012,1\n", "struct{At time.Time}", "", "does not fit --dates"},
		{"a.csv", "At,N\n13/13/2012,1\n", "struct{At time.Time}", "", `"13/13/2012" is not a time`},
		{"a.csv", "At,N\n2/4/2012 25:00,1\n", "struct{At time.Time}", "", `"2/4/2012 25:00" is not a time`},
		{"a.csv", table, "struct{At string}", `{"At":"2/4/2012"}`, ""},
		{"a.jsonl", `{"At":"13/4/2012"}`, "struct{At time.Time}", "", "does not fit --dates"},
	} {
		c.check(t, o)
	}
	_, list, notes := load(t, table, o)
	var first struct{ At string }
	if err := json.Unmarshal(list[0], &first); err != nil {
		t.Fatal(err)
	}
	if first.At != "2/4/2012" || !strings.Contains(notes, `column "At", "13/4/2012" has its day and month in another order`) {
		t.Errorf("the first date is loaded as %q, with the notes %q", first.At, notes)
	}
}
