package tablefile

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"farm/internal/tables/records"
)

// This file applies the metadata that pandas adds to a Parquet file: zones, durations, periods and
// the index, which holds the labels of the rows.

// pandasFrame is what pandas records about a table in the metadata of a file.
type pandasFrame struct {
	Indexes []json.RawMessage `json:"index_columns"` // the name of a column, or the description of a range
	Columns []pandasColumn

	byName map[string]pandasColumn
}

type pandasColumn struct {
	FieldName string `json:"field_name"`
	NumpyType string `json:"numpy_type"`
	Metadata  struct{ Timezone string }
}

// readPandas returns the metadata of pandas, which is empty for the files of other programs.
func (p *parquetFile) readPandas() *pandasFrame {
	frame := &pandasFrame{byName: map[string]pandasColumn{}}
	if text, _ := p.file.Lookup("pandas"); text != "" && json.Unmarshal([]byte(text), frame) != nil {
		p.addNote("has metadata of pandas that farm cannot read, so it reads only the stored columns")
	}
	for _, c := range frame.Columns {
		frame.byName[c.FieldName] = c
	}
	return frame
}

func (frame *pandasFrame) column(name string) pandasColumn { return frame.byName[name] }

// applyTypes applies zones and durations to a file without a schema of Arrow. The library
// fastparquet writes such files, and stores a duration as a time of day.
func (frame *pandasFrame) applyTypes(p *parquetFile) {
	for _, f := range p.fields {
		c := frame.column(f.name)
		if t, ok := f.logical.(*format.TimeType); ok && strings.HasPrefix(c.NumpyType, "timedelta64") {
			f.readAsDuration(t.Unit.Value.Duration())
		}
		p.readInZone(f, c.Metadata.Timezone)
	}
}

// isRowNumber reports whether a column is an index of whole numbers without a name, as pandas
// stores it after rows have been filtered out.
func (frame *pandasFrame) isRowNumber(name string) bool {
	return len(frame.Indexes) == 1 && name == "__index_level_0__" && frame.column(name).NumpyType == "int64" &&
		string(frame.Indexes[0]) == strconv.Quote(name)
}

// addRangeIndex adds the column of an index that has a name and evenly spaced numbers. pandas
// stores only its range. row describes what the work needs from each row. If the range does not fit
// the number of rows, the file is a part of a larger table, and the user gets at most a note.
func (frame *pandasFrame) addRangeIndex(p *parquetFile, row records.Need) {
	var index struct {
		Kind, Name        string
		Start, Stop, Step int64
	}
	if len(frame.Indexes) != 1 || json.Unmarshal(frame.Indexes[0], &index) != nil {
		return
	}
	if index.Kind != "range" || index.Name == "" || index.Step == 0 {
		return
	}
	length := (index.Stop - index.Start) / index.Step
	if (index.Stop-index.Start)%index.Step != 0 {
		length++
	}
	if length == p.rows {
		p.addComputed(index.Name, "the index of pandas", row, func(rowNumber int) records.Cell {
			return numberCell(strconv.FormatInt(index.Start+int64(rowNumber-1)*index.Step, 10))
		})
	} else if p.rows > 0 && row.AcceptsExtraColumn(index.Name) && !row.IsCommand() {
		p.addNote("lacks the values of its index %.40q, because it is a part of a larger table; write it with index=True", index.Name)
	}
}

// shortPeriods are the lengths of the periods of pandas below a day, by their new and old names.
var shortPeriods = map[string]time.Duration{
	"h": time.Hour, "min": time.Minute, "s": time.Second, "ms": time.Millisecond, "us": time.Microsecond, "ns": time.Nanosecond,
	"H": time.Hour, "T": time.Minute, "S": time.Second, "L": time.Millisecond, "U": time.Microsecond, "N": time.Nanosecond,
}

// readAsPeriod makes the reader take the numbers of a field as periods of pandas, which count from
// 1970. frequency is a text such as M or W-SUN.
func (f *field) readAsPeriod(frequency string) {
	unit, end, _ := strings.Cut(strings.TrimLeft(frequency, "0123456789"), "-")
	// A frequency of weeks names their last day. weekday is -1 for any other frequency.
	weekday := int64(slices.Index([]string{"SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"}, end))
	day := func(n int64) string { return time.Unix(n*secondsOfDay, 0).UTC().Format(dateLayout) }
	f.convert = func(v parquet.Value) (records.Cell, error) {
		switch n, step := v.Int64(), shortPeriods[unit]; {
		case unit == "Y", unit == "A":
			return records.Cell{Text: strconv.FormatInt(1970+n, 10)}, nil
		case unit == "Q":
			// n>>2 and n&3 divide by 4 and round down, also before 1970.
			return records.Cell{Text: fmt.Sprintf("%dQ%d", 1970+n>>2, 1+n&3)}, nil
		case unit == "M":
			return records.Cell{Text: time.Date(1970, time.Month(1+n), 1, 0, 0, 0, 0, time.UTC).Format("2006-01")}, nil
		case unit == "W" && weekday >= 0:
			// last is the final day of the week, counted from 1 January 1970, which was 4 days
			// after a Sunday.
			last := 7*n - 4 + weekday
			return records.Cell{Text: day(last-6) + "/" + day(last)}, nil
		case unit == "D":
			return timeCell(day(n)), nil
		case step >= time.Second:
			return timeCell(time.Unix(n*int64(step/time.Second), 0).UTC().Format(dateTimeLayout)), nil
		case step > 0:
			return timeCell(timeAfter(n, step).Format(dateTimeLayout)), nil
		}
		return null, fmt.Errorf("farm cannot read periods of the frequency %.20q; convert them with to_timestamp()", frequency)
	}
}
