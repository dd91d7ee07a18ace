package records

import (
	"strings"
	"testing"
)

func TestDurationsOfEarlierReleases(t *testing.T) {
	duration := &Type{Kind: Integer, Name: "time.Duration", Bits: 64}
	one := ReaderOptions{Type: duration}
	row := ReaderOptions{Type: &Type{Kind: Struct, Name: "Row", Fields: []Field{{Name: "Took", Type: duration}}}}
	const noUnit = "has no unit"
	for _, c := range []example{
		{name: "t.csv", text: "N,Took\n1,834\n2,1500000000\n3,-250000000\n", o: row, want: `{"Took":834} {"Took":1500000000} {"Took":-250000000}`},
		{name: "t.tsv", text: "value\n250000000\n", o: one, want: "250000000"},
		{name: "t.csv", text: "N,Took\n1,86400000\n", o: row, says: noUnit},
		{name: "t.csv", text: "N,Took\n1,30\n2,1m\n3,250000000\n", o: row, says: noUnit},
		{name: "t.csv", text: "n,took\n1,250000000\n", o: row, says: noUnit},
		{name: "t.csv", text: "N,Took\r\n1,250000000\r\n", o: row, says: noUnit},
	} {
		c.run(t)
	}
}

func TestOwnFirstRecordIsNoRowOfUnits(t *testing.T) {
	records := []string{`{"name":"base","lr":"auto"}`, `{"name":"b","lr":"0.1"}`, `{"name":"c","lr":"0.2"}`}
	table, err := NewTable()
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	for _, record := range records {
		if _, err := table.Write([]byte(record + "\n")); err != nil {
			t.Fatal(err)
		}
	}
	var file strings.Builder
	if _, err := table.WriteText(&file, CSV, false); err != nil {
		t.Fatal(err)
	}
	example{name: "t.csv", text: file.String(), want: strings.Join(records, " ")}.run(t)
	example{name: "t.csv", text: "\"t\",\"m\"\n\"s\",\"kg\"\n1,2\n3,4\n", says: "--rows units=skip"}.run(t)
}
